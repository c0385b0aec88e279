/* Changes of network interfaces by rtnetlink, shared by the files of this directory. */
#pragma once

#include <stdint.h>

#include <netlink/netlink.h>
#include <netlink/route/link.h>

#include "lib/base/err.h"

#define LINK_TAP_MAC_BYTE 0xfe /* begins the MAC address of a tap */
#define LINK_TAP_MTU_MAX 65521u

/* Opens an rtnetlink socket. -EIO: libnl cannot connect. Owner of *ret: caller. */
int link_open_netlink(struct nl_sock **ret, struct err *err);
/* Returns the positive errno for an error of libnl, as link_set_netlink_error() lists them. Cannot fail. */
int link_errno_from_libnl(int nl_rc);
/* Sets the error "network interface 'name': what: ...", with the remedy if there is one, and returns it. -EPERM: no
 * privilege; -EEXIST: the interface exists; -ENODEV: it does not; -EBUSY: it is in use; -ENOTSUP: the kernel lacks the
 * feature; -EIO: any other error of libnl. */
int link_set_netlink_error(struct err *err, int nl_rc, const char *name, const char *what);
/* Checks the name of a network interface. -EINVAL: it is invalid. */
int link_check_ifname(const char *name, struct err *err);
/* Applies a change to an interface. what: for the error's text. Fails with the netlink errors of
 * link_set_netlink_error(). */
int link_change_netdev(struct nl_sock *sock, struct rtnl_link *link, struct rtnl_link *change, const char *what,
		       struct err *err);
/* Marks an interface as created by this program (`ip -details link`: "alias"), so that no interface of the
 * administrator is removed because it has the same name. Fails with the netlink errors of link_set_netlink_error(). */
int link_mark_netdev_managed(struct nl_sock *sock, struct rtnl_link *link, struct err *err);
bool link_is_netdev_managed(struct rtnl_link *link);
bool link_has_tap_mac(struct rtnl_link *link);
/* Sets an interface up. mtu 0: unchanged. Fails with the netlink errors of link_set_netlink_error(). */
int link_set_netdev_up(struct nl_sock *sock, struct rtnl_link *link, uint32_t mtu, struct err *err);
/* Adds an interface to a bridge. -EBUSY: it is in another bridge. Also fails with the netlink errors of
 * link_set_netlink_error(). */
int link_add_netdev_to_bridge(struct nl_sock *sock, struct rtnl_link *link, struct rtnl_link *bridge, struct err *err);
/* Keeps a new interface from getting IPv6 addresses and routes by itself, or from a guest's router advertisements. */
void link_disable_ipv6_autoconf(struct rtnl_link *link);
