/* Tracks whose corosync is in the ring, and whose has ended while the host still runs. The latter is usually a restart,
 * so the others wait until it returns or its time is over. corosync reports an orderly end, unless another host's token
 * is lost at that moment; so the host's clusterd reports it as well, over the direct connections. */
#include "clusterd/core/member/node_internal.h"

#include <string.h>

#include "lib/base/deadlines.h"
#include "lib/cluster/host/node_ids.h"

void node__on_peer_corosync_exit(struct node *n, uint32_t node_id)
{
	size_t i = 0;

	while (i < n->n_returning && n->returning[i].node_id != node_id)
		i++;
	if (i == LIMIT_MEMBERS)
		return;
	if (i == n->n_returning)
		n->n_returning++;
	n->returning[i] = (struct manager_returning){.node_id = node_id, .until_ms = n->now_ms + DEADLINE_RETURN_MS};
	n->membership_changed = true;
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
