# The lab's compiled parts. The tests themselves are pytest files, run by tools/test.
programs += executable('gantry-observer', 'observer.c', include_directories : root_inc)

# The guest's init runs in an initramfs without libraries, so the sanitizers cannot go with it.
guestwork = executable('guestwork',
  'guest/guestwork.c', 'guest/guest_boot.c', 'guest/guest_memory.c', 'guest/guest_disk.c', 'guest/guest_console.c',
  'guest/guest_ha.c',
  include_directories : root_inc, dependencies : dep_threads, c_args : '-O2', link_args : '-static',
  override_options : ['b_sanitize=none', 'b_pie=false'])

lab_tools += executable('ioload', 'guest/ioload.c', dependencies : dep_threads, c_args : '-O2', link_args : '-static',
  override_options : ['b_sanitize=none', 'b_pie=false'])

guest_relay = executable('lab-gantry-guest', gantry_guest_sources, include_directories : root_inc,
  override_options : ['b_sanitize=none'])

programs += custom_target('lab-guest', output : ['guest.vmlinuz', 'guest.initrd'],
  command : [find_program('guest/mkinitramfs'), guestwork, guest_relay, '@OUTPUT0@', '@OUTPUT1@'],
  depend_files : 'guest/xenstore-start')

# A guest without an operating system: a flat image that QEMU's -kernel takes (bareguest/README.md).
bareguest_script = files('bareguest/bareguest.ld')
programs += executable('bareguest',
  'bareguest/bare_entry.S', 'bareguest/bare_main.c', 'bareguest/bare_machine.c', 'bareguest/bare_paging.c',
  'bareguest/bare_memory.c',
  'bareguest/bare_virtio.c', 'bareguest/bare_net.c', 'bareguest/bare_console.c',
  'bareguest/bare_disk.c',
  include_directories : root_inc, link_depends : bareguest_script,
  c_args : ['-O2', '-ffreestanding', '-fno-pic', '-fno-stack-protector', '-fcf-protection=none', '-mno-red-zone',
    '-mgeneral-regs-only'],
  link_args : ['-nostdlib', '-static', '-no-pie', '-Wl,--build-id=none', '-Wl,--oformat=binary',
    '-Wl,-T,' + meson.current_source_dir() / 'bareguest/bareguest.ld'],
  override_options : ['b_sanitize=none', 'b_pie=false', 'b_coverage=false'])

# Plays clusterd towards one agent: tests/lab/test_agent_alone.py.
lab_tools += executable('agent_poke', 'agent_poke.c', include_directories : root_inc,
  dependencies : [dep_rpc, dep_uv, dep_jansson])

# A local user of a host who talks to its clusterd: tests/lab/test_thief.py.
lab_tools += executable('ctl_poke', 'ctl_poke.c', include_directories : root_inc, dependencies : [dep_rpc, dep_jansson])

# A process in corosync's group, by clusterd's link to it: tests/lab/test_conformance.py.
lab_tools += executable('cpg_probe', 'cpg_probe.c', include_directories : root_inc,
  dependencies : [dep_clusterd_daemon])

# A wall clock that can be set for one host of a lab: Lab.clock().
programs += shared_library('shift-clock', 'shift_clock.c', override_options : ['b_sanitize=none', 'b_lundef=false'])
