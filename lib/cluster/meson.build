# What is true of the cluster's objects, whichever program asks: pure.
lib_cluster = static_library('cluster', ['backup_plan.c', 'ceph_location.c', 'guest/cpu_features.c',
  'guest/guest_cpu.c', 'device_kind.c', 'domain_data.c',
  'cluster_link.c', 'guest/migration_verdict.c',
  'condition.c', 'domain_etag.c', 'feature_level.c', 'firewall.c', 'firewall_owners.c',
  'iscsi_lun.c', 'network_kind.c', 'next_spec.c', 'notify_target.c', 'object_strings.c', 'pool_kind.c', 'objective.c',
  'guest/run_record.c',
  'guest/smbios.c', 'project/quota.c',
  'reason.c', 'repository_kind.c', 'settings.c',
  'staleness.c', 'sync_replica.c', 'units.c', 'usage.c'],
  include_directories : root_inc, dependencies : dep_messages)
dep_cluster = declare_dependency(link_with : lib_cluster, dependencies : dep_messages)
