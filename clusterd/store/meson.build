# The log's file: clusterd writes it, and 'clusterctl cluster restore' the first one.
lib_store_db = static_library('store_db', ['crc32c.c', 'log_db.c', 'store_op.c'], include_directories : root_inc,
  dependencies : [dep_clusterd_core, dep_sqlite])
dep_store_db = declare_dependency(link_with : lib_store_db, dependencies : [dep_clusterd_core, dep_sqlite])

# The file of the usage history.
lib_usage_db = static_library('usage_db', ['usage_db.c'], include_directories : root_inc,
  dependencies : [dep_cluster, dep_sqlite, dep_openssl])
dep_usage_db = declare_dependency(link_with : lib_usage_db, dependencies : [dep_cluster, dep_sqlite, dep_openssl])
