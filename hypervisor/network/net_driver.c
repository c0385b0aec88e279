#include "hypervisor/network/net_driver.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/overlay.h"
#include "hypervisor/network/ovs.h"

#define TYPE(x) GANTRY__NETWORK_TYPE__NETWORK_TYPE_##x

/* ---- bridge, vlan: existing bridges of the hosts */

static int ensure_or_require_host_bridge(const char *bridge, const struct net_place *place, struct err *err)
{
	const bool has_uplink = place->uplink && *place->uplink;

	/* The administrator's bridge stays down: ifdown is about to delete it, and fails if it is up again. */
	if (strcmp(bridge, place->bridge) == 0 && (has_uplink || !bridge_is_unmanaged(bridge)))
		return bridge_ensure(bridge, place->uplink, err);
	return bridge_exists(bridge) ? 0
				     : err_set(err, ENODEV, "%s has no bridge '%s': create it there, with a NIC in it",
					       place->host, bridge);
}

static int bridge_network_up(const Gantry__Network *n, const struct net_place *place, struct err *err)
{
	return ensure_or_require_host_bridge(n->bridge, place, err);
}

static int network_down_noop(const Gantry__Network *n, struct err *err)
{
	return 0;
}

static void vlan_interface_name(const Gantry__Network *n, char ret[NETWORK_IFNAME_BYTES])
{
	snprintf(ret, NETWORK_IFNAME_BYTES, "%.10s.%u", n->bridge, n->vlan);
}

static int vlan_network_up(const Gantry__Network *n, const struct net_place *place, struct err *err)
{
	char link[NETWORK_IFNAME_BYTES], bridge[NETWORK_IFNAME_BYTES];
	int rc = ensure_or_require_host_bridge(n->bridge, place, err);

	vlan_interface_name(n, link);
	network_bridge_name(n, bridge);
	if (rc == 0)
		rc = vlan_link_ensure(link, n->bridge, n->vlan, err);
	return rc < 0 ? rc : bridge_ensure(bridge, link, err);
}

static int vlan_network_down(const Gantry__Network *n, struct err *err)
{
	char link[NETWORK_IFNAME_BYTES], bridge[NETWORK_IFNAME_BYTES];
	int rc;

	vlan_interface_name(n, link);
	network_bridge_name(n, bridge);
	/* A vif with vlan= exists without the network. */
	if (bridge_has_taps(bridge))
		return 0;
	rc = link_delete_managed_netdev(bridge, err);
	return rc < 0 ? rc : link_delete_managed_netdev(link, err);
}

/* ---- Open vSwitch: an existing bridge of the hosts; the VLANs are set at its ports */

static int check_ovs_network_bridge(const Gantry__Network *n, const struct net_place *place, struct err *err)
{
	return ovs_bridge_check(n->bridge, place->host, err);
}

/* ---- the others: a bridge on each host, and a VXLAN between them */

#define OVERLAY "gvx%u"

/* A bridge accepts frames for its own MAC address: only the gateway's bridge may have the gateway's address. */
static void overlay_bridge_mac(const Gantry__Network *n, const struct net_place *place, char ret[18])
{
	uint32_t host = 5381;

	for (const char *c = place->host; *c != '\0' && !place->gateway; c++)
		host = host * 33 + (uint8_t)*c;
	snprintf(ret, 18, "%s:%02x:%02x:%02x:%02x:%02x", place->gateway ? "0a" : "0e",
		 place->gateway ? 0 : host >> 16 & 255, place->gateway ? 0 : host >> 8 & 255,
		 place->gateway ? 0 : host & 255, n->number >> 8 & 255, n->number & 255);
}

void network_gateway_mac(const Gantry__Network *network, char ret[18])
{
	overlay_bridge_mac(network, &(struct net_place){.host = "", .gateway = true}, ret);
}

static int overlay_network_up(const Gantry__Network *n, const struct net_place *place, struct err *err)
{
	char link[NETWORK_IFNAME_BYTES], bridge[NETWORK_IFNAME_BYTES], mac[18], address[24], first[16];
	struct subnet subnet;
	bool has_address = place->gateway && subnet_parse(n->subnet, &subnet);
	int rc;

	snprintf(link, sizeof(link), OVERLAY, n->number);
	network_bridge_name(n, bridge);
	overlay_bridge_mac(n, place, mac);
	rc = vxlan_link_ensure(link, n->number, place->peers, place->n_peers, place->known_peers, err);
	/* The hosts have moved between IPv4 and IPv6, or this one had no peers yet. */
	if (rc == -EAFNOSUPPORT && link_delete_managed_netdev(link, err) == 0)
		rc = vxlan_link_ensure(link, n->number, place->peers, place->n_peers, 0, err);
	if (rc == 0)
		rc = bridge_ensure(bridge, link, err);
	if (rc < 0)
		return rc;
	if (has_address) {
		ipv4_to_string(subnet.first - 1, first);
		snprintf(address, sizeof(address), "%s/%u", first, subnet.bits);
	}
	return bridge_set_ip_address(bridge, has_address ? address : NULL, mac, err);
}

static int overlay_network_down(const Gantry__Network *n, struct err *err)
{
	char link[NETWORK_IFNAME_BYTES], bridge[NETWORK_IFNAME_BYTES];
	int rc;

	snprintf(link, sizeof(link), OVERLAY, n->number);
	network_bridge_name(n, bridge);
	rc = link_delete_managed_netdev(bridge, err);
	return rc < 0 ? rc : link_delete_managed_netdev(link, err);
}

/* ---- the table */

static const struct net_driver {
	Gantry__NetworkType type;
	int (*up)(const Gantry__Network *n, const struct net_place *place, struct err *err);
	int (*down)(const Gantry__Network *n, struct err *err);
} drivers[] = {
	{TYPE(BRIDGE), bridge_network_up, network_down_noop},
	{TYPE(VLAN), vlan_network_up, vlan_network_down},
	{TYPE(ISOLATED), overlay_network_up, overlay_network_down},
	{TYPE(NAT), overlay_network_up, overlay_network_down},
	{TYPE(ROUTED), overlay_network_up, overlay_network_down},
	{TYPE(OVS), check_ovs_network_bridge, network_down_noop},
};

static const struct net_driver *find_network_driver(const Gantry__Network *n, struct err *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(drivers); i++)
		if (drivers[i].type == n->type)
			return &drivers[i];
	err_set(err, ENOTSUP, "this host's release does not support networks of the kind '%s'", n->name);
	return NULL;
}

int network_set_up_on_host(const Gantry__Network *n, const struct net_place *place, struct err *err)
{
	const struct net_driver *d = find_network_driver(n, err);

	return d ? d->up(n, place, err) : -ENOTSUP;
}

int network_tear_down_on_host(const Gantry__Network *n, struct err *err)
{
	const struct net_driver *d = find_network_driver(n, err);

	return d ? d->down(n, err) : -ENOTSUP;
}

int network_list_local_vxlan_ids(uint32_t **ret, size_t *ret_n, struct err *err)
{
	char **names;
	size_t n;
	int rc = link_list_netdevs_of_kind("vxlan", "gvx", &names, &n, err);

	if (rc < 0)
		return rc;
	*ret = mem_alloc((n + 1) * sizeof(**ret));
	*ret_n = 0;
	for (size_t i = 0; i < n; i++) {
		if (sscanf(names[i], OVERLAY, &(*ret)[*ret_n]) == 1)
			++*ret_n;
		free(names[i]);
	}
	free(names);
	return 0;
}
