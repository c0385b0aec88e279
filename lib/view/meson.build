# The cluster as people and programs see it: clusterctl and gantry-httpd show it alike.
dep_yaml = dependency('yaml-0.1')
lib_cluster_view = static_library('cluster_view', ['actor_view.c',
  'cluster_verify.c', 'replica_view.c', 'device_view.c', 'domain_summary.c',
  'host_sums.c', 'host_view.c', 'incident_view.c', 'overview.c',
  'image_url.c', 'metrics_text.c', 'model_pages.c',
  'async_replica_view.c', 'ha_policy.c', 'network_compare.c', 'pool_compare.c', 'similar_name.c', 'yaml_emit.c',
  'plan_view.c', 'pool_capacity.c', 'objective_view.c', 'stable_json.c', 'task_view.c',
  'selftest_view.c', 'usage_view.c', 'view_find.c', 'view_json.c'],
  include_directories : root_inc, dependencies : [dep_cluster, dep_pbjson, dep_yaml])
dep_cluster_view = declare_dependency(link_with : lib_cluster_view, dependencies : [dep_cluster, dep_pbjson, dep_yaml])
