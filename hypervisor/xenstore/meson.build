# The programs here need nothing but libc, and gantry-xenstored libseccomp.
lib_xenstore_wire = static_library('xenstore_wire', ['wire.c', 'envelope.c'], dependencies : [dep_base])
dep_xenstore_wire = declare_dependency(link_with : lib_xenstore_wire, dependencies : [dep_base])
lib_xenstore_service = static_library('xenstore_service', ['service.c'], dependencies : [dep_base])
dep_xenstore_service = declare_dependency(link_with : lib_xenstore_service, dependencies : [dep_xenstore_wire])

# The store is pure.
lib_xenstore_core = static_library('xenstore_core', ['core/cells.c', 'core/domains.c', 'core/domain_table.c',
  'core/nodes.c', 'core/changes.c',
  'core/requests.c', 'core/xenstore.c', 'core/messages.c', 'core/transactions.c', 'core/tree.c', 'core/watches.c'],
  dependencies : [dep_xenstore_wire])
dep_xenstore_core = declare_dependency(link_with : lib_xenstore_core, dependencies : [dep_xenstore_wire])

gantry_xenstored = executable('gantry-xenstored', ['daemon/main_xenstored.c', 'daemon/xenstored_server.c'],
  dependencies : [dep_xenstore_core, dep_xenstore_service, dep_sandbox], install : true,
  install_dir : get_option('sbindir'))
install_data('../../debian/systemd/gantry-xenstored.service', install_dir : get_option('prefix') / 'lib/systemd/system')

lib_xenstore_relay = static_library('xenstore_relay', ['guest/relay.c'], dependencies : [dep_xenstore_wire])
dep_xenstore_relay = declare_dependency(link_with : lib_xenstore_relay, dependencies : [dep_xenstore_wire])
gantry_guest = executable('gantry-guest', ['guest/main_guest.c', 'guest/guest_tools.c'],
  dependencies : [dep_xenstore_relay, dep_xenstore_service, dep_system], install : true,
  install_dir : get_option('sbindir'))
# All of it, for the lab's guest, which has no sanitizers.
gantry_guest_sources = files('guest/main_guest.c', 'guest/guest_tools.c', 'guest/relay.c', 'service.c', 'wire.c',
  'envelope.c', '../../lib/base/buf.c', '../../lib/base/err.c', '../../lib/base/spawn.c')
install_data('../../debian/systemd/gantry-guest.service', install_dir : get_option('prefix') / 'lib/systemd/system')
install_data('../../debian/systemd/60-gantry-guest.rules', install_dir : get_option('prefix') / 'lib/udev/rules.d')

# The agent's client; only it needs libuv.
lib_xenstore_client = static_library('xenstore_client', ['xs_client.c'], dependencies : [dep_xenstore_wire, dep_uv])
dep_xenstore_client = declare_dependency(link_with : lib_xenstore_client, dependencies : [dep_xenstore_wire, dep_uv])
