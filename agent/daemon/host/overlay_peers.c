#include "agent/daemon/host/overlay_peers.h"

#include <string.h>

#include "lib/base/fnv.h"
#include "lib/base/paths.h"
#include "lib/cluster/network_kind.h"
#include "lib/rpc/link_monitor.h"

#define UPDATE_MS 250

static bool has_overlay_network(const Gantry__AgentGoals *goals)
{
	for (size_t i = 0; i < goals->n_networks; i++)
		if (network_is_overlay(goals->networks[i]))
			return true;
	return false;
}

/* A VXLAN interface has one address family. */
static bool is_same_family(const char *a, const char *b)
{
	return !strchr(a, ':') == !strchr(b, ':');
}

const char *overlay_peer_address(const struct agent *a, const Gantry__PeerHost *peer)
{
	uint32_t dead;

	if (!a->overlay.monitor || peer->n_links < 2)
		return peer->address;
	dead = link_monitor_dead_links(a->overlay.monitor, peer->node_id, peer->links, peer->n_links,
				       a->host.goals->n_peers + 1);
	for (size_t i = 0; i < peer->n_links; i++)
		if (*peer->links[i] && !(dead >> i & 1) && is_same_family(peer->links[i], peer->address))
			return peer->links[i];
	return peer->address;
}

uint64_t overlay_peers_hash(const struct agent *a, size_t n)
{
	uint64_t hash = FNV_BASIS;

	for (size_t i = 0; i < n; i++)
		hash = fnv_add_string(hash, overlay_peer_address(a, a->host.goals->peers[i]));
	return hash;
}

bool overlay_peers_update(struct agent *a)
{
	const Gantry__AgentGoals *goals = a->host.goals;
	const uint64_t before = a->overlay.hash;

	if (host_now_ms(&a->host) < a->overlay.due_ms)
		return false;
	a->overlay.due_ms = host_now_ms(&a->host) + UPDATE_MS;
	if (goals->n_links < 2 || !has_overlay_network(goals)) {
		link_monitor_free(a->overlay.monitor);
		a->overlay.monitor = NULL;
	} else if (!a->overlay.monitor) {
		a->overlay.monitor = link_monitor_new(a->host.loop, PORT_MIGRATION);
	}
	a->overlay.hash = a->overlay.monitor ? overlay_peers_hash(a, goals->n_peers) : 0;
	return a->overlay.hash != before;
}
