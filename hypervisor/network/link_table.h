/* The host's network interfaces at one moment, and what follows from them for a bridge: whether it has a working
 * uplink, and the MTU of its taps. Only link_table_read() asks the kernel. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "lib/cluster/network_kind.h"

enum link_kind {
	LINK_OTHER,
	LINK_BRIDGE,
	LINK_BOND,    /* or a team */
	LINK_STACKED, /* on `parent`: a VLAN, a macvlan */
	LINK_LOCAL,   /* leads to a guest, a container or nowhere, so it is no uplink: a tap, "veth...", a dummy */
};

struct link {
	char name[NETWORK_IFNAME_BYTES];
	enum link_kind kind;
	int index, master, parent; /* 0: none */
	uint32_t mtu;
	uint32_t uplink_mtu; /* of a bridge: the smallest MTU of its uplinks; 0: it has none */
	bool up, carrier;
	bool managed;	  /* Gantry has created it */
	bool has_tap_mac; /* its MAC address is above that of any NIC */
};

struct link_table {
	struct link *links; /* sorted by name */
	size_t n;
};

enum uplink_state { UPLINK_NONE, UPLINK_DOWN, UPLINK_UP };

/* Fails with the netlink errors of link_set_netlink_error(). Owner: caller frees ret->links. */
int link_table_read(struct link_table *ret, struct err *err);
/* Returns NULL if there is none. */
const struct link *link_table_find(const struct link_table *t, const char *name);
/* Returns whether frames leave the host through this interface, by way of bridges, bonds and VLANs. One uplink with a
 * carrier is enough. NONE: a bridge without an uplink. With DOWN, *ret_cause is an interface that is down or has no
 * carrier. */
enum uplink_state link_table_uplink_state(const struct link_table *t, const struct link *link,
					  const struct link **ret_cause);
/* Returns whether there is a Linux bridge of this name, and its state is UPLINK_UP. */
bool link_table_has_working_uplink(const struct link_table *t, const char *bridge);
/* Returns whether Gantry has created the bridge's uplink, for a VLAN or an overlay. */
bool link_table_has_managed_uplink(const struct link_table *t, const struct link *bridge);
/* Returns a hash that changes with the host's own interfaces, but not when guests come and go. */
uint64_t link_table_topology_hash(const struct link_table *t);
/* Returns the MTU that leaves a bridge as it would be without taps. A bridge takes the smallest MTU of its ports, so
 * it can follow its uplink to a larger one only when its taps do. */
uint32_t link_tap_mtu(const struct link *bridge);
