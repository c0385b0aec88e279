#include "hypervisor/network/overlay.h"

#include <errno.h>
#include <net/if.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include <netlink/errno.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/route/link/vlan.h>
#include <netlink/route/link/vxlan.h>
#include <netlink/route/neighbour.h>

#include "hypervisor/network/link_util.h"

#define VXLAN_PORT 4789
#define VXLAN_TTL 8

/* Takes `link`, which describes the interface to create. *ret: the interface; owner: caller. */
static int find_or_create_netdev(struct nl_sock *sock, struct rtnl_link *link, const char *name, struct rtnl_link **ret,
				 struct err *err)
{
	int rc = rtnl_link_get_kernel(sock, 0, name, ret);

	if (rc < 0) {
		rtnl_link_set_name(link, name);
		rc = rtnl_link_add(sock, link, NLM_F_CREATE | NLM_F_EXCL);
		if (rc == 0)
			rc = rtnl_link_get_kernel(sock, 0, name, ret);
		if (rc == 0 && link_mark_netdev_managed(sock, *ret, err) < 0)
			rc = -NLE_FAILURE;
	}
	rtnl_link_put(link);
	return rc < 0 ? link_set_netlink_error(err, rc, name, "create it") : 0;
}

int vlan_link_ensure(const char *name, const char *parent, uint32_t vlan, struct err *err)
{
	struct rtnl_link *link = NULL, *on = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_check_ifname(name, err);

	if (rc == 0)
		rc = link_open_netlink(&sock, err);
	if (rc < 0)
		return rc;
	rc = rtnl_link_get_kernel(sock, 0, parent, &on);
	if (rc < 0) {
		rc = link_set_netlink_error(err, rc, parent, "find it, for its VLAN");
	} else {
		struct rtnl_link *wanted = rtnl_link_vlan_alloc();

		rtnl_link_set_link(wanted, rtnl_link_get_ifindex(on));
		rtnl_link_vlan_set_id(wanted, (uint16_t)vlan);
		rc = find_or_create_netdev(sock, wanted, name, &link, err);
	}
	if (rc == 0 && (!rtnl_link_is_vlan(link) || rtnl_link_vlan_get_id(link) != (int)vlan ||
			rtnl_link_get_link(link) != rtnl_link_get_ifindex(on)))
		rc = err_set(err, EEXIST, "network interface '%s' exists, and is not VLAN %u of '%s'", name, vlan,
			     parent);
	if (rc == 0)
		rc = link_set_netdev_up(sock, link, 0, err);
	rtnl_link_put(link);
	rtnl_link_put(on);
	nl_socket_free(sock);
	return rc;
}

/* A VXLAN interface uses IPv6 if it has a local address of that family, even the unspecified one. */
static void set_vxlan_family_to_ipv6(struct rtnl_link *link)
{
	static const uint8_t unspecified[16];
	struct nl_addr *local = nl_addr_build(AF_INET6, unspecified, sizeof(unspecified));

	rtnl_link_vxlan_set_local(link, local);
	nl_addr_put(local);
}

/* Entries for broadcasts and unknown destinations. */
static int set_vxlan_flood_fdb_entry(struct nl_sock *sock, struct rtnl_link *link, const char *peer, struct err *err)
{
	static const uint8_t any[6];
	struct rtnl_neigh *entry = rtnl_neigh_alloc();
	struct nl_addr *mac = nl_addr_build(AF_LLC, any, sizeof(any)), *to = NULL;
	int rc = nl_addr_parse(peer, AF_UNSPEC, &to);

	if (rc == 0) {
		/* In this order: libnl accepts no IP address for an entry that belongs to a bridge already. */
		rtnl_neigh_set_dst(entry, to);
		rtnl_neigh_set_family(entry, AF_BRIDGE);
		rtnl_neigh_set_ifindex(entry, rtnl_link_get_ifindex(link));
		rtnl_neigh_set_lladdr(entry, mac);
		rtnl_neigh_set_flags(entry, NTF_SELF);
		rtnl_neigh_set_state(entry, NUD_PERMANENT);
		rc = rtnl_neigh_add(sock, entry, NLM_F_CREATE | NLM_F_APPEND);
	}
	nl_addr_put(to);
	nl_addr_put(mac);
	rtnl_neigh_put(entry);
	if (rc == -NLE_AF_NOSUPPORT)
		return err_set(err, EAFNOSUPPORT, "network interface '%s': %s is of another address family",
			       rtnl_link_get_name(link), peer);
	return rc < 0 && rc != -NLE_EXIST ? link_set_netlink_error(err, rc, rtnl_link_get_name(link), peer) : 0;
}

int vxlan_link_ensure(const char *name, uint32_t number, const char *const *peers, size_t n, size_t known,
		      struct err *err)
{
	struct rtnl_link *link = NULL, *wanted = rtnl_link_vxlan_alloc();
	struct nl_sock *sock = NULL;
	int rc = link_open_netlink(&sock, err);

	if (rc < 0) {
		rtnl_link_put(wanted);
		return rc;
	}
	if (!if_nametoindex(name))
		known = 0;
	if (n && strchr(peers[0], ':'))
		set_vxlan_family_to_ipv6(wanted);
	rtnl_link_vxlan_set_id(wanted, number);
	rtnl_link_vxlan_set_port(wanted, VXLAN_PORT);
	rtnl_link_vxlan_set_ttl(wanted, VXLAN_TTL);
	rtnl_link_vxlan_enable_learning(wanted);
	rc = find_or_create_netdev(sock, wanted, name, &link, err);
	if (rc == 0)
		rc = link_set_netdev_up(sock, link, 0, err);
	for (size_t i = known; i < n && rc == 0; i++)
		rc = set_vxlan_flood_fdb_entry(sock, link, peers[i], err);
	rtnl_link_put(link);
	nl_socket_free(sock);
	return rc;
}

static int set_bridge_mac(struct nl_sock *sock, struct rtnl_link *bridge, const char *mac, struct err *err)
{
	struct rtnl_link *change = rtnl_link_alloc();
	struct nl_addr *address = NULL;
	int rc = nl_addr_parse(mac, AF_LLC, &address);

	if (rc == 0 && nl_addr_cmp(address, rtnl_link_get_addr(bridge)) != 0) {
		rtnl_link_set_addr(change, address);
		rc = link_change_netdev(sock, bridge, change, "set its MAC address", err);
	}
	nl_addr_put(address);
	rtnl_link_put(change);
	return rc;
}

/* Removes all IPv4 addresses but `wanted`. Returns whether that one exists. */
static bool remove_other_bridge_ips(struct nl_sock *sock, int index, struct nl_addr *wanted)
{
	struct nl_cache *addresses = NULL;
	bool there = false;

	if (rtnl_addr_alloc_cache(sock, &addresses) < 0)
		return false;
	for (struct nl_object *o = nl_cache_get_first(addresses); o; o = nl_cache_get_next(o)) {
		struct rtnl_addr *one = (struct rtnl_addr *)o;

		if (rtnl_addr_get_ifindex(one) != index || rtnl_addr_get_family(one) != AF_INET)
			continue;
		if (wanted && nl_addr_cmp(rtnl_addr_get_local(one), wanted) == 0)
			there = true;
		else
			rtnl_addr_delete(sock, one, 0);
	}
	nl_cache_free(addresses);
	return there;
}

int bridge_set_ip_address(const char *name, const char *address, const char *mac, struct err *err)
{
	struct rtnl_link *bridge = NULL;
	struct nl_addr *local = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_open_netlink(&sock, err);

	if (rc < 0)
		return rc;
	rc = rtnl_link_get_kernel(sock, 0, name, &bridge);
	if (rc < 0)
		rc = link_set_netlink_error(err, rc, name, "find it, for its address");
	else if (address && nl_addr_parse(address, AF_INET, &local) < 0)
		rc = err_set(err, EINVAL, "'%s' is not a valid address for '%s'", address, name);
	if (rc == 0)
		rc = set_bridge_mac(sock, bridge, mac, err);
	if (rc == 0 && !remove_other_bridge_ips(sock, rtnl_link_get_ifindex(bridge), local) && address) {
		struct rtnl_addr *wanted = rtnl_addr_alloc();

		rtnl_addr_set_ifindex(wanted, rtnl_link_get_ifindex(bridge));
		rtnl_addr_set_local(wanted, local);
		rc = rtnl_addr_add(sock, wanted, 0);
		rtnl_addr_put(wanted);
		rc = rc < 0 ? link_set_netlink_error(err, rc, name, "give it its address") : 0;
	}
	nl_addr_put(local);
	rtnl_link_put(bridge);
	nl_socket_free(sock);
	return rc;
}

int link_delete_managed_netdev(const char *name, struct err *err)
{
	struct rtnl_link *link = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_open_netlink(&sock, err), nl;

	if (rc < 0)
		return rc;
	nl = rtnl_link_get_kernel(sock, 0, name, &link);
	if (nl == 0 && link_is_netdev_managed(link))
		nl = rtnl_link_delete(sock, link);
	if (nl < 0 && nl != -NLE_OBJ_NOTFOUND && nl != -NLE_NODEV)
		rc = link_set_netlink_error(err, nl, name, "delete it");
	rtnl_link_put(link);
	nl_socket_free(sock);
	return rc;
}
