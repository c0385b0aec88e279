# The lab's compiled parts. The tests themselves are pytest files, run by tools/test.
programs += executable('gantry-observer', 'support/observer.c', include_directories : root_inc)

# The guest's init runs in an initramfs without libraries, so the sanitizers cannot go with it.
guestwork = executable('guestwork',
  'support/guest/guestwork.c', 'support/guest/guest_boot.c', 'support/guest/guest_memory.c',
  'support/guest/guest_disk.c', 'support/guest/guest_console.c',
  'support/guest/guest_ha.c',
  include_directories : root_inc, dependencies : dep_threads, c_args : '-O2', link_args : '-static',
  override_options : ['b_sanitize=none', 'b_pie=false'])

lab_tools += executable('ioload', 'support/guest/ioload.c', dependencies : dep_threads, c_args : '-O2',
  link_args : '-static',
  override_options : ['b_sanitize=none', 'b_pie=false'])

guest_relay = executable('lab-gantry-guest', gantry_guest_sources, include_directories : root_inc,
  override_options : ['b_sanitize=none'])

programs += custom_target('lab-guest', output : ['guest.vmlinuz', 'guest.initrd'],
  command : [find_program('support/guest/mkinitramfs'), guestwork, guest_relay, '@OUTPUT0@', '@OUTPUT1@'],
  depend_files : 'support/guest/xenstore-start')

# A guest without an operating system: a flat image that QEMU's -kernel takes (bareguest/README.md).
programs += executable('bareguest', bare_sources, 'support/bareguest/bare_board.c',
  'support/bareguest/bare_main.c', 'support/bareguest/bare_nic.c', 'support/bareguest/bare_net.c',
  'support/bareguest/bare_console.c', 'support/bareguest/bare_disk.c', 'support/bareguest/bare_stamps.c',
  kwargs : bare_settings)

# Plays clusterd towards one agent: tests/lab/domains/test_agent_standalone.py.
lab_tools += executable('agent_poke', 'support/agent_poke.c', include_directories : root_inc,
  dependencies : [dep_rpc, dep_uv, dep_jansson])

# A local user of a host who talks to its clusterd: tests/lab/api/test_privilege_escalation.py.
lab_tools += executable('ctl_poke', 'support/ctl_poke.c', include_directories : root_inc, dependencies : [dep_rpc,
  dep_jansson])

# A process in corosync's group, by clusterd's link to it: tests/lab/cluster/test_corosync_conformance.py.
lab_tools += executable('cpg_probe', 'support/cpg_probe.c', include_directories : root_inc,
  dependencies : [dep_clusterd_daemon])

# The daemons, linked once more as the next release: tests/lab/cluster/test_upgrade.py.
lab_tools += executable('next-clusterd', '../../clusterd/daemon/main_clusterd.c', include_directories : root_inc,
  dependencies : [dep_clusterd_daemon, dep_systemd, dep_next_release])
lab_tools += executable('next-gantry-agent', objects : gantry_agent.extract_all_objects(recursive : false),
  include_directories : root_inc, dependencies : [agent_deps, dep_next_release])

# A wall clock that can be set for one host of a lab: Lab.clock().
programs += shared_library('shift-clock', 'support/shift_clock.c', override_options : ['b_sanitize=none',
  'b_lundef=false'])

# A slow system disk for one host of a lab: Lab.slow_disk().
programs += shared_library('slow-sync', 'support/slow_sync.c', override_options : ['b_sanitize=none'])
