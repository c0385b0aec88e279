#include "hypervisor/network/bridge.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <netlink/errno.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <netlink/route/addr.h>
#include <netlink/route/link.h>
#include <netlink/route/link/bridge.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "hypervisor/network/link_util.h"

static bool is_netdev_type(struct rtnl_link *link, const char *wanted)
{
	const char *type = rtnl_link_get_type(link);

	return type && strcmp(type, wanted) == 0;
}

static bool is_bridge(struct rtnl_link *link)
{
	return is_netdev_type(link, "bridge");
}

/* The kernel's kind of link, also for taps. */
static bool is_tap(struct rtnl_link *link)
{
	return is_netdev_type(link, "tun");
}

static int create_linux_bridge(struct nl_sock *sock, const char *name, struct err *err)
{
	struct rtnl_link *bridge = rtnl_link_bridge_alloc();
	int rc;

	rtnl_link_set_name(bridge, name);
	/* The kernel's default is to block each new port for 15 s: without STP there is nothing to wait for. */
	rc = rtnl_link_add(sock, bridge, NLM_F_CREATE | NLM_F_EXCL);
	rtnl_link_put(bridge);
	return rc < 0 && rc != -NLE_EXIST ? link_set_netlink_error(err, rc, name, "create the bridge") : 0;
}

/* Whether the interface has an address other than its link-local one. */
static bool netdev_has_ip_address(struct nl_sock *sock, struct rtnl_link *link)
{
	struct nl_cache *addresses = NULL;
	bool found = false;

	if (rtnl_addr_alloc_cache(sock, &addresses) < 0)
		return false;
	for (struct nl_object *o = nl_cache_get_first(addresses); o && !found; o = nl_cache_get_next(o)) {
		struct rtnl_addr *address = (struct rtnl_addr *)o;

		found = rtnl_addr_get_ifindex(address) == rtnl_link_get_ifindex(link) &&
			rtnl_addr_get_scope(address) < RT_SCOPE_LINK;
	}
	nl_cache_free(addresses);
	return found;
}

static int add_uplink_to_bridge(struct nl_sock *sock, struct rtnl_link *bridge, const char *uplink, struct err *err)
{
	struct rtnl_link *link = NULL;
	int rc = rtnl_link_get_kernel(sock, 0, uplink, &link);

	if (rc < 0)
		return link_set_netlink_error(err, rc, uplink, "the uplink named in host.yaml");
	if (!rtnl_link_get_master(link) && netdev_has_ip_address(sock, link))
		rc = err_set(err, EADDRINUSE,
			     "network interface '%s', the uplink named in host.yaml, has an address of this host, "
			     "which would become unreachable: create a bridge that has the address and '%s' in it, and "
			     "name that one as 'bridge', without an uplink",
			     uplink, uplink);
	else
		rc = link_add_netdev_to_bridge(sock, link, bridge, err);
	if (!rc)
		rc = link_set_netdev_up(sock, link, 0, err);
	rtnl_link_put(link);
	return rc;
}

int bridge_ensure(const char *name, const char *uplink, struct err *err)
{
	struct rtnl_link *bridge = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_check_ifname(name, err);

	if (!rc)
		rc = link_open_netlink(&sock, err);
	if (rc)
		return rc;
	if (rtnl_link_get_kernel(sock, 0, name, &bridge) < 0) {
		rc = create_linux_bridge(sock, name, err);
		if (!rc) {
			rc = rtnl_link_get_kernel(sock, 0, name, &bridge);
			rc = rc < 0 ? link_set_netlink_error(err, rc, name, "find the bridge that was just created")
				    : link_mark_netdev_managed(sock, bridge, err);
		}
	}
	if (!rc && !is_bridge(bridge))
		rc = err_set(err, EEXIST,
			     "network interface '%s' exists and is not a bridge: name another one in host.yaml", name);
	if (!rc)
		rc = link_set_netdev_up(sock, bridge, 0, err);
	if (!rc && uplink && *uplink)
		rc = add_uplink_to_bridge(sock, bridge, uplink, err);
	if (bridge)
		rtnl_link_put(bridge);
	nl_socket_free(sock);
	return rc;
}

static bool find_bridge(const char *name, bool unmanaged_only)
{
	struct rtnl_link *link = NULL;
	struct nl_sock *sock = NULL;
	bool found;

	if (link_open_netlink(&sock, NULL))
		return false;
	found = rtnl_link_get_kernel(sock, 0, name, &link) == 0 && is_bridge(link) &&
		!(unmanaged_only && link_is_netdev_managed(link));
	if (link)
		rtnl_link_put(link);
	nl_socket_free(sock);
	return found;
}

bool bridge_exists(const char *name)
{
	return find_bridge(name, false);
}

bool bridge_is_unmanaged(const char *name)
{
	return find_bridge(name, true);
}

/* Whether the bridge has a port of this kind: a tap, or another interface. */
static bool bridge_has_port_of_kind(const char *name, bool tap)
{
	struct rtnl_link *bridge = NULL;
	struct nl_cache *links = NULL;
	struct nl_sock *sock = NULL;
	bool found = false;

	if (link_open_netlink(&sock, NULL))
		return false;
	if (rtnl_link_get_kernel(sock, 0, name, &bridge) == 0 && rtnl_link_alloc_cache(sock, AF_UNSPEC, &links) == 0)
		for (struct nl_object *o = nl_cache_get_first(links); o && !found; o = nl_cache_get_next(o))
			found = rtnl_link_get_master((struct rtnl_link *)o) == rtnl_link_get_ifindex(bridge) &&
				is_tap((struct rtnl_link *)o) == tap;
	nl_cache_free(links);
	rtnl_link_put(bridge);
	nl_socket_free(sock);
	return found;
}

static bool bridge_has_host_address(const char *name)
{
	struct rtnl_link *bridge = NULL;
	struct nl_sock *sock = NULL;
	bool found;

	if (link_open_netlink(&sock, NULL))
		return false;
	found = rtnl_link_get_kernel(sock, 0, name, &bridge) == 0 && netdev_has_ip_address(sock, bridge);
	rtnl_link_put(bridge);
	nl_socket_free(sock);
	return found;
}

bool bridge_has_outside_access(const char *name)
{
	return bridge_has_host_address(name) || bridge_has_port_of_kind(name, false);
}

bool bridge_has_taps(const char *name)
{
	return bridge_has_port_of_kind(name, true);
}

static void query_netdev_mtu_and_flags(const char *ifname, uint32_t *ret_mtu, unsigned *ret_flags)
{
	struct rtnl_link *link = NULL;
	struct nl_sock *sock = NULL;

	*ret_mtu = *ret_flags = 0;
	if (link_open_netlink(&sock, NULL))
		return;
	if (rtnl_link_get_kernel(sock, 0, ifname, &link) == 0) {
		*ret_mtu = rtnl_link_get_mtu(link);
		*ret_flags = rtnl_link_get_flags(link);
	}
	rtnl_link_put(link);
	nl_socket_free(sock);
}

uint32_t link_get_netdev_mtu(const char *ifname)
{
	uint32_t mtu;
	unsigned flags;

	query_netdev_mtu_and_flags(ifname, &mtu, &flags);
	return mtu;
}

bool link_is_netdev_up(const char *ifname)
{
	uint32_t mtu;
	unsigned flags;

	query_netdev_mtu_and_flags(ifname, &mtu, &flags);
	return flags & IFF_UP;
}

/* Compares addresses without their prefix lengths. */
static bool is_same_ip_address(const struct nl_addr *a, const struct nl_addr *b)
{
	return nl_addr_get_family(a) == nl_addr_get_family(b) && nl_addr_get_len(a) == nl_addr_get_len(b) &&
	       memcmp(nl_addr_get_binary_addr(a), nl_addr_get_binary_addr(b), nl_addr_get_len(a)) == 0;
}

uint32_t link_get_netdev_mtu_by_ip(const char *ip)
{
	struct nl_cache *addresses = NULL;
	struct rtnl_link *link = NULL;
	struct nl_sock *sock = NULL;
	struct nl_addr *wanted = NULL;
	uint32_t mtu = 0;

	if (link_open_netlink(&sock, NULL))
		return 0;
	if (nl_addr_parse(ip, AF_UNSPEC, &wanted) == 0 && rtnl_addr_alloc_cache(sock, &addresses) == 0)
		for (struct nl_object *o = nl_cache_get_first(addresses); o && !link; o = nl_cache_get_next(o))
			if (is_same_ip_address(rtnl_addr_get_local((struct rtnl_addr *)o), wanted))
				rtnl_link_get_kernel(sock, rtnl_addr_get_ifindex((struct rtnl_addr *)o), NULL, &link);
	if (link)
		mtu = rtnl_link_get_mtu(link);
	rtnl_link_put(link);
	nl_cache_free(addresses);
	nl_addr_put(wanted);
	nl_socket_free(sock);
	return mtu;
}

int tap_open(const char *ifname, unsigned queues, struct err *err)
{
	int rc, fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
	/* The same flags as QEMU's: others would be refused for an existing tap. */
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR | (queues > 1 ? IFF_MULTI_QUEUE : 0)};

	if (fd < 0)
		return err_set(err, errno, "/dev/net/tun: %s; does the kernel have the module 'tun'?", strerror(errno));
	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", ifname);
	if (ioctl(fd, TUNSETIFF, &request) == 0)
		return fd;
	rc = err_set(err, errno, "tap '%s': %s", ifname, strerror(errno));
	close(fd);
	return rc;
}

/* A tap has a carrier while it is open. The kernel would let us open one with several queues all the same. */
static bool tap_is_open(const char *ifname)
{
	struct rtnl_link *tap = NULL;
	struct nl_sock *sock = NULL;
	bool open = link_open_netlink(&sock, NULL) == 0 && rtnl_link_get_kernel(sock, 0, ifname, &tap) == 0 &&
		    is_tap(tap) && rtnl_link_get_carrier(tap);

	rtnl_link_put(tap);
	nl_socket_free(sock);
	return open;
}

/* Creates (or finds) the persistent tap. -EBUSY: a process has it open. */
static int create_persistent_tap(const char *ifname, unsigned queues, struct err *err)
{
	_cleanup_close_ int fd = tap_is_open(ifname) ? -EBUSY : tap_open(ifname, queues, err);

	/* One that was left may be of the other kind. */
	if (fd == -EINVAL && tap_delete(ifname, NULL) == 0)
		fd = tap_open(ifname, queues, err);
	if (fd == -EBUSY)
		return err_set(err, EBUSY, "tap '%s' is in use by another process", ifname);
	if (fd < 0)
		return fd;
	/* Without an owner, any user of the host could open it or one more queue, and read the guest's frames. */
	if (ioctl(fd, TUNSETOWNER, 0UL) < 0)
		return err_set(err, errno, "tap '%s' cannot be given to root: %s", ifname, strerror(errno));
	if (ioctl(fd, TUNSETPERSIST, 1) < 0)
		return err_set(err, errno, "tap '%s' cannot be made persistent: %s", ifname, strerror(errno));
	return 0;
}

/* A bridge without a fixed MAC address takes the lowest one of its ports: with a tap's random one the host would change
 * its address on the network, and drop connections, whenever a domain starts. fe:... is above all others. */
static int tap_set_mac(struct nl_sock *sock, struct rtnl_link *tap, struct err *err)
{
	const uint32_t hash = str_hash(rtnl_link_get_name(tap));
	uint8_t bytes[6] = {LINK_TAP_MAC_BYTE, 0x47,	   hash >> 24 & 0xff, hash >> 16 & 0xff,
			    hash >> 8 & 0xff,  hash & 0xff};
	struct nl_addr *address = nl_addr_build(AF_LLC, bytes, sizeof(bytes));
	struct rtnl_link *change = rtnl_link_alloc();
	int rc;

	rtnl_link_set_addr(change, address);
	rc = link_change_netdev(sock, tap, change, "set its address", err);
	rtnl_link_put(change);
	nl_addr_put(address);
	return rc;
}

static bool bridge_is_empty(struct rtnl_link *bridge)
{
	/* One that forwards has ports, and the list of all interfaces may be long. */
	return rtnl_link_get_operstate(bridge) != IF_OPER_UP && !bridge_has_taps(rtnl_link_get_name(bridge)) &&
	       !bridge_has_port_of_kind(rtnl_link_get_name(bridge), false);
}

/* A bridge in which the host routes for its guests has no other ports, and would take the MAC address of one tap after
 * the other. An address that was set stays. A bridge that has lost its last port has none that could be set. */
static void pin_mac_of_routed_bridge(struct nl_sock *sock, struct rtnl_link *bridge)
{
	struct rtnl_link *change;

	if (!bridge_is_empty(bridge) || !netdev_has_ip_address(sock, bridge))
		return;
	change = rtnl_link_alloc();
	rtnl_link_set_addr(change, rtnl_link_get_addr(bridge));
	(void)link_change_netdev(sock, bridge, change, "keep its MAC address", NULL);
	rtnl_link_put(change);
}

/* Root guard: in a bridge with STP, a guest cannot become the root of the spanning tree. */
static int set_tap_root_guard(struct nl_sock *sock, struct rtnl_link *tap, struct err *err)
{
	struct ifinfomsg header = {.ifi_family = AF_BRIDGE, .ifi_index = rtnl_link_get_ifindex(tap)};
	struct nl_msg *message = nlmsg_alloc_simple(RTM_SETLINK, 0);
	struct nlattr *port;
	int rc;

	nlmsg_append(message, &header, sizeof(header), NLMSG_ALIGNTO);
	port = nla_nest_start(message, IFLA_PROTINFO | NLA_F_NESTED);
	nla_put_u8(message, IFLA_BRPORT_PROTECT, 1);
	nla_nest_end(message, port);
	rc = nl_send_sync(sock, message);
	return rc < 0 ? link_set_netlink_error(err, rc, rtnl_link_get_name(tap), "set its root guard") : 0;
}

static int move_tap_to_bridge(struct nl_sock *sock, struct rtnl_link *tap, struct rtnl_link *bridge, struct err *err)
{
	if (rtnl_link_get_master(tap) == rtnl_link_get_ifindex(bridge))
		return 0;
	pin_mac_of_routed_bridge(sock, bridge);
	/* The kernel takes it out of another bridge. */
	rtnl_link_set_master(tap, 0);
	return link_add_netdev_to_bridge(sock, tap, bridge, err) ?: set_tap_root_guard(sock, tap, err);
}

int tap_attach(const char *ifname, const char *bridge_name, uint32_t mtu, struct err *err)
{
	struct rtnl_link *bridge = NULL, *tap = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_open_netlink(&sock, err), nl;

	if (rc)
		return rc;
	nl = bridge_name ? rtnl_link_get_kernel(sock, 0, bridge_name, &bridge) : 0;
	if (nl < 0)
		rc = err_set(err, link_errno_from_libnl(nl), "no bridge '%s' on this host", bridge_name);
	else if ((nl = rtnl_link_get_kernel(sock, 0, ifname, &tap)) < 0)
		rc = link_set_netlink_error(err, nl, ifname, "find the tap");
	else if (!is_tap(tap))
		rc = err_set(err, EINVAL, "network interface '%s' is not a tap", ifname);
	if (bridge && mtu < rtnl_link_get_mtu(bridge))
		mtu = rtnl_link_get_mtu(bridge);
	/* The bridge derives its address and its MTU from its ports, so the tap gets both before it joins. */
	if (!rc && !link_has_tap_mac(tap))
		rc = tap_set_mac(sock, tap, err);
	if (!rc)
		link_disable_ipv6_autoconf(tap);
	if (!rc)
		rc = link_set_netdev_up(sock, tap, mtu < LINK_TAP_MTU_MAX ? mtu : LINK_TAP_MTU_MAX, err);
	if (!rc && bridge)
		rc = move_tap_to_bridge(sock, tap, bridge, err);
	rtnl_link_put(tap);
	rtnl_link_put(bridge);
	nl_socket_free(sock);
	return rc;
}

int tap_create(const char *ifname, const char *bridge, uint32_t mtu, unsigned queues, struct err *err)
{
	int rc = link_check_ifname(ifname, err);

	if (!rc)
		rc = create_persistent_tap(ifname, queues, err);
	if (rc)
		return rc;
	rc = tap_attach(ifname, bridge, mtu, err);
	if (rc)
		tap_delete(ifname, NULL);
	return rc;
}

/* Returns an error of libnl. A bridge falls back to the default MTU when it loses its last port. */
static int delete_tap_and_keep_bridge_mtu(struct nl_sock *sock, struct rtnl_link *tap)
{
	const int master = rtnl_link_get_master(tap);
	struct rtnl_link *before = NULL, *after = NULL;
	int rc;

	if (master != 0)
		(void)rtnl_link_get_kernel(sock, master, NULL, &before);
	rc = rtnl_link_delete(sock, tap);
	if (before && is_bridge(before) && rtnl_link_get_kernel(sock, master, NULL, &after) == 0 &&
	    rtnl_link_get_mtu(after) != rtnl_link_get_mtu(before) && !bridge_has_taps(rtnl_link_get_name(after)) &&
	    !bridge_has_port_of_kind(rtnl_link_get_name(after), false)) {
		struct rtnl_link *change = rtnl_link_alloc();

		rtnl_link_set_mtu(change, rtnl_link_get_mtu(before));
		(void)link_change_netdev(sock, after, change, "keep its MTU", NULL);
		rtnl_link_put(change);
	}
	rtnl_link_put(before);
	rtnl_link_put(after);
	return rc;
}

int tap_delete(const char *ifname, struct err *err)
{
	struct rtnl_link *tap = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_open_netlink(&sock, err), nl;

	if (rc)
		return rc;
	nl = rtnl_link_get_kernel(sock, 0, ifname, &tap);
	/* The name may be chosen by a user (vifname): the host's own NIC must never be deleted. */
	if (nl == 0 && !is_tap(tap))
		rc = err_set(err, EINVAL, "network interface '%s' is not a tap: it is not deleted", ifname);
	else if (nl == 0)
		nl = delete_tap_and_keep_bridge_mtu(sock, tap);
	if (nl < 0 && nl != -NLE_OBJ_NOTFOUND && nl != -NLE_NODEV)
		rc = link_set_netlink_error(err, nl, ifname, "delete the tap");
	if (tap)
		rtnl_link_put(tap);
	nl_socket_free(sock);
	return rc;
}

int link_list_netdevs_of_kind(const char *type, const char *prefix, char ***ret, size_t *ret_n, struct err *err)
{
	struct nl_cache *links = NULL;
	struct nl_sock *sock = NULL;
	char **names = NULL;
	size_t n = 0;
	int rc = link_open_netlink(&sock, err), nl;

	if (rc)
		return rc;
	nl = rtnl_link_alloc_cache(sock, AF_UNSPEC, &links);
	if (nl < 0) {
		nl_socket_free(sock);
		return err_set(err, link_errno_from_libnl(nl), "cannot list the network interfaces: %s",
			       nl_geterror(nl));
	}
	for (struct nl_object *o = nl_cache_get_first(links); o; o = nl_cache_get_next(o)) {
		const char *name = rtnl_link_get_name((struct rtnl_link *)o);

		if (!name || strncmp(name, prefix, strlen(prefix)) != 0 || !is_netdev_type((struct rtnl_link *)o, type))
			continue;
		names = mem_realloc(names, (n + 1) * sizeof(*names));
		names[n++] = str_dup(name);
	}
	nl_cache_free(links);
	nl_socket_free(sock);
	*ret = names;
	*ret_n = n;
	return 0;
}

int tap_list(const char *prefix, char ***ret, size_t *ret_n, struct err *err)
{
	return link_list_netdevs_of_kind("tun", prefix, ret, ret_n, err);
}

char *tap_name(const char *domain_uuid, unsigned i)
{
	return str_printf("vif%08x.%u", str_hash(domain_uuid), i % 100);
}
