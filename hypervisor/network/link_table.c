#include "hypervisor/network/link_table.h"

#include <linux/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fnv.h"
#include "hypervisor/network/link_util.h"

#define STACK_DEPTH_MAX 8 /* as in the kernel */

static enum link_kind classify_link(struct rtnl_link *link)
{
	static const struct {
		const char *type;
		enum link_kind kind;
	} kinds[] = {{"bridge", LINK_BRIDGE},	{"bond", LINK_BOND}, {"team", LINK_BOND},  {"vlan", LINK_STACKED},
		     {"macvlan", LINK_STACKED}, {"tun", LINK_LOCAL}, {"dummy", LINK_LOCAL}};
	const char *type = rtnl_link_get_type(link) ?: "";

	/* Container engines name their ports so. Other veth pairs join two bridges. */
	if (strcmp(type, "veth") == 0 && strncmp(rtnl_link_get_name(link), "veth", 4) == 0)
		return LINK_LOCAL;
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (strcmp(type, kinds[i].type) == 0)
			return kinds[i].kind;
	return LINK_OTHER;
}

static struct link describe_link(struct rtnl_link *link)
{
	const unsigned flags = rtnl_link_get_flags(link);
	int32_t namespace;
	struct link l = {
		.kind = classify_link(link),
		.index = rtnl_link_get_ifindex(link),
		.master = rtnl_link_get_master(link),
		.parent = rtnl_link_get_link_netnsid(link, &namespace) < 0 ? rtnl_link_get_link(link) : 0,
		.mtu = rtnl_link_get_mtu(link),
		.up = flags & IFF_UP,
		.carrier = (flags & (IFF_LOWER_UP | IFF_DORMANT)) == IFF_LOWER_UP,
		.managed = link_is_netdev_managed(link),
		.has_tap_mac = link_has_tap_mac(link),
	};

	snprintf(l.name, sizeof(l.name), "%s", rtnl_link_get_name(link));
	return l;
}

static struct link *find_link_by_index(const struct link_table *t, int index)
{
	for (size_t i = 0; index != 0 && i < t->n; i++)
		if (t->links[i].index == index)
			return &t->links[i];
	return NULL;
}

static int compare_link_names(const void *a, const void *b)
{
	return strcmp(((const struct link *)a)->name, ((const struct link *)b)->name);
}

int link_table_read(struct link_table *ret, struct err *err)
{
	struct nl_cache *links = NULL;
	struct nl_sock *sock = NULL;
	int rc = link_open_netlink(&sock, err);

	if (rc < 0)
		return rc;
	rc = rtnl_link_alloc_cache(sock, AF_UNSPEC, &links);
	nl_socket_free(sock);
	if (rc < 0)
		return err_set(err, link_errno_from_libnl(rc), "cannot list the network interfaces: %s",
			       nl_geterror(rc));
	*ret = (struct link_table){.links = mem_alloc(((size_t)nl_cache_nitems(links) + 1) * sizeof(*ret->links))};
	for (struct nl_object *o = nl_cache_get_first(links); o; o = nl_cache_get_next(o))
		ret->links[ret->n++] = describe_link((struct rtnl_link *)o);
	nl_cache_free(links);
	qsort(ret->links, ret->n, sizeof(*ret->links), compare_link_names);
	for (const struct link *l = ret->links; l < ret->links + ret->n; l++) {
		struct link *master = l->kind != LINK_LOCAL ? find_link_by_index(ret, l->master) : NULL;

		if (master && (master->uplink_mtu == 0 || l->mtu < master->uplink_mtu))
			master->uplink_mtu = l->mtu;
	}
	return 0;
}

const struct link *link_table_find(const struct link_table *t, const char *name)
{
	struct link key = {0};

	if (strlen(name) >= sizeof(key.name))
		return NULL;
	strcpy(key.name, name);
	return bsearch(&key, t->links, t->n, sizeof(key), compare_link_names);
}

/* The carrier of an upper interface proves nothing: a bridge has one while any guest runs, and a bond without link
 * monitoring always. */
static enum uplink_state follow_link_to_carrier(const struct link_table *t, const struct link *link, unsigned depth,
						const struct link **ret_cause)
{
	const struct link *parent = link->kind == LINK_STACKED ? find_link_by_index(t, link->parent) : NULL;
	enum uplink_state state = link->kind == LINK_BRIDGE ? UPLINK_NONE : UPLINK_UP;

	if (depth == STACK_DEPTH_MAX)
		return UPLINK_UP;
	if (parent) {
		state = follow_link_to_carrier(t, parent, depth + 1, ret_cause);
	} else if (link->kind == LINK_BRIDGE || link->kind == LINK_BOND) {
		*ret_cause = link;
		state = link->kind == LINK_BOND ? UPLINK_DOWN : UPLINK_NONE;
		for (const struct link *l = t->links; l < t->links + t->n && state != UPLINK_UP; l++) {
			const struct link *cause = NULL;
			enum uplink_state lower;

			if (l->master != link->index || l->kind == LINK_LOCAL)
				continue;
			lower = follow_link_to_carrier(t, l, depth + 1, &cause);
			state = lower > state ? lower : state;
			*ret_cause = lower == UPLINK_DOWN ? cause : *ret_cause;
		}
	}
	if (state != UPLINK_UP || (link->up && (link->carrier || link->kind == LINK_BRIDGE)))
		return state;
	*ret_cause = link;
	return UPLINK_DOWN;
}

enum uplink_state link_table_uplink_state(const struct link_table *t, const struct link *link,
					  const struct link **ret_cause)
{
	return follow_link_to_carrier(t, link, 0, ret_cause);
}

bool link_table_has_working_uplink(const struct link_table *t, const char *bridge)
{
	const struct link *link = link_table_find(t, bridge), *cause;

	return link && link->kind == LINK_BRIDGE && link_table_uplink_state(t, link, &cause) == UPLINK_UP;
}

bool link_table_has_managed_uplink(const struct link_table *t, const struct link *bridge)
{
	for (size_t i = 0; i < t->n; i++)
		if (t->links[i].master == bridge->index && t->links[i].managed)
			return true;
	return false;
}

uint64_t link_table_topology_hash(const struct link_table *t)
{
	uint64_t hash = FNV_BASIS;

	for (const struct link *l = t->links; l < t->links + t->n; l++) {
		const uint32_t facts[] = {str_hash(l->name),
					  (uint32_t)l->index,
					  (uint32_t)l->master,
					  l->mtu,
					  l->up,
					  l->kind == LINK_OTHER && l->carrier};

		if (l->kind != LINK_LOCAL)
			hash = fnv_add_bytes(hash, facts, sizeof(facts));
	}
	return hash;
}

uint32_t link_tap_mtu(const struct link *bridge)
{
	const uint32_t mtu =
		bridge->kind == LINK_BRIDGE && bridge->uplink_mtu > bridge->mtu ? bridge->uplink_mtu : bridge->mtu;

	return mtu < LINK_TAP_MTU_MAX ? mtu : LINK_TAP_MTU_MAX;
}
