lib_rpc = static_library('rpc', ['rpc.c', 'rpc_call.c', 'rpc_connect.c', 'rpc_listen.c', 'rpc_tls.c', 'tls.c',
  'cluster_backup_file.c', 'host_keys.c', 'websocket.c', 'agent_probes.c',
  'address_list.c', 'link_monitor.c', 'link_watch.c', 'tcp_connect.c', 'pki.c', '../base/credential.c', 'ctl_send.c'],
  include_directories : root_inc, dependencies : [dep_messages, dep_uv, dep_openssl])
dep_rpc = declare_dependency(link_with : lib_rpc,
  dependencies : [dep_system, dep_messages, dep_pbjson, dep_uv, dep_openssl])

lib_password = static_library('password', ['password.c'],
  include_directories : root_inc, dependencies : [dep_messages, dep_crypt])
dep_password = declare_dependency(link_with : lib_password, dependencies : [dep_messages, dep_crypt])

# Runs a program, so it needs more than messages do.
lib_backup_program = static_library('backup_program', ['backup_program.c'],
  include_directories : root_inc, dependencies : [dep_messages, dep_daemon])
dep_backup_program = declare_dependency(link_with : lib_backup_program, dependencies : [dep_messages, dep_daemon])
lib_notify_program = static_library('notify_program', ['notify_program.c'],
  include_directories : root_inc, dependencies : [dep_messages, dep_daemon])
dep_notify_program = declare_dependency(link_with : lib_notify_program, dependencies : [dep_messages, dep_daemon])
lib_report_program = static_library('report_program', ['report_program.c'],
  include_directories : root_inc, dependencies : [dep_rpc, dep_daemon])
dep_report_program = declare_dependency(link_with : lib_report_program, dependencies : [dep_rpc, dep_daemon])
