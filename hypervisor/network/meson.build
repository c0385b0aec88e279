lib_network = static_library('network', ['bridge.c', 'dhcp_release.c', 'gateway.c', 'link_util.c', 'net_driver.c',
  'net_text.c', 'nft_table.c', 'overlay.c', 'ovs.c', 'arp_probe.c', 'port_guard.c', 'l2_probe.c', 'link_table.c',
  'netlink_watch.c', 'host_guard.c', 'infra_names.c', 'infra_scan.c'],
  include_directories : root_inc, dependencies : [dep_base, dep_daemon, dep_nl, dep_nlroute, dep_nftables,
    dep_jansson])
dep_network = declare_dependency(link_with : lib_network, dependencies : [dep_base, dep_nl, dep_nlroute, dep_nftables,
    dep_jansson])

# The firewall's program for the kernel. -g gives it the type information that libbpf and the kernel's verifier need.
multiarch = run_command(cc.cmd_array(), '-print-multiarch', check : true).stdout().strip()
filter_program = custom_target('filter_program', input : 'firewall/filter.bpf.c', output : 'filter_program.bpf',
  depfile : 'filter_program.d',
  command : [find_program('clang-19'), '-target', 'bpf', '-std=gnu23', '-O2', '-g', '-Wall', '-Werror',
    '-ffreestanding', '-I' + meson.project_source_root(), '-idirafter', '/usr/include' / multiarch,
    '-fdebug-prefix-map=' + meson.project_source_root() + '=.', '-fdebug-compilation-dir=.',
    '-MD', '-MF', '@DEPFILE@', '-c', '@INPUT@', '-o', '@OUTPUT@'])
lib_firewall = static_library('firewall', ['firewall/filter_read.c', 'firewall/filter_write.c', 'firewall/flow_log.c',
  'firewall/port_filter.c', filter_program],
  include_directories : root_inc, dependencies : [dep_cluster, dep_bpf])
dep_firewall = declare_dependency(link_with : lib_firewall, dependencies : [dep_cluster, dep_bpf])
