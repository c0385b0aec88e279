#include "hypervisor/network/link_util.h"

#include <errno.h>
#include <linux/if.h>
#include <stdio.h>
#include <string.h>

#include <netlink/errno.h>

#include "hypervisor/network/net_text.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define MANAGED_IFALIAS "gantry"

/* Sends one request to the kernel, with a socket for this call. */
int link_open_netlink(struct nl_sock **ret, struct err *err)
{
	struct nl_sock *sock = nl_socket_alloc();
	int rc = sock ? nl_connect(sock, NETLINK_ROUTE) : -NLE_NOMEM;

	if (rc < 0) {
		nl_socket_free(sock);
		return err_set(err, EIO, "rtnetlink: %s", nl_geterror(rc));
	}
	*ret = sock;
	return 0;
}

int link_errno_from_libnl(int nl_rc)
{
	switch (-nl_rc) {
	case NLE_PERM:
		return EPERM;
	case NLE_EXIST:
		return EEXIST;
	case NLE_NODEV:
	case NLE_OBJ_NOTFOUND:
		return ENODEV;
	case NLE_BUSY:
		return EBUSY;
	case NLE_OPNOTSUPP:
		return ENOTSUP;
	default:
		return EIO;
	}
}

int link_set_netlink_error(struct err *err, int nl_rc, const char *name, const char *what)
{
	const char *remedy = nl_rc == -NLE_PERM	       ? "; this needs root (CAP_NET_ADMIN)"
			     : nl_rc == -NLE_OPNOTSUPP ? "; does the kernel have the module 'bridge'?"
						       : "";

	return err_set(err, link_errno_from_libnl(nl_rc), "network interface '%s': %s: %s%s", name, what,
		       nl_geterror(nl_rc), remedy);
}

int link_check_ifname(const char *name, struct err *err)
{
	/* The name is also used in the command lines of other programs. */
	if (!net_text_is_ifname(name))
		return err_set(err, EINVAL,
			       "'%s' is not a valid name of a network interface here (1 to %d letters, digits and . _ "
			       "- : @ +, not beginning with '-')",
			       name, IFNAMSIZ - 1);
	return 0;
}

/* Changes `link` to the values that are set in `change`. */
int link_change_netdev(struct nl_sock *sock, struct rtnl_link *link, struct rtnl_link *change, const char *what,
		       struct err *err)
{
	int rc = rtnl_link_change(sock, link, change, 0);

	return rc < 0 ? link_set_netlink_error(err, rc, rtnl_link_get_name(link), what) : 0;
}

static void set_ipv6_option(struct rtnl_link *link, const char *option, const char *value)
{
	_cleanup_free_ char *path = str_printf("/proc/sys/net/ipv6/conf/%s/%s", rtnl_link_get_name(link), option);
	FILE *file = fopen(path, "we");

	if (!file) /* the kernel has no IPv6 */
		return;
	fputs(value, file);
	fclose(file);
}

void link_disable_ipv6_autoconf(struct rtnl_link *link)
{
	set_ipv6_option(link, "accept_ra", "0");
	set_ipv6_option(link, "addr_gen_mode", "1"); /* none */
}

int link_mark_netdev_managed(struct nl_sock *sock, struct rtnl_link *link, struct err *err)
{
	struct rtnl_link *change = rtnl_link_alloc();
	int rc;

	link_disable_ipv6_autoconf(link);
	rtnl_link_set_ifalias(change, MANAGED_IFALIAS);
	rc = link_change_netdev(sock, link, change, "mark it as Gantry's", err);
	rtnl_link_put(change);
	return rc;
}

bool link_is_netdev_managed(struct rtnl_link *link)
{
	const char *alias = rtnl_link_get_ifalias(link);

	return alias && strcmp(alias, MANAGED_IFALIAS) == 0;
}

bool link_has_tap_mac(struct rtnl_link *link)
{
	const struct nl_addr *mac = rtnl_link_get_addr(link);

	return mac && nl_addr_get_len(mac) != 0 && *(uint8_t *)nl_addr_get_binary_addr(mac) == LINK_TAP_MAC_BYTE;
}

int link_set_netdev_up(struct nl_sock *sock, struct rtnl_link *link, uint32_t mtu, struct err *err)
{
	struct rtnl_link *change;
	int rc;

	if (rtnl_link_get_flags(link) & IFF_UP && (mtu == 0 || mtu == rtnl_link_get_mtu(link)))
		return 0;
	change = rtnl_link_alloc();
	if (mtu)
		rtnl_link_set_mtu(change, mtu);
	rtnl_link_set_flags(change, IFF_UP);
	rc = link_change_netdev(sock, link, change, "set up", err);
	rtnl_link_put(change);
	return rc;
}

int link_add_netdev_to_bridge(struct nl_sock *sock, struct rtnl_link *link, struct rtnl_link *bridge, struct err *err)
{
	int rc;

	if (rtnl_link_get_master(link) == rtnl_link_get_ifindex(bridge))
		return 0;
	if (rtnl_link_get_master(link))
		return err_set(err, EBUSY, "network interface '%s' is already part of another bridge",
			       rtnl_link_get_name(link));
	rc = rtnl_link_enslave(sock, bridge, link);
	return rc < 0 ? link_set_netlink_error(err, rc, rtnl_link_get_name(link), "add it to the bridge") : 0;
}
