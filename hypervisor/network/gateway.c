#include "hypervisor/network/gateway.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/cluster/network_kind.h"
#include "hypervisor/network/net_text.h"

#define TYPE(x) GANTRY__NETWORK_TYPE__NETWORK_TYPE_##x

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

void gateway_nft_rules_add(struct gateway_rules *rules, const Gantry__Network *n)
{
	char bridge[NETWORK_IFNAME_BYTES], first[16];
	struct subnet subnet;

	network_bridge_name(n, bridge);
	if (!net_text_is_ifname(bridge))
		return;
	/* Frames within a bridge, which the kernel also shows to nftables (br_netfilter). */
	if (n->type != TYPE(ROUTED))
		buf_printf(&rules->forward, "\t\tiifname \"%s\" oifname \"%s\" accept\n", bridge, bridge);
	if (n->type == TYPE(NAT) && subnet_parse(n->subnet, &subnet)) {
		ipv4_to_string(subnet.first - 2, first);
		buf_printf(&rules->nat, "\t\tip saddr %s/%u oifname != \"%s\" masquerade\n", first, subnet.bits,
			   bridge);
		buf_printf(&rules->forward, "\t\toifname \"%s\" ct state established,related accept\n", bridge);
	}
	if (n->type == TYPE(ISOLATED))
		buf_printf(&rules->forward, "\t\tiifname \"%s\" drop\n", bridge);
	if (n->type == TYPE(ISOLATED) || n->type == TYPE(NAT))
		buf_printf(&rules->forward, "\t\toifname \"%s\" drop\n", bridge);
}

char *gateway_nft_rules_finish(struct gateway_rules *rules)
{
	char *text = NULL;

	if (rules->forward.len)
		text = str_printf("\tchain nat {\n\t\ttype nat hook postrouting priority 100; policy accept;\n%s\t}\n"
				  "\tchain forward {\n\t\ttype filter hook forward priority 0; policy accept;\n%s\t}\n",
				  buf_str(&rules->nat), buf_str(&rules->forward));
	buf_free(&rules->nat);
	buf_free(&rules->forward);
	return text;
}
