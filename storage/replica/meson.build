# gantry-replica keeps a volume on two hosts. control: what the agent needs of it.
lib_replica_control = static_library('replica_control', ['replica_control.c'], include_directories : root_inc,
  dependencies : [dep_rpc, dep_jansson])
dep_replica_control = declare_dependency(link_with : lib_replica_control, dependencies : [dep_rpc, dep_jansson])
# The rules are pure.
lib_replica_core = static_library('replica_core', ['core.c'], include_directories : root_inc, dependencies : [dep_base])
gantry_replica = executable('gantry-replica', ['main_replica.c', 'disk.c', 'link.c', 'nbd.c'],
  include_directories : root_inc, link_with : lib_replica_core,
  dependencies : [dep_replica_control, dep_rpc, dep_daemon, dep_xxhash], install : true,
  install_dir : get_option('sbindir'))
