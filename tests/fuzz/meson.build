# One line a target: fuzz_NAME.c has LLVMFuzzerTestOneInput(), corpus/NAME/ has at least one sample.
# gcc builds it against fuzz_driver.c, which changes the samples for a bounded time: tools/test fuzz.
# libFuzzer, with coverage: CC=clang-22 meson setup build-fuzz -Db_sanitize=address,undefined -Db_lundef=false
#   -Dc_args=-fsanitize=fuzzer-no-link; ninja -C build-fuzz tests/fuzz/libfuzzer_NAME; run it with a directory of
# samples.
fuzz_targets = {
  'audit_entry' : [dep_clusterd_daemon, declare_dependency(sources : files('random_message.c'))],
  'boot_menu' : [dep_boot],
  'certificate' : [dep_clusterd_core, dep_rpc],
  'cluster_backup' : [dep_clusterd_core, dep_rpc],
  'cluster_file' : [dep_cluster_file],
  'commands' : [dep_clusterd_core, dep_qemu_args, declare_dependency(sources : files('random_message.c'))],
  'firewall_rule' : [dep_cluster],
  'foreign_firmware' : [dep_firmware],
  'frame' : [dep_cluster],
  'http_request' : [dep_httpd_words],
  'image' : [dep_migrate],
  'libvirt_xml' : [dep_libvirt_xml],
  'login' : [dep_clusterd_daemon],
  'migration' : [dep_migrate],
  'notify' : [dep_notify_message],
  'ova_package' : [dep_clusterctl],
  'ovf' : [dep_libvirt_xml],
  'pbjson' : [dep_pbjson],
  'pci_bars' : [dep_migrate],
  'peer' : [dep_clusterd_core, dep_pbjson, dep_cmocka, declare_dependency(sources : files('random_message.c'))],
  'pool_files' : [dep_storage, dep_firmware],
  'qga' : [dep_hypervisor],
  'vmx' : [dep_libvirt_xml],
  'qm_config' : [dep_libvirt_xml],
  'qmp' : [dep_hypervisor],
  'replica_link' : [dep_replica_io, dep_replica_control, dep_xxhash],
  'replica_nbd' : [dep_replica_io],
  'replica_round' : [dep_backup, dep_nbd,
    declare_dependency(sources : files('../../storage/backup/program/replication_link.c'))],
  'rfb' : [dep_rfb],
  'rpc_tls' : [dep_rpc],
  's3_reply' : [dep_backup, dep_curl, dep_libxml],
  'takeover' : [dep_clusterctl],
  'values' : [dep_cluster, dep_system],
  'vmdk_layer' : [dep_importer],
  'vsphere' : [dep_libvirt_xml],
  'websocket' : [dep_rpc],
  'worker' : [dep_clusterd_core, dep_cmocka, declare_dependency(sources : files('random_message.c'))],
  'xenstore' : [dep_xenstore_core, dep_xenstore_relay],
  'xlcfg' : [dep_spec],
  'xm' : [dep_spec],
  'xva' : [dep_libvirt_xml],
}

lib_fuzz_driver = static_library('fuzz_driver', 'fuzz_driver.c', dependencies : dep_base, build_by_default : false)
foreach name, deps : fuzz_targets
  program = executable('fuzz_' + name, 'fuzz_' + name + '.c', include_directories : root_inc,
    link_whole : lib_fuzz_driver, dependencies : [dep_base, deps], build_by_default : false)
  unit_programs += program
  corpus = meson.current_source_dir() / 'corpus' / name
  test('corpus-' + name, program, args : ['--seconds', '0', corpus], suite : 'corpus', timeout : 120)
  test('fuzz-' + name, program, args : ['--seconds', '5', corpus], suite : 'fuzz', timeout : 120)
  if cc.get_id() == 'clang'
    executable('libfuzzer_' + name, 'fuzz_' + name + '.c', include_directories : root_inc, dependencies : [dep_base,
      deps],
      link_args : '-fsanitize=fuzzer', build_by_default : false)
  endif
endforeach
