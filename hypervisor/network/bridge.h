/* Bridges and taps by rtnetlink (libnl-3). Synchronous: each call is a few netlink messages in the kernel. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

/* Creates the bridge if it is missing (forward delay 0, no STP), adds `uplink` (may be NULL/empty), sets both up.
 * Idempotent. An uplink that has addresses of this host is refused (-EADDRINUSE): in a bridge they would not work, and
 * the host would be unreachable. -EINVAL: a name is invalid; -EEXIST: an interface of that name is no bridge. Also
 * fails with the netlink errors of link_set_netlink_error(). */
int bridge_ensure(const char *bridge, const char *uplink, struct err *err);
bool bridge_exists(const char *bridge);
/* Returns whether the bridge exists, and Gantry has not created it. */
bool bridge_is_unmanaged(const char *name);
/* Whether guests in the bridge can reach more than this host's guests: it has a port that is no tap, or an address of
 * this host, which may route for them. */
bool bridge_has_outside_access(const char *bridge);
bool bridge_has_taps(const char *bridge);
/* Returns the MTU of an interface; 0: there is none. */
uint32_t link_get_netdev_mtu(const char *ifname);
bool link_is_netdev_up(const char *ifname);
/* Returns the MTU of the interface that has this address of the host. */
uint32_t link_get_netdev_mtu_by_ip(const char *ip);
/* Gives a tap its MAC address and MTU, sets it up, and moves it into the bridge (NULL: it stays where it is). The
 * bridge keeps its own address and MTU: the tap's address begins with fe, and its MTU is at least the bridge's. mtu 0:
 * the bridge's, or unchanged. -EINVAL: it is no tap. Also fails with the netlink errors of link_set_netlink_error(). */
int tap_attach(const char *ifname, const char *bridge, uint32_t mtu, struct err *err);
/* Creates a persistent tap and attaches it. An existing tap of that name that nobody uses is reused; one in use is
 * -EBUSY. QEMU opens it by name (script=no), once for each of its queues. -EINVAL: a name is invalid. Also fails like
 * tap_open() or tap_attach(). */
int tap_create(const char *ifname, const char *bridge, uint32_t mtu, unsigned queues, struct err *err);
/* Opens one queue of a tap that has so many. Returns the descriptor, which the caller owns. Fails with the errno of
 * open(2) or ioctl(2) on /dev/net/tun. */
int tap_open(const char *ifname, unsigned queues, struct err *err);
/* Deletes a tap. A missing tap is success; an interface that is no tap is -EINVAL and stays. Also fails with the
 * netlink errors of link_set_netlink_error(). */
int tap_delete(const char *ifname, struct err *err);
/* Lists all taps whose name begins with prefix, in order to remove those that no domain uses. Fails with the netlink
 * errors of link_set_netlink_error(). Owner: caller frees array and strings. */
int tap_list(const char *prefix, char ***ret, size_t *ret_n, struct err *err);
/* The same for another kind of interface, as the kernel calls it: "vxlan". Fails with the netlink errors of
 * link_set_netlink_error(). */
int link_list_netdevs_of_kind(const char *type, const char *prefix, char ***ret, size_t *ret_n, struct err *err);
/* Returns the name of a domain's i-th tap: "vif<ID>.<i>" from a stable 32-bit hash of the uuid, at most 15 characters.
 * Owner: caller. */
char *tap_name(const char *domain_uuid, unsigned i);
