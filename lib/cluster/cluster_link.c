#include "lib/cluster/cluster_link.h"

#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/cluster/derived.h"

#define ONLINE GANTRY__HOST_STATE__HOST_STATE_ONLINE

const char *cluster_link_address(const Gantry__Host *h, unsigned link)
{
	if (link == 0)
		return h->address;
	return link < h->n_links && *h->links[link] ? h->links[link] : NULL;
}

int cluster_link_check_address(const char *host, const char *address, struct err *err)
{
	static const char *const unusable[] = {"0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3",  "::/127",
					       "fe80::/10", "ff00::/8",	   "::ffff:0:0/96"};

	if (strchr(address, '/') || !ip_prefix_is_valid(address))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "host %s: '%.60s' is not an IP address", host,
				      address);
	for (size_t i = 0; i < ARRAY_SIZE(unusable); i++)
		if (ip_prefix_contains(unusable[i], address))
			return err_set_status(err, EINVAL, STATUS(BAD_DATA),
					      "host %s: other hosts cannot reach it at %s, which is in %s", host,
					      address, unusable[i]);
	return 0;
}

int cluster_link_find_address(const Gantry__Host *h, const char *address)
{
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (cluster_link_address(h, link) && ip_prefix_contains(cluster_link_address(h, link), address))
			return (int)link;
	return -1;
}

const Gantry__Host *cluster_link_any_member(const Gantry__ClusterModel *s, const char *except)
{
	for (size_t i = 0; i < s->n_hosts; i++)
		if (derived_is_corosync_member(s->hosts[i]) && (!except || strcmp(s->hosts[i]->name, except) != 0))
			return s->hosts[i];
	return NULL;
}

unsigned cluster_link_count(const Gantry__Host *h)
{
	unsigned n = 0;

	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		n += cluster_link_address(h, link) != NULL;
	return n;
}

const Gantry__LinkFault *cluster_link_fault(const Gantry__Host *h, unsigned link)
{
	for (size_t i = 0; i < h->n_link_faults; i++)
		if (h->link_faults[i]->link == link)
			return h->link_faults[i];
	return NULL;
}

/* Returns the host if it is online and has not reported that it reaches nobody on the link, or NULL. */
static const Gantry__Host *find_reachable_host(const Gantry__ClusterModel *s, uint32_t node_id, unsigned link)
{
	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];
		const Gantry__LinkFault *fault = h->node_id == node_id ? cluster_link_fault(h, link) : NULL;

		if (h->node_id == node_id)
			return h->state == ONLINE && !(fault && fault->isolated) ? h : NULL;
	}
	return NULL;
}

enum link_state cluster_link_state(const Gantry__ClusterModel *s, const Gantry__Host *h, unsigned link, struct buf *why)
{
	const Gantry__LinkFault *fault = cluster_link_fault(h, link);
	size_t missed = 0;

	if (h->state != ONLINE)
		return LINK_STATE_UNKNOWN;
	if (!fault)
		return LINK_STATE_UP;
	if (fault->isolated) {
		if (why)
			buf_printf(why, "reaches no member");
		return LINK_STATE_DOWN;
	}
	if (!fault->n_unreached)
		return LINK_STATE_CONNECTING;
	for (size_t i = 0; i < fault->n_unreached; i++) {
		const Gantry__Host *peer = find_reachable_host(s, fault->unreached[i], link);

		if (peer && why)
			buf_printf(why, "%s%s", missed ? ", " : "does not reach ", peer->name);
		missed += peer != NULL;
	}
	return missed ? LINK_STATE_DOWN : LINK_STATE_UP;
}

const char *cluster_link_state_name(enum link_state state)
{
	static const char *const names[] = {[LINK_STATE_UNKNOWN] = "unknown",
					    [LINK_STATE_CONNECTING] = "connecting",
					    [LINK_STATE_UP] = "up",
					    [LINK_STATE_DOWN] = "down"};

	return names[state];
}
