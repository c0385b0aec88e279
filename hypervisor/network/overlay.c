#include "hypervisor/network/overlay.h"

#include <errno.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <netlink/errno.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/route/link/vlan.h>
#include <netlink/route/link/vxlan.h>
#include <netlink/route/neighbour.h>

#include "hypervisor/network/link_util.h"
#include "lib/base/buf.h"
#include "lib/cluster/firewall.h"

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
	/* The kernel lets a VLAN follow its parent only to a smaller MTU. */
	if (rc == 0)
		rc = link_set_netdev_up(sock, link, link_is_netdev_managed(link) ? rtnl_link_get_mtu(on) : 0, err);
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

struct stale_entries {
	int ifindex;
	struct nl_addr **peers;
	size_t n_peers;
	struct nl_msg **deletions;
	size_t n;
};

static bool is_peer_address(const struct stale_entries *stale, struct nl_addr *address)
{
	for (size_t i = 0; i < stale->n_peers; i++)
		if (nl_addr_cmp(stale->peers[i], address) == 0)
			return true;
	return false;
}

/* libnl's cache would keep only one of the entries that have the same MAC address, so the dump is read directly. */
static int collect_stale_fdb_entry(struct nl_msg *message, void *data)
{
	struct stale_entries *stale = data;
	struct nlmsghdr *header = nlmsg_hdr(message);
	const struct ndmsg *entry = nlmsg_data(header);
	struct nlattr *dst = nlmsg_find_attr(header, sizeof(*entry), NDA_DST);
	struct nl_addr *to = dst ? nl_addr_alloc_attr(dst, nla_len(dst) == 4 ? AF_INET : AF_INET6) : NULL;

	if (to && entry->ndm_ifindex == stale->ifindex && !is_peer_address(stale, to)) {
		struct nl_msg *deletion = nlmsg_alloc_simple(RTM_DELNEIGH, 0);
		struct ndmsg which = {.ndm_family = AF_BRIDGE, .ndm_ifindex = stale->ifindex, .ndm_flags = NTF_SELF};
		struct nlattr *mac = nlmsg_find_attr(header, sizeof(*entry), NDA_LLADDR);

		nlmsg_append(deletion, &which, sizeof(which), NLMSG_ALIGNTO);
		if (mac)
			nla_put(deletion, NDA_LLADDR, nla_len(mac), nla_data(mac));
		nla_put(deletion, NDA_DST, nla_len(dst), nla_data(dst));
		stale->deletions = mem_realloc(stale->deletions, (stale->n + 1) * sizeof(*stale->deletions));
		stale->deletions[stale->n++] = deletion;
	}
	nl_addr_put(to);
	return NL_OK;
}

/* Deletes the entries that lead to other addresses than those of the peers. A learnt one would send a guest's frames
 * to a dead link for minutes. */
static int delete_stale_fdb_entries(struct nl_sock *sock, struct rtnl_link *link, const char *const *peers, size_t n,
				    struct err *err)
{
	struct stale_entries stale = {.ifindex = rtnl_link_get_ifindex(link),
				      .peers = mem_alloc((n + 1) * sizeof(*stale.peers))};
	struct ifinfomsg request = {.ifi_family = AF_BRIDGE, .ifi_index = stale.ifindex};
	int rc = nl_send_simple(sock, RTM_GETNEIGH, NLM_F_DUMP, &request, sizeof(request));

	for (size_t i = 0; i < n; i++)
		stale.n_peers += nl_addr_parse(peers[i], AF_UNSPEC, &stale.peers[stale.n_peers]) == 0;
	nl_socket_modify_cb(sock, NL_CB_VALID, NL_CB_CUSTOM, collect_stale_fdb_entry, &stale);
	if (rc >= 0)
		rc = nl_recvmsgs_default(sock);
	nl_socket_modify_cb(sock, NL_CB_VALID, NL_CB_DEFAULT, NULL, NULL);
	/* This frees the message. A learnt entry may have gone meanwhile. */
	for (size_t i = 0; i < stale.n; i++)
		(void)nl_send_sync(sock, stale.deletions[i]);
	free(stale.deletions);
	while (stale.n_peers)
		nl_addr_put(stale.peers[--stale.n_peers]);
	free(stale.peers);
	return rc < 0 ? link_set_netlink_error(err, rc, rtnl_link_get_name(link), "list its peers") : 0;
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
	rtnl_link_vxlan_set_port(wanted, FIREWALL_VXLAN_PORT);
	rtnl_link_vxlan_set_ttl(wanted, VXLAN_TTL);
	rtnl_link_vxlan_enable_learning(wanted);
	rc = find_or_create_netdev(sock, wanted, name, &link, err);
	if (rc == 0)
		rc = link_set_netdev_up(sock, link, 0, err);
	for (size_t i = known; i < n && rc == 0; i++)
		rc = set_vxlan_flood_fdb_entry(sock, link, peers[i], err);
	if (rc == 0 && !known)
		rc = delete_stale_fdb_entries(sock, link, peers, n, err);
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
