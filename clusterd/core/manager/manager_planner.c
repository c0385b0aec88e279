/* The manager's planner: it follows the model, and counts the placements that are proposed but not committed. */
#include "clusterd/core/manager/manager_internal.h"

struct planner *manager__new_planner(const struct manager *mgr, const struct model *m)
{
	struct sched_hosts absent = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++)
		sched_hosts_add_or_remove(&absent, (int)i, !manager__is_host_in_membership(mgr, m->state->hosts[i]));
	return planner_new_with_loads(m, &absent, &mgr->loads, mgr->wall_ms);
}

void manager__update_planner(struct manager *mgr, const struct model *m)
{
	if (mgr->planner && !planner_sync_with_model(mgr->planner, m))
		mgr->planner = planner_free(mgr->planner);
	if (!mgr->planner)
		mgr->planner = manager__new_planner(mgr, m);
	model_clear_dirty_set(m, MODEL_SET_NEW_TO_PLANNER);
}

static void reserve_proposed_start_capacity(struct manager *mgr, const struct model *m);

struct planner *manager__get_planner(struct manager *mgr, const struct model *m)
{
	if (mgr->planner_is_current)
		return mgr->planner;
	manager__update_planner(mgr, m);
	mgr->planner_is_current = true;
	reserve_proposed_start_capacity(mgr, m);
	return mgr->planner;
}

Gantry__CmdMigrateStart *manager__propose_migration(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
						    const Gantry__Host *to, uint64_t state, const char *why)
{
	Gantry__Command *c;

	planner_allocate_domain(manager__get_planner(mgr, m), d, to);
	if (!manager__may_propose(mgr, "move", d->spec->uuid, state))
		return NULL;
	c = manager__propose(mgr, "%s moves from %s to %s: %s", d->spec->name, d->host, to->name, why);
	c->body_case = GANTRY__COMMAND__BODY_MIGRATE_START;
	c->migrate_start = PB_NEW(Gantry__CmdMigrateStart, gantry__cmd_migrate_start__init);
	pb_set_string(&c->migrate_start->domain, d->spec->uuid);
	pb_set_string(&c->migrate_start->destination, to->name);
	return c->migrate_start;
}

const Gantry__Host *manager__proposed_start_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	const struct pending *p = manager__get_pending_decision(mgr, "place", d->spec->uuid);

	return p->state == (d->generation << 8 | d->state) && mgr->now_ms < p->again_ms && !manager__is_ha_disarmed(m)
		       ? model_host_by_node_id(m, p->host)
		       : NULL;
}

void manager__reserve_start_capacity(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				     const Gantry__Host *h)
{
	const Gantry__Task *task = model_domain_task(m, d);

	if (!model_task_starts_domain(task) || !task->stays_stopped)
		planner_allocate_domain(manager__get_planner(mgr, m), d, h);
}

/* Tells the new planner of a step which starts have been proposed but not applied yet. */
static void reserve_proposed_start_capacity(struct manager *mgr, const struct model *m)
{
	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Host *h =
			model_domain_needs_placement(d) ? manager__proposed_start_host(mgr, m, d) : NULL;

		if (h)
			manager__reserve_start_capacity(mgr, m, d, h);
	}
}
