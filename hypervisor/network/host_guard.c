#include "hypervisor/network/host_guard.h"

#include <string.h>

#include "hypervisor/network/net_text.h"
#include "lib/base/buf.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/network_kind.h"

#define BROADCAST_PORTS "67, 68, 319, 320, 547" /* DHCP, PTP */

static void write_host_set(struct buf *out, const Gantry__Infrastructure *all, int family)
{
	const int version = family == AF_INET ? 4 : 6;
	char address[INET6_ADDRSTRLEN];
	size_t n = 0;

	buf_printf(out, "\tset hosts%d {\n\t\ttype ipv%d_addr\n", version, version);
	for (size_t i = 0; i < all->n_hosts; i++)
		if (net_text_normalize_ip(all->hosts[i], address) == family && strncmp(address, "fe80:", 5) != 0)
			buf_printf(out, "%s%s", n++ ? ", " : "\t\telements = { ", address);
	buf_printf(out, "%s\t}\n", n ? " }\n" : "");
}

struct overlay_rules {
	struct buf numbers, bridges, input, forward;
};

/* Where this host routes, the taps have decided already, and know the exceptions. */
static void add_overlay(struct overlay_rules *r, const Gantry__Network *n, bool is_gateway)
{
	char bridge[NETWORK_IFNAME_BYTES], address[16];
	struct subnet subnet;

	network_bridge_name(n, bridge);
	buf_printf(&r->numbers, "%u, ", n->number);
	buf_printf(&r->bridges, "\"%s\", ", bridge);
	if (is_gateway && n->type != GANTRY__NETWORK_TYPE__NETWORK_TYPE_ISOLATED) {
		buf_printf(&r->input, "\t\tiifname \"%s\" return\n", bridge);
		return;
	}
	if (is_gateway && subnet_parse(n->subnet, &subnet)) {
		ipv4_to_string(subnet.first - 1, address);
		buf_printf(&r->input, "\t\tiifname \"%s\" ip daddr { %s, 255.255.255.255 } return\n", bridge, address);
	}
	buf_printf(&r->forward, "\t\tiifname \"%s\" oifname != \"%s\" drop\n", bridge, bridge);
	buf_printf(&r->forward, "\t\toifname \"%s\" iifname != \"%s\" drop\n", bridge, bridge);
}

/* @th,96,24 is VXLAN's network identifier: other VXLANs of the host are not ours to filter. */
static void write_overlay_rules(struct buf *out, struct overlay_rules *r, const Gantry__Infrastructure *all)
{
	write_host_set(out, all, AF_INET);
	write_host_set(out, all, AF_INET6);
	buf_printf(out,
		   "\tchain vxlan_in {\n\t\tip saddr @hosts4 return\n\t\tip6 saddr @hosts6 return\n\t\tdrop\n\t}\n"
		   "\tchain from_overlay {\n%s\t\tdrop\n\t}\n",
		   buf_str(&r->input));
	buf_printf(out,
		   "\tchain overlay_input {\n\t\ttype filter hook input priority -10;\n"
		   "\t\tudp dport %d @th,96,24 { %s} jump vxlan_in\n"
		   "\t\tiifname { %s} jump from_overlay\n\t}\n",
		   FIREWALL_VXLAN_PORT, buf_str(&r->numbers), buf_str(&r->bridges));
	buf_printf(out, "\tchain overlay_forward {\n\t\ttype filter hook forward priority -10;\n%s\t}\n",
		   buf_str(&r->forward));
}

/* A socket without an address also gets broadcasts and multicasts. A tap must pass those, for the other guests. */
static void write_broadcast_rules(struct buf *out)
{
	buf_printf(out, "\tchain from_segment {\n"
			"\t\ttcp flags & syn == 0 accept\n"
			"\t\tfib daddr type != { broadcast, multicast, anycast } accept\n"
			"\t\tmeta l4proto tcp drop\n"
			"\t\tudp dport != { " BROADCAST_PORTS " } drop\n"
			"\t\ticmp type echo-request drop\n"
			"\t\ticmpv6 type echo-request drop\n\t}\n"
			"\tchain input {\n\t\ttype filter hook input priority -10;\n"
			"\t\tmeta iifkind \"bridge\" goto from_segment\n"
			"\t\tmeta iifkind \"vlan\" goto from_segment\n"
			"\t\tmeta iifkind \"openvswitch\" goto from_segment\n"
			"\t\tmeta iifkind \"tun\" meta iiftype ether goto from_segment\n\t}\n");
}

char *host_guard_build_nft_rules(const Gantry__AgentGoals *goals)
{
	struct overlay_rules r = {0};
	struct buf out = {0};

	for (size_t i = 0; i < goals->n_networks; i++)
		if (network_is_overlay(goals->networks[i]))
			add_overlay(&r, goals->networks[i], strcmp(goals->networks[i]->gateway, goals->host) == 0);
	if (r.numbers.len)
		write_overlay_rules(&out, &r, goals->infrastructure);
	write_broadcast_rules(&out);
	buf_free(&r.numbers);
	buf_free(&r.bridges);
	buf_free(&r.input);
	buf_free(&r.forward);
	return (char *)buf_str(&out);
}
