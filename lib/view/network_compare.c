#include "lib/view/network_compare.h"

#include <string.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define ERROR GANTRY__EVENT_SEVERITY__EVENT_ERROR
#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING
#define add findings_add_health_issue
/* The size of a full-sized guest frame in a VXLAN, over IPv6. */
#define UNDERLAY_MTU 1500u

static char *health_issue_network_label(const Gantry__Network *n, const struct network_reply *s)
{
	return n ? str_printf("network %s on %s", n->name, s->host->name)
		 : str_printf("default bridge of host %s", s->host->name);
}

static bool has_dead_uplink(const Gantry__Network *n, const struct network_reply *s)
{
	return pb_strings_contain(s->host->dead_uplinks, s->host->n_dead_uplinks, n ? n->name : "");
}

/* Whether the host has the bridge and can hear its neighbours. */
static bool host_can_receive_net_probes(const Gantry__Network *n, const struct network_reply *s)
{
	return s->facts && !*s->facts->error && !s->facts->deaf && !has_dead_uplink(n, s);
}

/* ---- a single host */

/* Takes the subject over. */
static void add_dead_uplink_finding(char *subject, const Gantry__Host *h, struct findings *f)
{
	add(f, ERROR, "uplink-down", subject, str_printf("check the cable, the switch and 'ip link' on %s", h->name),
	    "its uplink is down or gone, so its domains are cut off there");
}

static bool is_bridge_of_some_nic(const Gantry__ClusterModel *s, const char *bridge)
{
	for (size_t i = 0; i < s->n_domains; i++)
		for (size_t k = 0; k < s->domains[i]->spec->n_nics; k++)
			if (strcmp(s->domains[i]->spec->nics[k]->bridge, bridge) == 0)
				return true;
	return false;
}

/* Whether it is neither a network nor the default bridge, which are probed. */
static bool is_plain_bridge(const Gantry__ClusterModel *s, const Gantry__Host *h, const char *name)
{
	for (size_t i = 0; i < s->n_networks; i++)
		if (strcmp(s->networks[i]->name, name) == 0)
			return false;
	return *name && strcmp(name, h->default_bridge) != 0;
}

static void check_plain_bridges_on_host(const Gantry__ClusterModel *s, const Gantry__Host *h, struct findings *f)
{
	for (size_t i = 0; i < h->n_dead_uplinks; i++)
		if (is_plain_bridge(s, h, h->dead_uplinks[i]) && is_bridge_of_some_nic(s, h->dead_uplinks[i]))
			add_dead_uplink_finding(str_printf("bridge %s on %s", h->dead_uplinks[i], h->name), h, f);
	for (size_t i = 0; i < h->n_lost_networks; i++)
		if (is_plain_bridge(s, h, h->lost_networks[i]) && is_bridge_of_some_nic(s, h->lost_networks[i]))
			add(f, ERROR, "network-lost", str_printf("bridge %s on %s", h->lost_networks[i], h->name),
			    str_dup("create the bridge there, with a NIC in it"),
			    "it is missing, so its domains cannot run there");
}

static void check_network_on_host(const Gantry__Network *n, const struct network_reply *s,
				  const struct network_reply *other, struct findings *f)
{
	bool overlay = n && network_is_overlay(n);

	if (!s->facts) {
		add(f, WARNING, "not-asked", health_issue_network_label(n, s),
		    str_dup("see 'clusterctl cluster verify'"), "it did not answer: %s", s->no_reply);
		return;
	}
	if (*s->facts->error)
		add(f, ERROR, "network-lost", health_issue_network_label(n, s),
		    overlay ? str_printf("see the journal of gantry-agent on %s", s->host->name)
		    : n && network_is_ovs(n)
			    ? str_printf("create it there ('ovs-vsctl add-br %s'), or start openvswitch-switch",
					 n->bridge)
		    : other && other != s ? str_printf("create bridge %s there as on %s ('ip -d link show')",
						       other->facts->bridge, other->host->name)
					  : str_dup("create the bridge on each host, with a NIC in it"),
		    "domains in this network cannot run there: %s", s->facts->error);
	else if (has_dead_uplink(n, s))
		add_dead_uplink_finding(health_issue_network_label(n, s), s->host, f);
	else if (s->facts->deaf)
		add(f, WARNING, "not-heard", health_issue_network_label(n, s),
		    str_printf("on %s: 'ip link set %s up'", s->host->name, s->facts->bridge),
		    "the bridge interface is down, so its connection to the other hosts cannot be checked");
	if (overlay && s->facts->way_mtu && s->facts->way_mtu < UNDERLAY_MTU)
		add(f, ERROR, "small-mtu", health_issue_network_label(n, s),
		    str_printf("set the MTU of the NIC with address %s, and of the switches, to %u or more",
			       s->host->address, UNDERLAY_MTU),
		    "the MTU of the hosts' network is %u, too small for the guests' frames", s->facts->way_mtu);
	for (size_t i = 0; i < s->facts->n_dropped_by && n && n->type != GANTRY__NETWORK_TYPE__NETWORK_TYPE_ISOLATED;
	     i++)
		add(f, ERROR, "not-forwarded", health_issue_network_label(n, s),
		    str_printf(
			    "on %s: 'nft insert rule %s iifname %s accept', and the same with oifname; add both to the "
			    "configuration of that firewall",
			    s->host->name, s->facts->dropped_by[i], s->facts->bridge),
		    "it is the gateway, but another firewall drops forwarded packets (chain '%s')",
		    s->facts->dropped_by[i]);
}

/* ---- two hosts */

static const Gantry__NetworkNeighbour *find_net_probe_from_host(const struct network_reply *s,
								const struct network_reply *from)
{
	for (size_t i = 0; i < s->facts->n_neighbours; i++)
		if (s->facts->neighbours[i]->node_id == from->host->node_id)
			return s->facts->neighbours[i];
	return NULL;
}

/* One direction is enough: a host that was asked late has missed the packets of the others. */
static void check_host_pair_connectivity(const Gantry__Network *n, const struct network_reply *first,
					 const struct network_reply *s, struct findings *f)
{
	const struct network_reply *ways[2][2] = {{first, s}, {s, first}};
	const char *a = first->host->name, *b = s->host->name;

	if (!find_net_probe_from_host(first, s) && !find_net_probe_from_host(s, first)) {
		add(f, ERROR, "other-segment", health_issue_network_label(n, s),
		    n && network_is_overlay(n) ? str_printf("allow UDP port 4789 between %s and %s",
							    first->host->address, s->host->address)
		    : n && network_is_ovs(n)
			    ? str_printf("connect bridge %s to the same network on %s and %s, with the same tag on its "
					 "own port ('ovs-vsctl show')",
					 n->bridge, a, b)
			    : str_printf("connect bridge %s on %s and %s on %s to the same network ('bridge link')",
					 first->facts->bridge, a, s->facts->bridge, b),
		    "it is not connected to the one on %s: domains lose their network when they migrate between them",
		    a);
		return;
	}
	for (size_t i = 0; i < 2; i++) {
		const struct network_reply *from = ways[i][0], *to = ways[i][1];
		const Gantry__NetworkNeighbour *way = find_net_probe_from_host(to, from);

		if (way && !way->whole)
			add(f, ERROR, "other-mtu", health_issue_network_label(n, to),
			    str_printf("set the same MTU for bridge %s, its NICs and the switches on %s (now %u) and "
				       "%s (now %u)",
				       to->facts->bridge, a, first->facts->mtu, b, s->facts->mtu),
			    "full-sized frames from %s do not arrive: connections will hang", from->host->name);
	}
}

/* ---- addresses */

bool network_is_used_by_nic(const Gantry__Network *n, const Gantry__Nic *nic)
{
	if (!n)
		return !*nic->bridge;
	return strcmp(nic->bridge, n->name) == 0 ||
	       (n->type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_BRIDGE && strcmp(nic->bridge, n->bridge) == 0);
}

/* Whether both have it as a further address, which moves between them. */
static bool is_shared_address(const Gantry__Nic *nic, const Gantry__DomainSpec *other, uint32_t address)
{
	for (size_t i = 0; other && i < other->n_nics; i++)
		if (nic_address_role(other->nics[i], address) == NIC_ADDRESS_SECONDARY)
			return nic_address_role(nic, address) == NIC_ADDRESS_SECONDARY;
	return false;
}

static const Gantry__DomainSpec *find_domain_by_mac(const Gantry__ClusterModel *s, const char *mac)
{
	for (size_t i = 0; i < s->n_domains; i++)
		for (size_t k = 0; k < s->domains[i]->spec->n_nics; k++)
			if (strcasecmp(s->domains[i]->spec->nics[k]->mac, mac) == 0)
				return s->domains[i]->spec;
	return NULL;
}

static void check_guest_ip_conflict(const Gantry__ClusterModel *s, const Gantry__Network *n,
				    const Gantry__NetworkOwner *owner, struct findings *f)
{
	const Gantry__DomainSpec *by = find_domain_by_mac(s, owner->mac);
	const uint32_t address = ipv4_parse(owner->ip);

	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__DomainSpec *spec = s->domains[i]->spec;

		for (size_t k = 0; k < spec->n_nics; k++) {
			const Gantry__Nic *nic = spec->nics[k];

			if (!network_is_used_by_nic(n, nic) || nic_address_role(nic, address) == NIC_ADDRESS_NONE ||
			    by == spec || is_shared_address(nic, by, address))
				continue;
			add(f, ERROR, "double-address", str_printf("domain %s", spec->name),
			    str_printf("give one of them another address ('clusterctl edit %s')", spec->name),
			    "%s%s (%s) also uses its address %s", by ? "domain " : "an unknown device",
			    by ? by->name : "", owner->mac, owner->ip);
		}
	}
}

void network_check_across_hosts(const Gantry__ClusterModel *s, const Gantry__Network *network,
				const struct network_reply *replies, size_t n, struct findings *out)
{
	const struct network_reply *first = NULL;

	for (size_t i = 0; i < n && !first; i++)
		if (host_can_receive_net_probes(network, &replies[i]))
			first = &replies[i];
	for (size_t i = 0; i < n; i++) {
		check_network_on_host(network, &replies[i], first, out);
		if (!network)
			check_plain_bridges_on_host(s, replies[i].host, out);
		if (host_can_receive_net_probes(network, &replies[i]) && &replies[i] != first)
			check_host_pair_connectivity(network, first, &replies[i], out);
	}
	/* The other hosts would report the same. */
	for (size_t i = 0; first && i < first->facts->n_owners; i++)
		check_guest_ip_conflict(s, network, first->facts->owners[i], out);
}
