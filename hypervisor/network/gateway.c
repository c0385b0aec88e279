#include "hypervisor/network/gateway.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/base/cleanup.h"
#include "lib/cluster/firewall.h"
#include "lib/cluster/network_kind.h"
#include "hypervisor/network/net_text.h"

#define TYPE(x) GANTRY__NETWORK_TYPE__NETWORK_TYPE_##x
/* A guest must not appear with a port of the host's services, nor with a privileged one, which NFS servers trust. */
#define NAT_PORTS "32768-65535"
/* For each new connection `ct count` walks through all that it has counted: milliseconds for a whole share. So a share
 * is split into shards, and each connection draws one. */
#define SHARDS 128
#define METER_ELEMENTS (SHARDS * LIMIT_DOMAINS)
#define FIRST_PACKET "ct status & confirmed == 0"

static char *take_buffer_as_string(struct buf *b)
{
	char *text = str_dup(buf_str(b));

	buf_free(b);
	return text;
}

char *gateway_dnsmasq_config(const Gantry__Network *n)
{
	char bridge[NETWORK_IFNAME_BYTES], first[16], router[16];
	struct buf text = {0};
	struct subnet subnet;

	if (!subnet_parse(n->subnet, &subnet))
		return str_dup("");
	network_bridge_name(n, bridge);
	ipv4_to_string(subnet.first, first);
	ipv4_to_string(subnet.first - 1, router);
	buf_printf(&text,
		   "interface=%s\nexcept-interface=lo\nbind-interfaces\nno-hosts\nno-ping\n"
		   "pid-file=" GATEWAY_DIRECTORY "/%s.pid\n"
		   "dhcp-leasefile=" GATEWAY_DIRECTORY "/%s.leases\n"
		   "dhcp-hostsfile=" GATEWAY_DIRECTORY "/%s.hosts\n"
		   "addn-hosts=" GATEWAY_DIRECTORY "/%s.names\n",
		   bridge, bridge, bridge, bridge, bridge);
	/* Only domains with an address from the cluster get one; addresses from the previous gateway stay valid. */
	buf_printf(&text, "dhcp-range=%s,static,1h\ndhcp-authoritative\n", first);
	/* A lease belongs to a MAC address, which the tap checks, and not to what a client calls itself. */
	buf_printf(&text, "dhcp-ignore-clid\ndhcp-ignore-names\ndhcp-lease-max=%u\n", subnet.last - subnet.first + 1);
	if (n->type == TYPE(ISOLATED))
		buf_printf(&text, "no-resolv\ndhcp-option=option:router\n");
	else
		buf_printf(&text, "dhcp-option=option:router,%s\n", router);
	buf_printf(&text, "dhcp-option=option:dns-server,%s\ndhcp-option=option:mtu,%u\n", router, NETWORK_OVERLAY_MTU);
	return take_buffer_as_string(&text);
}

/* Domain names may contain characters that host names may not. */
static bool is_valid_dns_host_name(const char *name)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-";

	return *name && *name != '-' && strlen(name) <= 63 && !name[strspn(name, letters)];
}

/* Both are lines of words separated by commas. A guest configures its further addresses itself. */
static bool normalize_dhcp_lease(const Gantry__NetworkLease *l, char mac[NET_TEXT_MAC_BYTES], char ip[INET6_ADDRSTRLEN])
{
	const char *list = l->ip;
	const uint32_t address = nic_next_ipv4(&list);

	ipv4_to_string(address, ip);
	return net_text_normalize_mac(l->mac, mac) && address != 0;
}

char *gateway_format_dhcp_hosts(const Gantry__Network *n, Gantry__NetworkLease *const *leases, size_t n_leases)
{
	struct buf text = {0};

	for (size_t i = 0; i < n_leases; i++) {
		const Gantry__NetworkLease *l = leases[i];
		char mac[NET_TEXT_MAC_BYTES], ip[INET6_ADDRSTRLEN];

		if (strcmp(l->network, n->name) == 0 && normalize_dhcp_lease(l, mac, ip))
			buf_printf(&text, "%s,%s%s%s\n", mac, ip, is_valid_dns_host_name(l->domain) ? "," : "",
				   is_valid_dns_host_name(l->domain) ? l->domain : "");
	}
	return take_buffer_as_string(&text);
}

char *gateway_format_dns_names(const Gantry__Network *n, Gantry__NetworkLease *const *leases, size_t n_leases)
{
	struct buf text = {0};
	char mac[NET_TEXT_MAC_BYTES], ip[INET6_ADDRSTRLEN];

	for (size_t i = 0; i < n_leases; i++)
		if (strcmp(leases[i]->network, n->name) == 0 && normalize_dhcp_lease(leases[i], mac, ip) &&
		    is_valid_dns_host_name(leases[i]->domain))
			buf_printf(&text, "%s %s\n", ip, leases[i]->domain);
	return take_buffer_as_string(&text);
}

bool gateway_dhcp_lease_is_stale(const Gantry__Network *n, Gantry__NetworkLease *const *leases, size_t n_leases,
				 const char *mac, const char *ip)
{
	for (size_t i = 0; i < n_leases; i++) {
		const char *list = leases[i]->ip;

		if (strcmp(leases[i]->network, n->name) == 0 && strcasecmp(leases[i]->mac, mac) == 0 &&
		    nic_next_ipv4(&list) == ipv4_parse(ip))
			return false;
	}
	return true;
}

static uint32_t shard_size(const struct gateway_rules *rules)
{
	return rules->connections / SHARDS ?: 1;
}

void gateway_nft_rules_add(struct gateway_rules *rules, const Gantry__Network *n, bool serves)
{
	char bridge[NETWORK_IFNAME_BYTES], first[16];
	struct subnet subnet;

	network_bridge_name(n, bridge);
	if (!network_is_overlay(n) || !net_text_is_ifname(bridge))
		return;
	if (!serves || n->type == TYPE(ISOLATED) || !subnet_parse(n->subnet, &subnet)) {
		buf_printf(&rules->untracked, "\t\tiifname \"%s\" fib daddr type != local notrack\n", bridge);
		if (serves)
			buf_printf(&rules->senders, "\t\tiifname \"%s\" " FIRST_PACKET " jump sender\n", bridge);
		return;
	}
	ipv4_to_string(subnet.first - 2, first);
	/* Frames within a bridge, which the kernel also shows to nftables (br_netfilter). */
	buf_printf(&rules->untracked, "\t\tiifname \"%s\" ip daddr %s/%u fib daddr type != local notrack\n", bridge,
		   first, subnet.bits);
	buf_printf(&rules->forward, "\t\tiifname \"%s\" oifname \"%s\" accept\n", bridge, bridge);
	buf_printf(&rules->senders, "\t\tiifname \"%s\" " FIRST_PACKET " jump sender\n", bridge);
	if (n->type == TYPE(ROUTED)) {
		buf_printf(&rules->forward,
			   "\t\toifname \"%s\" " FIRST_PACKET
			   " add @meter_in { ip daddr . numgen random mod %d ct count over %u } drop\n",
			   bridge, SHARDS, shard_size(rules));
		return;
	}
	/* By the interface: a guest of another network must not get the host's address by forging its source. */
	buf_printf(&rules->nat, "\t\tiifname \"%s\" oifname != \"%s\" goto translate\n", bridge, bridge);
	buf_printf(&rules->forward, "\t\toifname \"%s\" ct state established,related accept\n", bridge);
	buf_printf(&rules->forward, "\t\toifname \"%s\" drop\n", bridge);
}

static int compare_leases_by_domain(const void *a, const void *b)
{
	const Gantry__NetworkLease *x = *(Gantry__NetworkLease *const *)a, *y = *(Gantry__NetworkLease *const *)b;

	return strcmp(x->domain, y->domain) ?: strcmp(x->mac, y->mac);
}

void gateway_nft_rules_add_domains(struct gateway_rules *rules, Gantry__NetworkLease *const *leases, size_t n)
{
	_cleanup_free_ Gantry__NetworkLease **sorted = n ? mem_dup(leases, n * sizeof(*leases)) : NULL;
	unsigned n_rules = 0;

	if (n)
		qsort(sorted, n, sizeof(*sorted), compare_leases_by_domain);
	for (size_t first = 0, i = 0; first < n; first = i) {
		char mac[NET_TEXT_MAC_BYTES];
		struct buf macs = {0};

		for (; i < n && strcmp(sorted[i]->domain, sorted[first]->domain) == 0; i++)
			if (net_text_normalize_mac(sorted[i]->mac, mac))
				buf_printf(&macs, "%s, ", mac);
		if (i - first > 1 && macs.len)
			buf_printf(&rules->domains,
				   "\t\tether saddr { %s} add @meter_domains { numgen random mod %d offset %u ct count "
				   "over %u } drop\n",
				   buf_str(&macs), SHARDS, SHARDS * n_rules++, shard_size(rules));
		buf_free(&macs);
	}
}

/* A connection that is dropped here never enters the kernel's table. VXLAN has a source port for each inner flow, so
 * tracking it would let guests fill the table that way. */
static void write_connection_limits(struct buf *out, struct gateway_rules *rules)
{
	buf_printf(out,
		   "\tset meter_out { type ether_addr . mark; flags dynamic; size %d; }\n"
		   "\tset meter_in { type ipv4_addr . mark; flags dynamic; size %d; }\n"
		   "\tset meter_domains { type mark; flags dynamic; size %d; }\n",
		   METER_ELEMENTS, METER_ELEMENTS, METER_ELEMENTS);
	buf_printf(out,
		   "\tchain untracked_in {\n\t\ttype filter hook prerouting priority -300;\n"
		   "\t\tudp dport %d fib daddr type local notrack\n%s\t}\n"
		   "\tchain untracked_out {\n\t\ttype filter hook output priority -300;\n"
		   "\t\tudp dport %d notrack\n\t}\n",
		   FIREWALL_VXLAN_PORT, buf_str(&rules->untracked), FIREWALL_VXLAN_PORT);
	buf_printf(out,
		   "\tchain sender {\n%s\t\tadd @meter_out { ether saddr . numgen random mod %d ct count over %u } "
		   "drop\n\t}\n"
		   "\tchain senders {\n\t\ttype filter hook prerouting priority -150;\n%s\t}\n",
		   buf_str(&rules->domains), SHARDS, shard_size(rules), buf_str(&rules->senders));
}

char *gateway_nft_rules_finish(struct gateway_rules *rules)
{
	struct buf *const parts[] = {&rules->nat, &rules->forward, &rules->untracked, &rules->senders, &rules->domains};
	struct buf out = {0};

	/* Only NAT makes the kernel track connections. */
	if (rules->nat.len) {
		write_connection_limits(&out, rules);
		buf_printf(&out,
			   "\tchain translate {\n\t\tmeta l4proto tcp masquerade to :" NAT_PORTS "\n"
			   "\t\tmeta l4proto udp masquerade to :" NAT_PORTS "\n\t\tmasquerade\n\t}\n"
			   "\tchain nat {\n\t\ttype nat hook postrouting priority 100; policy accept;\n%s\t}\n"
			   "\tchain forward {\n\t\ttype filter hook forward priority 0; policy accept;\n%s\t}\n",
			   buf_str(&rules->nat), buf_str(&rules->forward));
	}
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		buf_free(parts[i]);
	return out.len ? take_buffer_as_string(&out) : NULL;
}
