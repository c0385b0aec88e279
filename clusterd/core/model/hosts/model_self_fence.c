/* Which hosts fence themselves, and what their agents need for it (docs/internals/self-fence.md). */
#include <stdlib.h>

#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/cluster/pool_kind.h"

/* An agent reads few files in a pool, and those of the voters must be among them. */
constexpr size_t GUARDED_WORKERS_MAX = 16;

size_t model_count_watchdog_levels(const Gantry__Host *h)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_fence; i++)
		n += model_str_equal(h->fence[i]->agent, MODEL_WATCHDOG_DEVICE);
	return n;
}

/* A confirmation by timeout needs a majority of the voters without the host. */
static bool is_watchdog_used(const struct model *m, const Gantry__Host *h)
{
	if (model_is_ha_disarmed(m))
		return false;
	if (model_feature_level(m) < LEVEL_1_1)
		return true;
	return model_count_watchdog_levels(h) && (m->state->n_voters > 2 || !model_is_voter(m->state, h->node_id));
}

bool model_stops_on_quorum_loss(const struct model *m, const Gantry__Domain *d, bool heartbeats_accepted)
{
	const Gantry__Host *h = *d->host ? model_host(m, d->host) : nullptr;

	if (!h || !d->ha || model_is_ha_disarmed(m))
		return false;
	return d->policy->isolation == GANTRY__ISOLATION__ISOLATION_STOP ||
	       (!heartbeats_accepted && !model_str_empty(h->watchdog) && is_watchdog_used(m, h));
}

/* The lock manager of a pool stands still until a host that has left corosync's ring is fenced. */
bool model_host_may_stay_away(const struct model *m, const Gantry__Host *h)
{
	for (size_t i = 0; h->runs_dlm && i < m->state->n_pools; i++)
		if (pool_kind_needs_corosync(m->state->pools[i]))
			return false;
	return true;
}

void model__await_self_fence_goal(struct model_apply *a, Gantry__Host *h)
{
	if (model_feature_level(a->m) < LEVEL_1_1 || !model_count_watchdog_levels(h))
		return;
	h->unguarded = true;
	model__ensure_ha_state(a)->armed_index = a->index;
	model__mark_host_dirty(a);
}

static bool is_host_given_up(const struct model *m, const Gantry__Host *h)
{
	return h->state == HOST(DEAD) ||
	       ((h->state == HOST(LOST) || h->state == HOST(FENCING)) && !model_host_may_stay_away(m, h));
}

/* Pools with a mark come first: one without may be read-only, as an export of ISO images is. */
static void add_heartbeat_pools(const Gantry__ClusterModel *s, bool marked, Gantry__SelfFenceGoal *goal)
{
	for (size_t i = 0; i < s->n_pools && goal->n_pools < LIMIT_HEARTBEAT_POOLS; i++)
		if (pool_kind_has_shared_files(s->pools[i]) && model_str_empty(s->pools[i]->mark) != marked)
			PB_APPEND(goal, pools, s->pools[i]);
}

/* Any worker with a watchdog may be guarded: it may have missed that HA was disarmed, or its fence level removed. */
static void add_hosts_for_voter(const struct model *m, Gantry__SelfFenceGoal *goal)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (is_host_given_up(m, h))
			PB_APPEND(goal, given_up, h->name);
		else if (h->worker && goal->n_guarded_workers < GUARDED_WORKERS_MAX && !model_str_empty(h->watchdog))
			PB_APPEND(goal, guarded_workers, h->name);
	}
}

Gantry__SelfFenceGoal *model__borrow_self_fence_goal(const struct model *m, const char *host)
{
	const Gantry__Host *own = model_host(m, host);
	Gantry__SelfFenceGoal *goal;

	/* An older leader would not ask the voters before it counts a timeout. */
	if (!own || model_feature_level(m) < LEVEL_1_1)
		return nullptr;
	goal = PB_NEW(Gantry__SelfFenceGoal, gantry__self_fence_goal__init);
	goal->watchdog_unused = !is_watchdog_used(m, own);
	goal->watchdog_recorded = !model_str_empty(own->watchdog);
	goal->cluster_uuid = m->state->cluster_uuid;
	add_heartbeat_pools(m->state, true, goal);
	add_heartbeat_pools(m->state, false, goal);
	for (size_t i = 0; i < m->state->n_voters; i++) {
		const Gantry__Host *h = model_host_by_node_id(m, m->state->voters[i]);
		Gantry__PeerHost *voter = PB_NEW(Gantry__PeerHost, gantry__peer_host__init);

		/* One that the model lacks still counts for the half. */
		voter->node_id = m->state->voters[i];
		PB_APPEND(goal, voters, voter);
		if (!h)
			continue;
		voter->name = h->name;
		voter->address = h->address;
		voter->links = h->links;
		voter->n_links = h->n_links;
	}
	if (model_is_voter(m->state, own->node_id))
		add_hosts_for_voter(m, goal);
	return goal;
}

void model__free_self_fence_goal(Gantry__SelfFenceGoal *goal)
{
	if (!goal)
		return;
	for (size_t i = 0; i < goal->n_voters; i++)
		free(goal->voters[i]);
	free(goal->voters);
	free(goal->given_up);
	free(goal->guarded_workers);
	free(goal->pools);
	free(goal);
}
