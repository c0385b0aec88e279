# Guests without an operating system: flat images that QEMU's -kernel takes. The lab builds another one of bare_sources.
bare_sources = files('bare_entry.S', 'bare_machine.c', 'bare_memory.c', 'bare_paging.c', 'bare_text.c', 'bare_virtio.c',
  'bare_virtio_disk.c')
bare_settings = {
  'include_directories' : root_inc,
  'link_depends' : files('bareguest.ld'),
  'c_args' : ['-O2', '-ffreestanding', '-fno-pic', '-fno-stack-protector', '-fcf-protection=none', '-mno-red-zone',
    '-mgeneral-regs-only', '-fno-lto'],
  'link_args' : ['-nostdlib', '-static', '-no-pie', '-Wl,--build-id=none', '-Wl,--oformat=binary',
    '-Wl,-T,' + meson.current_source_dir() / 'bareguest.ld'],
  'override_options' : ['b_sanitize=none', 'b_pie=false', 'b_coverage=false', 'b_lto=false'],
}
programs += executable('gantry-selftest-guest', bare_sources, 'bare_xenstore.c', 'main_selftest.c',
  kwargs : bare_settings, install : true, install_dir : get_option('datadir') / 'gantry', install_mode : 'rw-r--r--')
