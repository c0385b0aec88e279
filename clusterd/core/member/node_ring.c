/* Tracks whose corosync is in the ring, and whose has ended while the host still runs. The latter is usually a restart,
 * so the others wait until it returns or its time is over. corosync reports an orderly end, unless another host's token
 * is lost at that moment; so the host's clusterd reports it as well, over the direct connections.
 *
 * The ring can also split although the hosts reach each other: when a third host's link returns during a change of the
 * membership, or when the key is rotated. The parts merge some seconds later. So a member sends heartbeats over the
 * direct connection to each one that it no longer hears through corosync, and is awaited while they arrive. They begin
 * before the ring changes, so a dead host is fenced without delay. They end after 15 s, when the heartbeats
 * to the voters' agents have taken over (node_heartbeats.c). */
#include "clusterd/core/member/node_internal.h"

#include <string.h>

#include "lib/base/deadlines.h"
#include "lib/cluster/host/node_ids.h"

#define SPLIT_HEARTBEAT_MS 250
#define SPLIT_SILENT_MS 1500 /* more than DEADLINE_GOSSIP_MS, less than the 2.2 s after which the ring changes */
#define SPLIT_END_MS (DEADLINE_KILL_MS - DEADLINE_HEARD_MS) /* the last one counts for DEADLINE_HEARD_MS */

static void await_host_return(struct node *n, struct manager_returning host)
{
	size_t i = 0;

	while (i < n->n_returning && n->returning[i].node_id != host.node_id)
		i++;
	if (i == LIMIT_MEMBERS || (i < n->n_returning && n->returning[i].until_ms > host.until_ms))
		return;
	if (i == n->n_returning)
		n->n_returning++;
	n->returning[i] = host;
	n->membership_changed = true;
}

void node__on_peer_corosync_exit(struct node *n, uint32_t node_id)
{
	await_host_return(n,
			  (struct manager_returning){.node_id = node_id, .until_ms = n->now_ms + DEADLINE_RETURN_MS});
}

void node__on_member_heard(struct node *n, uint32_t node_id, uint64_t until_ms)
{
	await_host_return(n, (struct manager_returning){.node_id = node_id, .until_ms = until_ms, .split = true});
}

void node__send_split_heartbeats(struct node *n)
{
	if (n->stopped || n->now_ms - n->split_heartbeat_ms < SPLIT_HEARTBEAT_MS)
		return;
	n->split_heartbeat_ms = n->now_ms;
	for (size_t i = 0; i < n->n_heard; i++) {
		uint64_t silent_ms = n->now_ms - n->heard[i].ms;
		uint32_t peer = n->heard[i].node_id;
		struct clog_event heartbeat = {.type = CLOG_EVENT_GOSSIP};
		uint8_t may_defer;

		if (silent_ms < SPLIT_SILENT_MS || silent_ms >= SPLIT_END_MS)
			continue;
		may_defer = node__tiebreak_may_peer_defer(n, peer);
		heartbeat.u.soft.kind = NODE_GOSSIP_KIND_SPLIT_HEARTBEAT;
		heartbeat.u.soft.data = &may_defer;
		heartbeat.u.soft.len = sizeof(may_defer);
		heartbeat.u.soft.direct = true;
		heartbeat.u.soft.to = peer;
		node__enqueue_clog_event(n, &heartbeat);
	}
}

void node__on_split_heartbeat(struct node *n, uint32_t node_id, bool may_defer)
{
	await_host_return(n, (struct manager_returning){
				     .node_id = node_id, .until_ms = n->now_ms + DEADLINE_HEARD_MS, .split = true});
	node__tiebreak_on_split_heartbeat(n, node_id, may_defer);
}

void node__on_ring_change(struct node *n, const struct node_event *e)
{
	size_t kept = 0;

	n->n_ring = e->u.ring.n < LIMIT_MEMBERS ? e->u.ring.n : LIMIT_MEMBERS;
	memcpy(n->ring, e->u.ring.nodes, n->n_ring * sizeof(*n->ring));
	for (size_t i = 0; i < n->n_returning; i++)
		if (n->now_ms < n->returning[i].until_ms &&
		    !node_ids_contain(n->ring, n->n_ring, n->returning[i].node_id))
			n->returning[kept++] = n->returning[i];
	n->n_returning = kept;
	for (size_t i = 0; i < e->u.ring.n_ended; i++)
		node__on_peer_corosync_exit(n, e->u.ring.ended[i]);
	n->lead.ring_seen = false;
	node__tiebreak_on_ring_change(n);
	node__membership_on_ring_change(n);
	n->membership_changed = true;
}
