/* Open vSwitch bridges that the administrator has created, and the ports of this host's domains in them, by ovs-vsctl.
 * Its database keeps ports after their taps are gone, and when the host boots again: so the ports are compared with the
 * expected ones, and not only added and removed. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "lib/cluster/network_kind.h"
#include "lib/base/err.h"

struct ovs_port {
	const char *tap;
	char bridge[NETWORK_IFNAME_BYTES];
	uint32_t vlan;	   /* untagged VLAN; 0: none */
	const char *trunk; /* tagged VLANs, "1-10:20"; "": all, if vlan is 0 */
};

/* Checks that the host has the bridge, and that Open vSwitch runs. -ENODEV says what to do. Synchronous. */
int ovs_bridge_check(const char *bridge, const char *host, struct err *err);
/* Whether its frames bypass the kernel's hooks: nftables does not see them. */
bool ovs_is_userspace(const char *bridge);

/* An interface that the administrator has put into a bridge, other than an internal one. */
struct ovs_interface {
	char bridge[NETWORK_IFNAME_BYTES], name[NETWORK_IFNAME_BYTES];
	bool carrier;
};

struct ovs_ports;
/* Creates an empty set of ports, which lives as long as the loop. on_listed(): the database was read again. */
struct ovs_ports *ovs_ports_new(uv_loop_t *loop, void (*on_listed)(void *data), void *data);
/* Makes these the only ports of domains, in the background. Call it again from time to time, in case it failed or
 * others have changed something. The taps must exist. list: read the database even if there are no ports. */
void ovs_ports_set_desired(struct ovs_ports *o, const struct ovs_port *ports, size_t n, bool list);
/* Returns why the last attempt has failed, or NULL. */
const char *ovs_ports_get_error(const struct ovs_ports *o);
/* Returns false if the database has not been read. *ret: valid until the loop runs again. */
bool ovs_ports_get_interfaces(const struct ovs_ports *o, const struct ovs_interface **ret, size_t *ret_n);
