# A pool in memory, the fake behind the lease: also run by the suite of every kind of pool
# (tests/unit/storage/test_pool_fs.c).
dep_mem_pool = declare_dependency(sources : files('mem_pool.c'), dependencies : [dep_storage_lease, dep_cluster])
# The clock, the agents, QEMUs, pool and fence devices of the simulated hosts, and the checkers of domains: also
# linked by a test of their own.
sim_agent_sources = files('sim_clock.c', 'sim_agent.c', 'sim_heartbeats.c', 'sim_domain.c', 'sim_qemu.c',
  'sim_migrate.c', 'sim_channel.c', 'sim_post_copy.c', 'sim_store.c', 'mem_pool.c',
  'sim_backup.c', 'sim_clone.c', 'sim_replicas.c', 'sim_async_replicas.c', 'sim_fence.c', 'sim_check_domains.c',
  'sim_rules.c', 'sim_save.c')
sim_replica_core = declare_dependency(link_with : lib_replica_core)
# The lease's clock is the world's.
sim_clock = '-Wl,--wrap=clock_gettime'
dep_sim_agent = declare_dependency(sources : sim_agent_sources, link_args : sim_clock, dependencies : [dep_agent_core,
  dep_clusterd_core, dep_storage_lease, dep_cluster, sim_replica_core])
sim_sources = [files('gantry_sim.c', 'sim_malloc.c', 'sim_world.c', 'sim_group.c', 'sim_link.c', 'sim_disk.c',
  'sim_host.c', 'sim_worker.c', 'sim_user.c', 'sim_burst.c', 'sim_maintenance.c', 'sim_replica_user.c',
  'sim_faults.c', 'sim_upgrade.c', 'sim_disaster.c', 'sim_check.c', 'sim_scenario.c', 'sim_scenario_file.c',
  'sim_harm.c', 'sim_outage.c'),
  sim_agent_sources]
# Fakes by themselves, over the simulated clock: linked by the tests that hold them to what the real thing does.
dep_sim_disk = declare_dependency(sources : files('sim_clock.c', 'sim_disk.c'), dependencies : [dep_clusterd_core,
  dep_cluster])
dep_sim_fence = declare_dependency(sources : files('sim_clock.c', 'sim_fence.c'), dependencies : [dep_agent_core,
  dep_cluster])
dep_sim_group = declare_dependency(sources : files('sim_clock.c', 'sim_group.c'), dependencies : [dep_clusterd_core,
  dep_cluster])
# The cores exactly as they are shipped.
gantry_sim = executable('gantry-sim', sim_sources, include_directories : root_inc, link_args : sim_clock,
  dependencies : [dep_clusterd_core, dep_agent_core, dep_storage_lease, dep_cluster, dep_pbjson, dep_next_release,
    sim_replica_core], build_by_default : false)
# And once more with the planted bugs (lib/base/mutant.h), of which --mutant turns one on.
lib_mutants = static_library('mutants', clusterd_core_sources, agent_core_sources, storage_lease_sources,
  files('../../storage/replica/core.c'),
  include_directories : root_inc, dependencies : [dep_base, dep_cluster, dep_spec_rules, dep_isal],
  c_args : '-DGANTRY_MUTANTS', build_by_default : false)
gantry_sim_mutant = executable('gantry-sim-mutant', sim_sources, include_directories : root_inc,
  link_args : sim_clock, c_args : '-DGANTRY_MUTANTS',
  link_with : lib_mutants, dependencies : [dep_spec_rules, dep_isal, dep_pbjson, dep_m, dep_next_release, dep_openssl],
  build_by_default : false)

group_trace = executable('gantry-group-trace', 'group_trace.c', include_directories : root_inc,
  dependencies : [dep_sim_group], build_by_default : false)
check_sim = find_program('check_sim.py')

# ---- suite "scenario": short, and without gantry-sim-mutant
foreach name : [
  'acknowledged-command-survives-power-loss',
  'anti-affinity-keeps-domain-pending',
  'async-replica-fails-over-within-rpo',
  'blank-image-does-not-count-as-current',
  'clock-ahead-does-not-hide-replica-loss',
  'clone-start-waits-for-capacity',
  'cluster-recovers-from-loss-of-only-voter',
  'degraded-host-is-evacuated-after-hold-time',
  'domain-does-not-wait-for-forbidden-host',
  'evacuated-domain-does-not-return-at-once',
  'dropped-hosts-ask-survivor-without-quorum',
  'dropped-hosts-without-snapshot-stay-out',
  'epoch-needs-quorum-before-first-write',
  'failed-migration-reacquires-leases',
  'fenced-host-is-switched-on-again',
  'frozen-half-gives-the-grace-time-anew',
  'frozen-half-lets-the-other-one-fence-first',
  'group-moves-as-one',
  'guest-survives-disk-failing-during-comparison',
  'guest-survives-failing-primary-disk',
  'half-of-four-does-not-fence-host-that-it-hears',
  'half-without-quorum-resets-no-host-whose-guest-cannot-write',
  'host-dropped-by-recovery-is-not-powered-on',
  'host-heard-through-its-pool-does-not-stay-lost',
  'host-is-not-fenced-while-no-agent-listens',
  'host-that-returns-with-its-fence-device-is-not-fenced',
  'host-whose-guests-cannot-write-is-fenced',
  'host-with-only-clusterd-keeps-its-guests',
  'host-without-corosync-keeps-its-guests',
  'hosts-without-agents-fence-nobody',
  'hung-election-winner-is-replaced',
  'hung-host-is-fenced-although-epochs-keep-ending',
  'hung-source-does-not-resume-stale-qemu',
  'isolated-watchdog-host-is-reset-in-time',
  'isolation-stop-of-one-guest-fences-no-host',
  'isolation-stop-of-one-guest-resets-no-host',
  'last-async-replica-is-kept-and-promoted',
  'last-voter-does-not-fence-itself',
  'late-fence-confirmation-is-rejected',
  'leader-without-agents-fences-no-living-host',
  'live-restore-survives-guest-crash',
  'member-catches-up-while-leader-hangs',
  'member-that-the-quorum-needs-is-not-fenced-on-request',
  'migrated-guest-waits-for-nas',
  'migration-abort-after-commit-is-rejected',
  'migration-ends-after-destination-reboot',
  'migration-ends-despite-agent-restart-after-commit',
  'migration-ends-if-log-has-missed-its-stages',
  'migration-to-degraded-host-is-aborted',
  'migration-is-retried-over-the-next-link',
  'migration-queue-drains-one-at-a-time',
  'migration-waits-for-preempted-backup',
  'nas-takeover-evicts-no-guest',
  'new-leader-waits-before-fencing-worker',
  'new-voter-survives-power-loss',
  'offline-backup-waits-if-last-host-is-cordoned',
  'old-replica-does-not-replace-lost-primary',
  'only-current-replica-is-not-given-up',
  'partial-partition-costs-one-host-at-most',
  'partial-partition-resets-no-second-host',
  'paused-replicated-domain-migrates-repeatedly',
  'promotion-of-failed-image-takes-it-as-found',
  'rebooted-source-waits-for-migration-decision',
  'recovered-domain-lacks-its-deleted-volume',
  'recovery-includes-powered-off-worker',
  'recovery-survives-power-loss-before-reply',
  'recovery-waits-for-restarted-worker-agent',
  'recovery-waits-for-worker-that-is-ahead',
  'replaced-async-replica-is-rebuilt',
  'replaced-secondary-disk-is-rebuilt',
  'replica-is-lost-as-it-becomes-current',
  'replica-loss-is-measured-after-each-run',
  'replicated-domain-started-paused-migrates',
  'restarted-agent-does-not-revive-stopped-domain',
  'restarted-agent-sends-heartbeats-through-its-pool',
  'restarted-replica-does-not-continue-alone',
  'restore-is-repeated-after-nas-takeover',
  'rolling-maintenance-survives-leader-change',
  'second-fence-request-is-refused-for-the-quorum',
  'self-fenced-worker-is-fenced',
  'short-network-gap-fences-nobody',
  'single-link-failure-fences-nobody',
  'stale-leader-does-not-fence',
  'stale-leader-hears-workers-before-it-places',
  'stale-leader-of-one-member-forgets-dead-worker',
  'stale-report-does-not-start-domain-twice',
  'stale-rosters-do-not-make-dead-worker-present',
  'stalled-disk-and-host-failure-stop-no-other-guest',
  'start-gives-up-after-two-hosts',
  'start-waits-for-unreachable-pool',
  'start-waits-if-last-host-is-cordoned',
  'stopped-clusterd-of-one-of-two-hosts-stops-no-guest',
  'stopped-domain-starts-from-secondary-after-rollback',
  'stopped-leader-gives-the-grace-time-anew',
  'survivor-of-two-keeps-guests-during-slow-fence',
  'switch-reboot-fences-neither-of-two-hosts',
  'switch-reboot-resets-no-host-whose-guest-cannot-write',
  'switch-reboot-resets-no-worker',
  'switch-reboot-stops-no-guest',
  'undone-promotion-finds-former-disks-intact',
  'verification-is-not-repeated-for-wrong-clock',
  'voter-without-daemons-accepts-heartbeats-of-worker',
  'watchdog-hosts-keep-guests-without-clusterds',
  'watchdog-timeout-is-void-after-rejoin',
  'watchdog-timeout-is-void-without-silent-majority',
  'watchdog-worker-keeps-guests-without-quorum',
  'worker-is-not-fenced-while-both-daemons-restart',
  'worker-is-not-fenced-while-one-of-two-members-hangs',
  'worker-is-not-fenced-while-quorum-hangs',
  'worker-leaves-member-without-quorum',
  'worker-that-missed-ha-disarm-is-not-reset',
  'worker-without-clusterd-is-not-fenced',
]
  test(name, gantry_sim, args : ['--scenario', files('scenarios' / name + '.txt')], suite : 'scenario', timeout : 300)
endforeach
foreach name, check : {'same-seed-same-trace': 'same', 'independent-streams': 'streams', 'wrong-scripts': 'scripts'}
  test(name, check_sim, args : [check, gantry_sim], suite : 'scenario', timeout : 300)
endforeach
test('a-few-seeds', gantry_sim, args : ['--vary', '--seeds', '21-24'], suite : 'scenario', timeout : 600)
# The simulated corosync by itself, judged by the rules that real ones are judged by
# (tests/lab/cluster/test_corosync_conformance.py).
test('conform-group', find_program('../lab/support/group_rules.py'), args : [group_trace, '50'], suite : 'scenario',
  timeout : 300)

# ---- suite "sim": fixed ranges of seeds, for an optimized build. A found bug becomes a scenario, not a row here.
foreach name, args : {
  'clusters-of-five': '--seeds 1-10 --minutes 3 --domains 20',
  'clusters-of-three': '--seeds 1-30 --minutes 3 --hosts 3 --domains 8',
  'clusters-of-two': '--seeds 1-30 --minutes 3 --hosts 2 --domains 4',
  'clusters-of-four': '--seeds 1-12 --minutes 3 --hosts 4 --domains 8',
  'one-host': '--seeds 1-4 --minutes 3 --hosts 1 --domains 4',
  'sixteen-hosts': '--seeds 1-2 --minutes 3 --hosts 16 --domains 30',
  'many-domains-are-there-before-the-others-join': '--seeds 1-2 --minutes 1 --domains 200',
  'all-settings-together': '--vary --seeds 1-20',
  'domains-are-backed-up': '--seeds 1-10 --minutes 3 --hosts 4 --domains 8 --backups --drains',
  'volumes-are-on-two-hosts': '--seeds 1-20 --minutes 3 --hosts 3 --domains 8 --replicas',
  'replicas-of-two-hosts': '--seeds 1-20 --minutes 3 --hosts 2 --domains 4 --replicas --async-replicas',
  'asynchronous-replicas': '--seeds 1-20 --minutes 3 --hosts 3 --domains 12 --async-replicas',
  'workers': '--seeds 1-8 --minutes 3 --hosts 6 --domains 10 --workers 3 --drains',
  'hosts-change-their-roles': '--seeds 1-8 --minutes 3 --hosts 4 --domains 6 --workers 1 --roles',
  'volumes-come-and-go': '--seeds 1-10 --minutes 3 --hosts 3 --domains 4 --volumes',
  'one-host-after-the-other-is-maintained': '--seeds 1-20 --minutes 3 --hosts 4 --domains 10 --drains',
  'the-leader-mends-rules': '--seeds 1-10 --minutes 3 --hosts 4 --domains 10 --balance',
  'degraded-hosts': '--seeds 1-12 --minutes 3 --hosts 4 --domains 10 --conditions --faults calm',
  'degraded-hosts-are-maintained': '--seeds 1-10 --minutes 3 --hosts 4 --domains 10 --conditions --drains --balance',
  'hosts-sleep-and-are-woken': '--seeds 1-10 --minutes 8 --hosts 5 --domains 4 --power --faults calm',
  'hosts-are-maintained-under-rules': '--seeds 1-10 --minutes 3 --hosts 4 --domains 10 --balance --drains',
  'most-hosts-are-gone-for-good': '--disaster --seeds 1-20 --minutes 2 --hosts 3 --domains 8',
  'harmless-faults-of-two': '--seeds 1-10 --minutes 5 --hosts 2 --domains 4 --faults harmless --defaults',
  'harmless-faults-with-watchdogs': '--seeds 1-10 --minutes 5 --hosts 3 --domains 6 --faults harmless',
  'real-timings': '--seeds 1-10 --minutes 10 --hosts 3 --domains 6 --real-timings --defaults --drains',
  'calm': '--seeds 1-3 --minutes 10 --faults calm --domains 20',
  'rough': '--seeds 1-4 --minutes 5 --faults rough --domains 20',
  'five-hosts-without-post-copy': '--seeds 1-4 --minutes 4 --domains 20 --post-copy 0',
  'four-hosts-without-post-copy': '--seeds 1-4 --minutes 4 --hosts 4 --domains 8 --post-copy 0',
  'drains-of-full-hosts': '--seeds 1-4 --minutes 5 --hosts 4 --domains 16 --post-copy 1 --volumes --drains',
  'replicas-and-backups': '--seeds 1-6 --minutes 2 --hosts 7 --domains 7 --post-copy 1 --backups --replicas',
  'disasters-of-two': '--seeds 1-8 --minutes 2 --hosts 2 --domains 8 --volumes --drains --balance --backups --disaster',
  'disasters-with-workers': '--seeds 1-4 --minutes 2 --hosts 6 --workers 3 --domains 12 --volumes --disaster',
}
  test(name, gantry_sim, args : args.split(), suite : 'sim', timeout : 300)
endforeach
test('shrink', check_sim, args : ['shrink', gantry_sim_mutant], suite : 'sim', timeout : 300)
