# The core of clusterd: pure (tools/check-pure).
clusterd_core_sources = files(
  # log
  'log/clog.c', 'log/clog_adopt.c', 'log/clog_direct.c', 'log/clog_log.c', 'log/clog_normal.c', 'log/clog_sync.c',
  # model
  'model/goals_sent.c', 'model/level.c', 'model/model.c', 'model/model_apply.c', 'model/model_check_state.c',
  'model/model_commands.c', 'model/model_goals.c', 'model/model_index.c', 'model/model_reason.c',
  'model/model_report.c',
  'model/model_requests.c', 'model/tasks.c',
  'model/access/access.c', 'model/access/access_commands.c', 'model/access/access_parts.c',
  'model/access/access_questions.c', 'model/access/access_view.c', 'model/access/model_access.c',
  'model/backups/model_backup_plans.c', 'model/backups/model_backup_restore.c',
  'model/backups/model_domain_backup.c',
  'model/backups/model_promises.c', 'model/backups/model_proofs.c', 'model/backups/model_repositories.c',
  'model/backups/proof_restore.c',
  'model/cluster/model_backup.c', 'model/cluster/model_cluster_apply.c', 'model/cluster/model_networks.c',
  'model/cluster/model_recovery.c', 'model/cluster/model_settings.c',
  'model/cluster/model_devices.c', 'model/domains/device_choice.c',
  'model/domains/domain_owner.c', 'model/domains/domain_state.c', 'model/domains/model_change.c',
  'model/domains/model_clone.c', 'model/domains/model_create.c', 'model/domains/model_domains.c',
  'model/domains/model_data.c',
  'model/domains/model_edit.c', 'model/domains/model_ha.c', 'model/domains/model_resources.c',
  'model/domains/model_rules.c', 'model/domains/placement.c',
  'model/hosts/cpu_baseline.c', 'model/hosts/host_mode.c', 'model/hosts/host_use.c', 'model/hosts/model_disk_fence.c',
  'model/hosts/model_host_remove.c', 'model/hosts/model_hosts.c', 'model/hosts/model_roll.c',
  'model/images/model_firmware.c', 'model/images/model_restore.c', 'model/images/model_save.c',
  'model/images/model_snapshot.c', 'model/images/saved_images.c',
  'model/migrations/migration_check.c', 'model/migrations/model_migrate.c', 'model/migrations/model_migrate_disks.c',
  'model/migrations/model_migrate_policy.c', 'model/migrations/model_migrate_queue.c',
  'model/volumes/model_periodic.c', 'model/volumes/model_periodic_goals.c',
  'model/volumes/model_copies.c', 'model/volumes/model_copies_move.c',
  'model/volumes/model_pools.c', 'model/volumes/model_storage.c',
  'model/volumes/model_volume_fill.c', 'model/volumes/model_volume_move.c', 'model/volumes/model_volume_work.c',
  # sched
  'sched/sched_balance.c', 'sched/sched_conflicts.c', 'sched/sched_even.c', 'sched/sched_filters.c',
  'sched/sched_pack.c', 'sched/sched_place.c', 'sched/sched_plan.c', 'sched/sched_reserve.c', 'sched/sched_rules.c',
  'sched/sched_state.c',
  # manager
  'manager/explain.c', 'manager/manager.c', 'manager/manager_backups.c', 'manager/manager_balance.c',
  'manager/manager_domains.c',
  'manager/manager_power.c', 'manager/manager_promises.c',
  'manager/manager_drain.c', 'manager/manager_hosts.c', 'manager/manager_pace.c',
  'manager/manager_networks.c', 'manager/manager_roll.c', 'manager/manager_volumes.c',
  'manager/planner.c', 'manager/planner_constraints.c', 'manager/planner_devices.c',
  'manager/planner_moves.c', 'manager/whatif.c',
  # member
  'member/node.c', 'member/node_agent.c', 'member/node_audit.c', 'member/node_choose.c', 'member/node_lead.c',
  'member/node_level.c', 'member/node_place.c', 'member/node_propose.c', 'member/node_recover.c', 'member/node_ring.c',
  'member/node_text.c', 'member/node_tie.c', 'member/proposals.c',
)
lib_clusterd_core = static_library('clusterd_core', clusterd_core_sources,
  include_directories : root_inc, dependencies : [dep_base, dep_cluster, dep_spec_rules, dep_m])
dep_clusterd_core = declare_dependency(link_with : lib_clusterd_core, include_directories : root_inc,
  dependencies : [dep_base, dep_cluster, dep_spec_rules, dep_m])
