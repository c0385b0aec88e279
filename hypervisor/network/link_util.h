/* Changes of network interfaces by rtnetlink, shared by the files of this folder. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <netlink/netlink.h>
#include <netlink/route/link.h>

#include "lib/base/err.h"

int link_socket(struct nl_sock **ret, struct err *err);
int link_errno(int nl_rc);
/* Sets the error "network interface 'name': what: ...", with the remedy if there is one, and returns it. */
int link_failed(struct err *err, int nl_rc, const char *name, const char *what);
int link_name_check(const char *name, struct err *err);
int link_change(struct nl_sock *sock, struct rtnl_link *link, struct rtnl_link *change, const char *what,
		struct err *err);
/* Marks an interface as created by this program (`ip -details link`: "alias"), so that no interface of the
 * administrator is removed because it has the same name. */
int link_sign(struct nl_sock *sock, struct rtnl_link *link, struct err *err);
bool link_is_signed(struct rtnl_link *link);
/* mtu 0: unchanged. */
int link_up(struct nl_sock *sock, struct rtnl_link *link, uint32_t mtu, struct err *err);
/* -EBUSY: it is in another bridge. */
int link_join(struct nl_sock *sock, struct rtnl_link *link, struct rtnl_link *bridge, struct err *err);
