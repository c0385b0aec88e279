/* The cluster's networks on this host: one table of their kinds, so that no other code depends on the kind. A network
 * is a bridge with the taps of the domains (lib/cluster/network_kind.h has its name). Synchronous: netlink only. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* The host's side of the network. */
struct net_place {
	const char *host;	     /* name of this host */
	const char *bridge, *uplink; /* bridges of host.yaml: the only ones that are created if they are missing */
	const char *const *peers;    /* addresses of the other hosts */
	size_t n_peers;
	size_t known_peers; /* so many of the first ones were the same at the last call that succeeded */
	bool gateway;	    /* whether this host has the network's address */
};

/* Creates what is missing, and keeps what exists. The text says what the host lacks. -ENOTSUP: the kind of network is
 * unknown; -ENODEV: its bridge is missing. Also fails like bridge_ensure(), vlan_link_ensure() or
 * vxlan_link_ensure(). */
int network_set_up_on_host(const Gantry__Network *network, const struct net_place *place, struct err *err);
/* Removes what network_set_up_on_host() created, unless domains use it; what existed before stays. -ENOTSUP: the kind
 * of network is unknown. Also fails like link_delete_managed_netdev(). */
int network_tear_down_on_host(const Gantry__Network *network, struct err *err);
/* Returns the numbers of the networks for which something was created on this host. Fails with the netlink errors of
 * link_set_netlink_error(). Owner: caller. */
int network_list_local_vxlan_ids(uint32_t **ret, size_t *ret_n, struct err *err);
/* Writes the MAC address that an overlay's gateway has on whichever host it is. */
void network_gateway_mac(const Gantry__Network *network, char ret[18]);
