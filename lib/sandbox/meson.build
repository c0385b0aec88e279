lib_sandbox = static_library('sandbox', ['sandbox.c', 'sandbox_files.c', 'sandbox_seccomp.c', 'log_writer.c'],
  c_args : '-DBUILD_ROOT="' + (get_option('tests') ? meson.project_build_root() : '') + '"',
  dependencies : [dep_system, dependency('libseccomp')])
dep_sandbox = declare_dependency(link_with : lib_sandbox, dependencies : dep_system)

sandbox_programs = []
if get_option('client_only')
  subdir_done()
endif
foreach name : ['sandbox', 'log']
  sandbox_programs += executable('gantry-' + name, 'main_' + name + '.c', dependencies : dep_sandbox, install : true,
    install_dir : get_option('sbindir'))
endforeach
programs += sandbox_programs
unit_programs += sandbox_programs
