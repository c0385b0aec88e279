lib_boot = static_library('boot', ['boot_image.c', 'boot_menu.c', 'boot_search.c', 'bootloader.c', 'grub_script.c',
    'guest_drivers.c', 'guest_fs.c', 'guest_journal.c', 'menu_reader.c'],
  dependencies : [dep_sandbox, dep_archive, dependency('ext2fs'), dependency('com_err')])
dep_boot = declare_dependency(link_with : lib_boot, dependencies : dep_sandbox)
if get_option('client_only')
  subdir_done()
endif
programs += executable('gantry-bootloader', 'main_bootloader.c', dependencies : [dep_boot, dep_nbd], install : true,
  install_dir : get_option('sbindir'))
