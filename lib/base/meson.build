# base: pure (the cores link it). system: needs only libc. daemon: what needs libqb, libuv, libcyaml.
lib_base = static_library('base', ['err.c', 'buf.c', 'corosync_conf.c', 'cpu_mask.c', 'hash_table.c', 'ip_prefix.c',
  'qemu_error.c'],
  include_directories : root_inc)
dep_base = declare_dependency(link_with : lib_base, include_directories : root_inc)

lib_system = static_library('system', ['atomic_file.c', 'spawn.c', 'time_zone.c', 'write_all.c'],
  dependencies : dep_base)
dep_system = declare_dependency(link_with : lib_system, dependencies : dep_base)

lib_daemon = static_library('daemon', ['log.c', 'subprocess.c', 'hostconf.c',
  'corosync_file.c', 'local_address.c', 'run_command.c',
  'cpu_load.c', 'path_probe.c', 'proc_stat.c', 'sys_usage.c', 'unix_clients.c'],
  get_option('tests') ? ['fault.c'] : [],
  include_directories : root_inc, dependencies : [dep_system, dep_qb, dep_uv, dep_cyaml, dep_systemd])
dep_daemon = declare_dependency(link_with : lib_daemon, dependencies : [dep_system, dep_qb, dep_uv, dep_cyaml])
