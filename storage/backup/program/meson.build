# gantry-backup, and the plugin with which it serves disks through nbdkit. In a build directory both have to be
# together.
backup_plugins = get_option('libdir') / 'gantry'
lib_backup_job = static_library('backup_job', ['job.c'], include_directories : root_inc, dependencies : [dep_cluster,
  dep_threads])
lib_backup_sync = static_library('backup_sync', ['backup_sync.c', 'thread_pool.c'], include_directories : root_inc,
  dependencies : [dep_backup, dep_rpc, dep_threads])
dep_backup_sync = declare_dependency(link_with : lib_backup_sync, dependencies : [dep_backup, dep_rpc, dep_threads])
programs += executable('gantry-backup', ['main_backup.c', 'backup_create.c', 'backup_files.c',
  'backup_serve.c',
    'backup_verify.c', 'backup_write.c', 'disk_source.c', 'guestfish.c', 'replication_link.c',
    'replication_receive.c',
    'replication_send.c', 'replica_store.c'], include_directories : root_inc,
  link_with : [lib_backup_sync, lib_backup_job],
  c_args : '-DBACKUP_PLUGIN_DIRECTORY="' + get_option('prefix') / backup_plugins + '"',
  dependencies : [dep_backup, dep_nbd, dep_rpc, dep_threads], install : true, install_dir : get_option('sbindir'))
lib_disk_reader = static_library('disk_reader', ['disk_reader.c'], include_directories : root_inc,
  dependencies : [dep_backup, dep_threads])
dep_disk_reader = declare_dependency(link_with : lib_disk_reader, dependencies : [dep_backup, dep_threads])
programs += shared_module('gantry-backup-disk', ['disk_plugin.c'], name_prefix : '',
  include_directories : root_inc, link_with : lib_backup_job, dependencies : [dep_disk_reader, dep_nbdkit],
  install : true, install_dir : backup_plugins)
