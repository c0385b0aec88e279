# What is true of the cluster's objects, whichever program asks: pure.
lib_cluster = static_library('cluster', ['backup_plan.c', 'ceph_place.c', 'device_kind.c', 'domain_data.c',
  'domain_tag.c', 'firewall.c', 'firewall_owners.c',
  'iscsi_lun.c', 'network_kind.c', 'next_spec.c', 'notify_target.c', 'object_words.c', 'pool_kind.c', 'promise.c',
  'reason.c', 'repository_kind.c', 'settings.c', 'units.c', 'usage.c'],
  include_directories : root_inc, dependencies : dep_words)
dep_cluster = declare_dependency(link_with : lib_cluster, dependencies : dep_words)

# The cluster as people and programs see it: clusterctl and gantry-httpd show it alike.
lib_cluster_view = static_library('cluster_view', ['view/actor_view.c',
  'view/cluster_verify.c', 'view/copy_view.c', 'view/device_view.c',
  'view/host_sums.c', 'view/host_view.c', 'view/metrics_text.c', 'view/model_pages.c',
  'view/periodic_view.c', 'view/verify_firewall.c', 'view/verify_notify.c',
  'view/plan_view.c', 'view/pool_room.c', 'view/promise_view.c', 'view/stable_json.c', 'view/task_view.c',
  'view/usage_view.c', 'view/verify_backups.c', 'view/view_find.c', 'view/view_json.c'],
  include_directories : root_inc, dependencies : [dep_cluster, dep_pbjson])
dep_cluster_view = declare_dependency(link_with : lib_cluster_view, dependencies : [dep_cluster, dep_pbjson])
