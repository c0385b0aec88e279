backup_sources = files('cpu_throttle.c', 'repo.c', 'repo_backups.c', 'repo_crypt.c', 'repo_keys.c',
  'repo_gc.c', 'disk_index.c', 'name_set.c', 'repo_store.c', 'store_files.c', 'store_s3.c')
lib_backup = static_library('backup', backup_sources,
  include_directories : root_inc, dependencies : [dep_storage, dep_cluster, dep_openssl, dep_zstd,
    dep_curl, dep_libxml])
dep_backup = declare_dependency(link_with : lib_backup, dependencies : [dep_storage, dep_cluster, dep_rpc])
