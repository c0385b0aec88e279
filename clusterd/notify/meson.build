lib_notify_message = static_library('notify_message', ['notify_message.c'], include_directories : root_inc,
  dependencies : [dep_cluster, dep_pbjson, dep_openssl])
dep_notify_message = declare_dependency(link_with : lib_notify_message,
  dependencies : [dep_cluster, dep_pbjson, dep_openssl])
programs += executable('gantry-notify', 'main_notify.c', include_directories : root_inc,
  dependencies : [dep_notify_message, dep_curl], install : true, install_dir : get_option('sbindir'))
