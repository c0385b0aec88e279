# gantry-apparmor runs before each QEMU, so it links few libraries.
lib_apparmor = static_library('apparmor_profile', ['grants.c', 'profile_text.c'], include_directories : root_inc,
  dependencies : [dep_storage, dep_jansson])
dep_apparmor = declare_dependency(link_with : lib_apparmor, dependencies : [dep_storage, dep_jansson])
programs += executable('gantry-apparmor', 'main_apparmor.c', include_directories : root_inc,
  dependencies : dep_apparmor, install : true, install_dir : get_option('sbindir'))
