/* The start of an epoch: a new leader, and the voters that the others continue without. */
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"

/* Handles voters that the EpochStart omits: they are confirmed dead (clog_sync.c). Everything that they used is
 * released in the same step, whoever leads next. */
static void mark_omitted_voters_dead(struct model_apply *a, const Gantry__CmdEpochStart *c)
{
	for (size_t i = 0; i < a->s->n_hosts; i++) {
		Gantry__Host *h = a->s->hosts[i];
		bool stays = false;

		for (size_t k = 0; k < c->n_voters; k++)
			stays = stays || c->voters[k] == h->node_id;
		if (!stays && model_is_voter(a->s, h->node_id) && h->state != HOST(DEAD))
			model__host_died(a, h, REASON(HOST_LEFT_OUT),
					 "confirmed off before half of the voters continued alone");
	}
}

/* Synced members are alive, even if their state does not show their return yet. */
static void record_log_synced_hosts(struct model_apply *a, const Gantry__CmdEpochStart *c)
{
	for (size_t i = 0; i < a->s->n_hosts; i++) {
		Gantry__Host *h = a->s->hosts[i];

		h->in_step = false;
		for (size_t k = 0; k < c->n_synced; k++)
			if (c->synced[k] == h->node_id)
				h->in_step = true;
	}
}

int model__epoch_start(struct model_apply *a, const Gantry__CmdEpochStart *c)
{
	const Gantry__Host *h = model_host_by_node_id(a->m, c->leader);
	bool changed = a->s->leader != c->leader;

	record_log_synced_hosts(a, c);
	a->s->leader = c->leader;
	if (changed && h)
		model__log_event(a, INFO, "host", h->name, "leader-changed", "%s is the cluster's leader now", h->name);
	if (!c->n_voters)
		return 0;
	if (c->recovery_ms) {
		model__apply_quorum_recovery(a, c);
		return 0;
	}
	if (h)
		model__log_event(a, WARNING, "host", h->name, "quorum-alone",
				 "%zu of %zu voters continue alone: the others are confirmed dead", c->n_voters,
				 a->s->n_voters);
	mark_omitted_voters_dead(a, c);
	return 0;
}
