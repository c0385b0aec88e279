# Pure: what is decided about a migration's end, and foreseen of it.
lib_migrate_sums = static_library('migrate_sums', ['convergence.c', 'dirty_curve.c', 'pace.c', 'prediction.c'],
  include_directories : root_inc, dependencies : [dep_cluster, dep_m])
dep_migrate_sums = declare_dependency(link_with : lib_migrate_sums, dependencies : [dep_cluster, dep_m])
lib_cipher = static_library('cipher', 'cipher.c', c_args : dep_ipsec.found() ? ['-DHAVE_IPSEC_MB'] : [],
  dependencies : [dep_base, dep_openssl, dep_ipsec])
lib_migrate = static_library('migrate',
  ['bandwidth_probe.c', 'engine.c', 'engine_stream.c', 'engine_flow_control.c', 'engine_converge.c',
  'engine_destination.c', 'engine_disks.c', 'engine_local.c', 'engine_post_copy.c',
   'engine_source.c', 'image.c', 'data_channel.c', 'qemu_channel.c', 'source_recovery.c', 'compressor.c',
  'fake_destination.c', 'pci_bars.c',
   'stream.c'],
  include_directories : root_inc, link_with : lib_cipher,
  dependencies : [dep_migrate_sums, dep_hypervisor, dep_rpc, dep_daemon, dep_openssl, dep_isal, dep_zstd])
dep_migrate = declare_dependency(link_with : lib_migrate, dependencies : [dep_migrate_sums, dep_hypervisor, dep_rpc,
  dep_daemon, dep_openssl, dep_isal])
