# A pool in memory, the fake behind the lease: also run by the suite of every kind of pool
# (tests/unit/storage/test_pool_fs.c).
dep_mem_pool = declare_dependency(sources : files('mem_pool.c'), dependencies : [dep_storage_lease, dep_cluster])
# The clock, the agents, QEMUs, pool and fence devices of the simulated hosts, and the checkers of domains: also
# linked by a test of their own.
sim_agent_sources = files('sim_clock.c', 'sim_agent.c', 'sim_domain.c', 'sim_qemu.c',
  'sim_migrate.c', 'sim_channel.c', 'sim_memory.c', 'sim_store.c', 'mem_pool.c',
  'sim_backup.c', 'sim_clone.c', 'sim_copies.c', 'sim_fence.c', 'sim_check_domains.c', 'sim_rules.c')
# The lease's clock is the world's.
sim_clock = '-Wl,--wrap=clock_gettime'
dep_sim_agent = declare_dependency(sources : sim_agent_sources, link_args : sim_clock, dependencies : [dep_agent_core,
  dep_clusterd_core, dep_storage_lease, dep_cluster])
sim_sources = [files('gantry_sim.c', 'sim_malloc.c', 'sim_world.c', 'sim_group.c', 'sim_link.c', 'sim_disk.c',
  'sim_host.c', 'sim_worker.c', 'sim_user.c', 'sim_burst.c', 'sim_maintenance.c',
  'sim_faults.c', 'sim_upgrade.c', 'sim_disaster.c', 'sim_check.c', 'sim_scenario.c', 'sim_scenario_file.c'),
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
  dependencies : [dep_clusterd_core, dep_agent_core, dep_storage_lease, dep_cluster, dep_pbjson])
# And once more with the planted bugs (lib/mutant.h), of which --mutant turns one on.
lib_mutants = static_library('mutants', clusterd_core_sources, agent_core_sources, storage_lease_sources,
  include_directories : root_inc, dependencies : [dep_base, dep_cluster, dep_spec_rules, dep_isal],
  c_args : '-DGANTRY_MUTANTS')
gantry_sim_mutant = executable('gantry-sim-mutant', sim_sources, include_directories : root_inc,
  link_args : sim_clock, c_args : '-DGANTRY_MUTANTS',
  link_with : lib_mutants, dependencies : [dep_spec_rules, dep_isal, dep_pbjson, dep_m])

# The same seeds each time; tools/test runs fresh ones besides.
foreach name, args : {
  'clusters-of-five': ['--seeds', '1-10', '--minutes', '3', '--domains', '20'],
  'clusters-of-three': ['--seeds', '1-30', '--minutes', '3', '--hosts', '3', '--domains', '8'],
  'clusters-of-two': ['--seeds', '1-30', '--minutes', '3', '--hosts', '2', '--domains', '4'],
  'clusters-of-four': ['--seeds', '1-12', '--minutes', '3', '--hosts', '4', '--domains', '8'],
  'one-host': ['--seeds', '1-4', '--minutes', '3', '--hosts', '1', '--domains', '4'],
  'sixteen-hosts': ['--seeds', '1-2', '--minutes', '3', '--hosts', '16', '--domains', '30'],
  'many-domains-are-there-before-the-others-join': ['--seeds', '1-2', '--minutes', '1', '--domains', '200'],
  'all-settings-together': ['--vary', '--seeds', '1-20'],
  'domains-are-backed-up': ['--seeds', '1-10', '--minutes', '3', '--hosts', '4', '--domains', '8', '--backups',
  '--drains'],
  'a-guest-crashes-during-its-live-restore': ['--seed', '790330591', '--hosts', '2', '--domains', '2', '--minutes', '3',
  '--faults', 'hostile', '--post-copy', '0', '--workers', '0', '--backups', '--copies'],
  'volumes-are-on-two-hosts': ['--seeds', '1-20', '--minutes', '3', '--hosts', '3', '--domains', '8', '--copies'],
  'workers': ['--seeds', '1-8', '--minutes', '3', '--hosts', '6', '--domains', '10', '--workers', '3', '--drains'],
  'hosts-change-their-roles': ['--seeds', '1-8', '--minutes', '3', '--hosts', '4', '--domains', '6', '--workers', '1',
  '--roles'],
  'volumes-come-and-go': ['--seeds', '1-10', '--minutes', '3', '--hosts', '3', '--domains', '4', '--volumes'],
  'one-host-after-the-other-is-maintained': ['--seeds', '1-20', '--minutes', '3', '--hosts', '4', '--domains', '10',
  '--drains'],
  'the-leader-mends-rules': ['--seeds', '1-10', '--minutes', '3', '--hosts', '4', '--domains', '10', '--balance'],
  'hosts-sleep-and-are-woken': ['--seeds', '1-10', '--minutes', '8', '--hosts', '5', '--domains', '4', '--power',
  '--faults', 'calm'],
  'hosts-are-maintained-under-rules': ['--seeds', '1-10', '--minutes', '3', '--hosts', '4', '--domains', '10',
  '--balance', '--drains'],
  'those-given-up-return-before-their-first-snapshot': ['--disaster', '--seed', '23341142', '--minutes', '2',
  '--hosts', '3', '--domains', '8'],
  'a-log-is-taken-over-just-before-its-host-is-given-up': ['--disaster', '--seed', '1061', '--minutes', '2',
  '--hosts', '3', '--domains', '8'],
  'the-host-that-goes-on-dies-before-it-says-so': ['--disaster', '--seed', '1555', '--minutes', '2', '--hosts', '3',
  '--domains', '8'],
  'a-start-waits-as-the-only-host-left-is-cordoned': ['--disaster', '--seed', '23341224', '--minutes', '2',
  '--hosts', '3', '--domains', '8'],
  'the-only-voter-is-gone-for-good': ['--disaster', '--seed', '23341294', '--minutes', '2', '--hosts', '2',
  '--domains', '8'],
  'most-hosts-are-gone-for-good': ['--disaster', '--seeds', '1-20', '--minutes', '2', '--hosts', '3', '--domains', '8'],
  'calm': ['--seeds', '1-3', '--minutes', '10', '--faults', 'calm', '--domains', '20'],
  'rough': ['--seeds', '1-4', '--minutes', '5', '--faults', 'rough', '--domains', '20'],
  # Seeds that failed once, by what was wrong. (The world has changed since: what they try now is near to what they
  # tried then.)
  'a-demoted-host-is-promoted-as-an-epoch-ends': ['--seed', '207', '--hosts', '4', '--domains', '4', '--minutes', '4',
  '--workers', '1', '--roles'],
  'a-new-leader-listens-before-it-fences-a-worker': ['--seed', '765311738', '--hosts', '5', '--domains', '1',
  '--minutes', '4', '--post-copy', '2', '--workers', '4', '--volumes', '--drains', '--power', '--copies'],
  'a-recovery-forgets-that-a-base-volume-was-deleted': ['--seed', '765311597', '--hosts', '2', '--domains', '8',
  '--minutes', '2', '--post-copy', '1', '--workers', '0', '--volumes', '--drains', '--balance', '--backups', '--copies',
  '--disaster'],
  'two-drains-into-one-host-take-long': ['--seed', '449243732', '--hosts', '4', '--domains', '16', '--minutes', '5',
  '--post-copy', '1', '--volumes', '--drains'],
  'a-worker-is-not-lost-while-its-member-and-the-quorum-hang': ['--seed', '360519619', '--hosts', '7', '--domains',
  '12', '--minutes', '9', '--post-copy', '0', '--workers', '4', '--drains'],
  'a-worker-is-not-lost-while-one-of-two-members-hangs': ['--seed', '62247801', '--hosts', '5', '--domains', '4',
  '--minutes', '3', '--faults', 'rough', '--post-copy', '1', '--workers', '3', '--roles', '--backups', '--disaster'],
  'a-worker-sleeps-through-a-recovery': ['--vary', '--seed', '156313702'],
  'a-restarted-agent-of-a-worker-holds-a-recovery-up': ['--seed', '40', '--hosts', '6', '--workers', '3', '--domains',
  '12', '--minutes', '2', '--disaster', '--volumes'],
  'a-rule-keeps-a-domain-waiting-where-the-other-host-is-full': ['--seed', '108737707', '--hosts', '5', '--domains',
  '10', '--minutes', '2', '--faults', 'hostile', '--post-copy', '2', '--drains', '--balance', '--disaster'],
  'clones-wait-for-room-as-others-do': ['--seed', '442584715', '--hosts', '4', '--domains', '16', '--minutes', '2',
  '--faults', 'hostile', '--post-copy', '0', '--volumes', '--drains', '--disaster'],
  'a-host-is-given-up-while-it-sleeps': ['--seed', '442584974', '--hosts', '9', '--domains', '27', '--minutes', '3',
  '--faults', 'calm', '--post-copy', '0', '--volumes', '--power', '--disaster'],
  'a-paused-domain-leaves-the-hosts-of-its-copies': ['--seed', '845670933', '--hosts', '7', '--domains', '14',
  '--minutes', '2', '--faults', 'rough', '--post-copy', '2', '--volumes', '--drains', '--backups', '--copies'],
  'a-backup-waits-as-the-only-host-left-is-cordoned': ['--seed', '845671098', '--hosts', '3', '--domains', '3',
  '--minutes', '5', '--faults', 'rough', '--post-copy', '2', '--backups', '--copies', '--disaster'],
  'the-source-of-a-migration-starts-the-domain-again-with-its-copy': ['--seed', '766400714', '--hosts', '7',
    '--domains', '7', '--minutes', '2', '--post-copy', '1', '--backups', '--copies'],
  'a-roll-over-full-hosts-takes-long': ['--seed', '766400755', '--hosts', '4', '--domains', '16', '--minutes', '2',
    '--post-copy', '1', '--volumes', '--drains'],
  'a-paused-domain-with-copies-is-started-again': ['--seed', '625813590', '--hosts', '4', '--domains', '16',
  '--minutes', '4', '--faults', 'rough', '--post-copy', '2', '--volumes', '--drains', '--backups', '--copies'],
  # They are older than post-copy.
  'an-end-that-was-reported-is-forgotten': ['--seed', '450', '--minutes', '4', '--hosts', '3', '--domains', '8',
  '--post-copy', '0'],
  'goals-come-before-the-quorum': ['--seed', '34', '--minutes', '4', '--domains', '20', '--post-copy', '0'],
  'a-leader-of-the-past-fences': ['--seeds', '10281-10283', '--minutes', '4', '--hosts', '3', '--domains', '8',
  '--post-copy', '0'],
  'cables-are-mended-before-the-ring-is-given-up': ['--seed', '50117', '--minutes', '4', '--hosts', '4', '--domains',
  '8', '--post-copy', '0'],
  'a-source-that-lost-its-power-starts-before-the-decision': ['--seed', '60762', '--minutes', '4', '--hosts', '2',
  '--domains', '4', '--post-copy', '0'],
  'an-agent-restarted-after-commit-ends-the-task': ['--seed', '142', '--minutes', '4', '--domains', '20',
  '--post-copy', '0'],
  'a-report-from-before-a-domain-was-placed': ['--seed', '70036', '--minutes', '4', '--hosts', '3', '--domains', '8',
  '--post-copy', '0'],
  'a-destination-that-lost-its-power-waits-for-ever': ['--seed', '639823581', '--minutes', '4', '--domains', '20',
  '--post-copy', '0'],
  'a-persons-word-comes-when-the-host-is-back': ['--seed', '364026506', '--minutes', '4', '--hosts', '3', '--domains',
  '8'],
  'a-member-catches-up-while-the-leader-hangs': ['--seed', '723610503', '--minutes', '4', '--hosts', '2', '--domains',
  '4'],
  'a-start-fails-on-two-hosts-in-the-set-up': ['--seed', '162616001', '--minutes', '3', '--hosts', '3', '--domains',
  '8'],
  'a-host-that-is-back-cannot-take-its-domain': ['--seed', '772600166', '--minutes', '4', '--hosts', '2', '--domains',
  '4', '--power', '--drains', '--volumes'],
  'a-migration-hangs': ['--seed', '2188', '--minutes', '4', '--domains', '20', '--post-copy', '0'],
}
  test(name, gantry_sim, args : args, suite : 'sim', timeout : 300)
endforeach
check_sim = find_program('check_sim.py')
test('same-seed-same-story', check_sim, args : ['same', gantry_sim], suite : 'sim', timeout : 300)
test('independent-streams', check_sim, args : ['streams', gantry_sim], suite : 'sim', timeout : 300)
# The simulated corosync by itself, judged by the rules that real ones are judged by (tests/lab/test_conformance.py).
group_trace = executable('gantry-group-trace', 'group_trace.c', include_directories : root_inc,
  dependencies : [dep_sim_group])
test('conform-group', find_program('../lab/group_rules.py'), args : [group_trace, '50'], suite : 'sim', timeout : 120)
