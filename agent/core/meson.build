# Pure: messages in, decisions out.
agent_core_sources = files('reconcile.c', 'selffence.c', 'goals_order.c', 'goals_check.c', 'domain_outcome.c',
  'domain_job.c', 'domain_life.c', 'domain_reported_state.c', 'migration_rule.c', 'guest_watch.c', 'guest_restarts.c',
  'resource_rule.c', 'domain_diff.c', 'replica_rule.c', 'numa_rule.c', 'disk_growth.c', 'backup_pace.c',
  'guest_clock.c', 'heartbeat_log.c', 'pre_copy_rule.c', 'shutdown_rule.c')
lib_agent_core = static_library('agent_core', agent_core_sources,
  include_directories : root_inc, dependencies : [dep_cluster])
dep_agent_core = declare_dependency(link_with : lib_agent_core, include_directories : root_inc,
  dependencies : [dep_cluster])
