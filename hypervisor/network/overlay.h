/* The links behind a network's bridge on this host: a VLAN of another bridge, or a VXLAN to the other hosts, and the
 * address of its gateway. Synchronous, as bridge.h; all idempotent. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

/* Creates "br0.42" on the bridge br0: its tagged frames are untagged here. -EINVAL: the name is invalid; -EEXIST:
 * another kind of interface has it. Also fails with the netlink errors of link_set_netlink_error(). */
int vlan_link_ensure(const char *name, const char *parent, uint32_t vlan, struct err *err);
/* Creates a VXLAN interface, unless it exists. Broadcasts go to each of these addresses; the others are learnt. peers:
 * IP addresses of the other hosts. known: an interface that exists has so many of the first ones already; with 0 it
 * forgets all other addresses. -EAFNOSUPPORT: it exists with another address family. Also fails with the netlink
 * errors of link_set_netlink_error(). */
int vxlan_link_ensure(const char *name, uint32_t number, const char *const *peers, size_t n, size_t known,
		      struct err *err);
/* Sets the IP address of a bridge. address: "10.5.0.1/24"; NULL: the bridge should have none. Its MAC address becomes
 * `mac` in both cases. -EINVAL: the address is invalid. Also fails with the netlink
 * errors of link_set_netlink_error(). */
int bridge_set_ip_address(const char *bridge, const char *address, const char *mac, struct err *err);
/* Deletes only an interface that was created here: another one, or none, is success. Fails with the netlink errors of
 * link_set_netlink_error(). */
int link_delete_managed_netdev(const char *name, struct err *err);
