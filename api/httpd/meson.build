# All but main, so that tests can link it. What is pure is apart: the fuzzers need no server.
dep_websockets = dependency('libwebsockets')
lib_httpd_words = static_library('httpd_words', ['cluster_patch.c', 'cookie.c', 'domain_config.c', 'domain_patch.c',
  'response_schemas.c', 'byte_range.c', 'content_coding.c',
  'item_filter.c', 'object_lists.c', 'openapi.c', 'problem.c', 'routes.c', 'settings_patch.c', 'verify_steps.c',
  'http_clients.c'], include_directories : root_inc,
  dependencies : [dep_cluster_view, dep_finish, dep_qemu_args, dep_isal])
dep_httpd_words = declare_dependency(link_with : lib_httpd_words,
  dependencies : [dep_cluster_view, dep_finish, dep_qemu_args, dep_isal])
lib_httpd = static_library('httpd', ['exchange.c',
  'idle_conns.c', 'ctl_relay.c', 'display_relay.c', 'server.c', 'server_certificates.c'],
  include_directories : root_inc,
  dependencies : [dep_httpd_words, dep_rpc, dep_daemon, dep_websockets])
dep_httpd = declare_dependency(link_with : lib_httpd, dependencies : [dep_httpd_words, dep_rpc, dep_daemon])
programs += executable('gantry-httpd', 'main_httpd.c', include_directories : root_inc, link_with : lib_httpd,
  dependencies : [dep_httpd_words, dep_rpc, dep_daemon, dep_websockets, dep_systemd], install : true,
  install_dir : get_option('sbindir'))
