#include "agent/daemon/domain/network/host_beacons.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/network/l2_probe.h"
#include "lib/base/fnv.h"
#include "lib/pb/pb.h"

#define EVERY_MS 2000
#define MISSED_MAX 4	 /* counted in this agent's own rounds, so that its own stall is no silence */
#define RECEIVED_MAX 512 /* frames in one round; migrations send such frames, too */

struct beacon {
	uint64_t cluster, host; /* hashes of the UUID and of the name */
};
static_assert(sizeof(struct beacon) == L2_PROBE_TOKEN_BYTES, "a beacon has its place in a frame");

struct watched_bridge {
	struct watched_bridge *next;
	char name[NETWORK_IFNAME_BYTES];
	int index; /* of its interface, to which the socket is bound */
	int socket;
	bool connected; /* it has a working uplink */
	unsigned missed;
	char **networks; /* the names by which a NIC asks for it */
	size_t n_networks;
};

struct host_beacons {
	struct watched_bridge *bridges;
	uint64_t due_ms;
};

static void watch_bridge(struct host_beacons *all, const struct link_table *links, const char *bridge,
			 const char *network)
{
	const struct link *link = link_table_find(links, bridge);
	struct watched_bridge *b = all->bridges;
	const bool connected = link_table_has_working_uplink(links, bridge);

	while (link && b && b->index != link->index)
		b = b->next;
	/* A bridge that has lost its uplink keeps its socket: closing one takes milliseconds, and a switch that reboots
	 * takes the uplink of hundreds. */
	if (!link || (!b && !connected))
		return;
	if (!b) {
		const int socket = l2_probe_open(bridge, NULL);

		if (socket < 0)
			return;
		b = mem_alloc(sizeof(*b));
		*b = (struct watched_bridge){.next = all->bridges, .index = link->index, .socket = socket};
		all->bridges = b;
	}
	b->connected = connected;
	b->missed = connected ? b->missed : 0;
	snprintf(b->name, sizeof(b->name), "%s", bridge);
	pb_string_append(&b->networks, &b->n_networks, network);
}

static void watch_bridges_of_goals(struct host *h, const struct link_table *links)
{
	const Gantry__AgentGoals *goals = h->goals;
	char bridge[NETWORK_IFNAME_BYTES];

	for (size_t i = 0; i < goals->n_networks; i++) {
		const Gantry__Network *n = goals->networks[i];

		if (network_is_overlay(n) || network_is_ovs(n) || network_is_sriov(n))
			continue;
		network_bridge_name(n, bridge);
		watch_bridge(h->beacons, links, bridge, n->name);
	}
	for (size_t i = 0; i < goals->n_bridges; i++) {
		const char *name = goals->bridges[i];
		bool hidden = false; /* by a network of that name */

		for (size_t k = 0; k < goals->n_networks; k++)
			hidden |= strcmp(goals->networks[k]->name, name) == 0;
		if (!hidden)
			watch_bridge(h->beacons, links, *name ? name : h->conf.bridge, name);
	}
}

void host_beacons_follow_links(struct host *h, const struct link_table *links)
{
	h->beacons = h->beacons ?: mem_alloc(sizeof(*h->beacons));
	for (struct watched_bridge *b = h->beacons->bridges; b; b = b->next)
		pb_set_string_array(&b->networks, &b->n_networks, NULL, 0);
	if (h->goals->beacons && h->goals->n_peers > 0)
		watch_bridges_of_goals(h, links);
	for (struct watched_bridge **at = &h->beacons->bridges, *b; (b = *at);) {
		if (b->n_networks > 0) {
			at = &b->next;
			continue;
		}
		*at = b->next;
		close(b->socket);
		free(b->networks);
		free(b);
	}
}

static bool receive_beacons(int socket, const struct beacon *own)
{
	struct beacon one;
	bool heard = false;
	uint32_t bytes;

	for (int i = 0; i < RECEIVED_MAX && l2_probe_receive(socket, (uint8_t *)&one, &bytes); i++)
		heard |= one.cluster == own->cluster && one.host != own->host;
	return heard;
}

void host_beacons_exchange(struct host *h)
{
	struct beacon own;

	if (!h->beacons || host_now_ms(h) < h->beacons->due_ms)
		return;
	h->beacons->due_ms = host_now_ms(h) + EVERY_MS;
	own = (struct beacon){fnv_add_string(FNV_BASIS, h->goals->cluster_uuid),
			      fnv_add_string(FNV_BASIS, h->conf.name)};
	for (struct watched_bridge *b = h->beacons->bridges; b; b = b->next) {
		if (!b->connected)
			continue;
		if (!h->goals->worker)
			(void)l2_probe_send(b->socket, 0, (const uint8_t *)&own, 0, NULL);
		b->missed = receive_beacons(b->socket, &own) ? 0 : b->missed + (b->missed < MISSED_MAX);
	}
}

bool host_beacons_is_bridge_silent(const struct host *h, const char *bridge)
{
	for (const struct watched_bridge *b = h->beacons ? h->beacons->bridges : NULL; b; b = b->next)
		if (strcmp(b->name, bridge) == 0)
			return b->missed == MISSED_MAX;
	return false;
}

void host_beacons_report(const struct host *h, Gantry__Host *report)
{
	for (const struct watched_bridge *b = h->beacons ? h->beacons->bridges : NULL; b; b = b->next)
		for (size_t i = 0; b->missed == MISSED_MAX && i < b->n_networks; i++)
			pb_string_append(&report->silent_networks, &report->n_silent_networks, b->networks[i]);
}
