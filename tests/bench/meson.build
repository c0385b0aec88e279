# Loads for tools/bench and the lab's tests; no tests by themselves.
lab_tools += executable('log_load', 'log_load.c', include_directories : root_inc, dependencies : dep_rpc)
bench_tools += executable('etcd_load', 'etcd_load.c', include_directories : root_inc, dependencies : [dep_base, dep_uv])
bench_tools += executable('apply_load', 'apply_load.c', include_directories : root_inc,
  dependencies : [dep_scenarios, dep_cmocka])
bench_tools += executable('scale_load', 'scale_load.c', include_directories : root_inc,
  dependencies : [dep_scenarios, dep_cmocka])
bench_tools += executable('channel_load', 'channel_load.c', include_directories : root_inc, dependencies : dep_migrate)
bench_tools += executable('balance_load', 'balance_load.c', include_directories : root_inc,
  dependencies : dep_clusterd_core)
bench_tools += executable('port_load', 'port_load.c', include_directories : root_inc,
  dependencies : [dep_network, dep_firewall])
bench_tools += executable('rights_load', 'rights_load.c', include_directories : root_inc,
  dependencies : [dep_scenarios, dep_cmocka])
bench_tools += executable('usage_load', 'usage_load.c', include_directories : root_inc, dependencies : dep_usage_db)
bench_tools += executable('repo_load', 'repo_load.c', include_directories : root_inc, dependencies : dep_backup)
bench_tools += executable('replica_load', 'replica_load.c', include_directories : root_inc,
  dependencies : [dep_replica_pair, dep_cmocka])
bench_tools += executable('fake_qemu', 'fake_qemu.c', include_directories : root_inc,
  dependencies : [dep_base, dep_jansson])
bench_tools += executable('xenstore_load', 'xenstore_load.c', dependencies : dep_xenstore_wire)
bench_tools += shared_module('no_hypervisor', 'no_hypervisor.c', name_prefix : '', c_args : '-U_FILE_OFFSET_BITS',
  override_options : ['b_sanitize=none'])
