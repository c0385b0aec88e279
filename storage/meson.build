# The lease protocol over any pool: needs neither a loop nor a pool, so that the simulator runs it over one in memory.
storage_lease_sources = files('pool_fs.c', 'lease.c', 'lease_record.c')
lib_storage_lease = static_library('storage_lease', storage_lease_sources,
  include_directories : root_inc, dependencies : [dep_cluster, dep_isal])
dep_storage_lease = declare_dependency(link_with : lib_storage_lease, dependencies : [dep_cluster, dep_isal])
lib_storage = static_library('storage',
  ['drivers/drivers.c', 'drivers/files.c', 'drivers/file_facts.c', 'drivers/dir.c', 'drivers/nfs.c',
  'drivers/nfs_server.c', 'drivers/nfs_leases.c', 'drivers/nfs_mount.c', 'drivers/dir_process.c',
  'pool_modes.c', 'pool_queue.c', 'pool_work.c', 'drivers/lvm.c', 'drivers/lvm_command.c',
  'drivers/device_files.c', 'drivers/device_facts.c', 'drivers/san.c', 'drivers/sanlock.c',
  'drivers/lvm_lockspace.c', 'drivers/ceph.c', 'drivers/ceph_records.c', 'drivers/ceph_clients.c',
  'drivers/ceph_lib.c', 'drivers/ceph_capacity.c',
  'lease_locks.c', 'sysfs.c', 'pool_stream.c', 'pool_marker.c', 'volume.c', 'volume_file_name.c',
  'volume_resize.c', 'image_file.c', 'image_sandbox.c', 'qcow2_header.c',
  'storage_async.c', 'storage_leases.c', 'storage_volumes.c', 'storage_files.c', 'storage_snapshots.c',
  'storage_growth.c', 'storage_heartbeats.c', 'replica_volume.c'],
  include_directories : root_inc, dependencies : [dep_storage_lease, dep_cluster, dep_daemon, dep_nfs, dep_uv,
    dep_jansson, dep_nbd, dep_sandbox])
dep_storage = declare_dependency(link_with : lib_storage, dependencies : [dep_storage_lease, dep_cluster, dep_daemon,
  dep_nfs, dep_uv])
gantry_pool = executable('gantry-pool', 'drivers/main_pool.c', dependencies : dep_storage, install : true,
  install_dir : get_option('sbindir'))
programs += gantry_pool
unit_programs += gantry_pool
