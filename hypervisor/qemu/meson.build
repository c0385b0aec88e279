# ---- qemu's arguments: pure; clusterctl shows them.
lib_qemu_args = static_library('qemu_args', ['cloud_init_seed.c',
  'guest_end.c', 'qemu_args.c',
  'qemu_limits.c', 'qemu_migration.c', 'qemu_preview.c',
  'qemu_backup.c', 'qemu_live_restore.c', 'qemu_mirror.c', 'qemu_plug.c'],
  include_directories : root_inc, dependencies : [dep_spec, dep_messages, dep_jansson])
dep_qemu_args = declare_dependency(link_with : lib_qemu_args, dependencies : [dep_spec, dep_messages, dep_jansson])

if get_option('client_only')
  subdir_done()
endif

# ---- qemu: one QEMU process: QMP, life and death, accelerator.
lib_hypervisor = static_library('hypervisor', ['accel.c', 'block_job.c', 'domain_cgroup.c', 'pidfile.c', 'qemu_facts.c',
  'qemu_process.c', 'qmp.c', 'qmp_parser.c', 'qga_parser.c', 'qga_disks.c', 'qga_addresses.c',
  'shared_memory.c',
  'domain_scope.c', 'qemu_components.c', 'host_cpu.c', 'host_numa.c', 'thread_suspend.c', 'qemu_log.c', 'run_state.c'],
  include_directories : root_inc, dependencies : [dep_qemu_args, dep_messages, dep_daemon, dep_uv, dep_jansson,
    dep_sandbox,
  dep_systemd])
dep_hypervisor = declare_dependency(link_with : lib_hypervisor, dependencies : [dep_qemu_args, dep_messages, dep_daemon,
  dep_uv, dep_jansson, dep_systemd])
