lib_cluster_file = static_library('cluster_file', [
  'cluster_diff.c',
  'cluster_export.c',
  'cluster_file.c',
  'cluster_file_backups.c',
  'cluster_file_devices.c',
  'cluster_file_firewall.c',
  'cluster_file_members.c',
  'cluster_file_notify.c',
  'cluster_file_projects.c',
  'cluster_file_replication.c',
  'cluster_file_values.c',
  'cluster_plan.c',
], include_directories : root_inc, dependencies : [dep_cluster_view, dep_finish, dep_rpc])
dep_cluster_file = declare_dependency(link_with : lib_cluster_file,
  dependencies : [dep_cluster_view, dep_finish, dep_rpc])
