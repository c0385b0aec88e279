# gantry-replica keeps a volume on two hosts. control: what the agent needs of it.
lib_replica_control = static_library('replica_control', ['replica_control.c'], include_directories : root_inc,
  dependencies : [dep_rpc, dep_jansson])
dep_replica_control = declare_dependency(link_with : lib_replica_control, dependencies : [dep_rpc, dep_jansson])
# The rules are pure.
lib_replica_core = static_library('replica_core', ['core.c'], include_directories : root_inc, dependencies : [dep_base])
lib_replica_io = static_library('replica_io', ['disk.c', 'image.c', 'nbd.c'], link_with : lib_replica_core,
  dependencies : [dep_rpc, dep_daemon, dep_xxhash])
dep_replica_io = declare_dependency(link_with : lib_replica_io, dependencies : [dep_rpc, dep_daemon])
gantry_replica = executable('gantry-replica', ['main_replica.c', 'link.c'],
  include_directories : root_inc, link_with : lib_replica_core,
  dependencies : [dep_replica_io, dep_replica_control, dep_rpc, dep_daemon, dep_xxhash, dep_sandbox], install : true,
  install_dir : get_option('sbindir'))
