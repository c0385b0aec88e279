lib_export = static_library('export', ['export_file.c', 'ova_write.c'], include_directories : root_inc,
  dependencies : [dep_libvirt_xml, dep_cluster, dep_rpc, dep_archive])
dep_export = declare_dependency(link_with : lib_export, dependencies : [dep_libvirt_xml, dep_cluster])
programs += executable('gantry-export', 'main_export.c', include_directories : root_inc, dependencies : dep_export,
  install : true, install_dir : get_option('sbindir'))
