/* The manager's planner: it follows the model, and counts the placements and migrations that are proposed but not
 * committed. */
#include <stdio.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "lib/base/cleanup.h"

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

void manager__propose_migration(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				const Gantry__Host *to, const Gantry__CmdMigrateStart *how, uint8_t attempt,
				const char *why)
{
	Gantry__Command *c;

	planner_allocate_domain(manager__get_planner(mgr, m), d, to);
	if (!manager__may_propose(mgr, "move", d->spec->uuid, d->generation << 8 | attempt))
		return;
	c = manager__propose(mgr, "%s moves from %s to %s: %s", d->spec->name, d->host, to->name, why);
	c->body_case = GANTRY__COMMAND__BODY_MIGRATE_START;
	c->migrate_start = pb_clone(how);
	pb_set_string(&c->migrate_start->domain, d->spec->uuid);
	pb_set_string(&c->migrate_start->destination, to->name);
}

unsigned manager__propose_group_migration(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					  const Gantry__Host *to, const Gantry__CmdMigrateStart *how, uint8_t attempt,
					  const char *why)
{
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(manager__get_planner(mgr, m), d);
	unsigned n = 0;

	while (group[n])
		manager__propose_migration(mgr, m, group[n++], to, how, attempt, why);
	return n;
}

/* A domain whose disks are still being restored moves when they are complete, unless the host must go down in any case.
 */
static bool waits_for_disk_restore(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Host *h = model_host(m, d->host);

	return model__find_restoring_disk(m, d->spec) &&
	       !(h && (model_is_host_going_down(h) || (h->drain && h->drain->no_move)));
}

bool manager__domain_uses_local_files(const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (model_str_empty(spec->disks[i]->pool) && *spec->disks[i]->path == '/')
			return true;
	return false;
}

bool manager__can_request_migration(const struct model *m, const Gantry__Domain *d)
{
	return (d->state == DOM(RUNNING) || d->state == DOM(PAUSED)) && !model_domain_blocking_task(m, d) &&
	       !waits_for_disk_restore(m, d);
}

const char *manager__migration_obstacle(const struct model *m, const Gantry__Domain *d, const Gantry__Host *to,
					enum obstacle_flags flags, char *buf, size_t size)
{
	struct migration_findings findings; /* not zeroed: it is large, and each host is asked about */

	findings.n = 0;
	findings.failed_only = true;
	findings.once_idle = flags & OBSTACLE_ONCE_IDLE;
	migration_check_cluster_state(
		m, d, to->name, &(Gantry__MigrationOptions){.to_cordoned = !!(flags & OBSTACLE_FORCED)}, &findings);
	if (!findings.n)
		return NULL;
	snprintf(buf, size, "%s", findings.v[0].text);
	return buf;
}

unsigned manager__count_host_migrations(const struct model *m, const char *host)
{
	unsigned n = 0;
	bool tenant_waits = false;

	MODEL_EACH (i, m, MODEL_SET_MIGRATIONS) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->state != TASK(RUNNING) || task->kind != KIND(MIGRATE) ||
		    (!model_str_equal(task->source, host) && !model_str_equal(task->destination, host)))
			continue;
		if (model__migration_is_queued(task) && access_charged_project_of_migration(m, task))
			tenant_waits = true;
		else
			n++;
	}
	/* The leader's migrations overtake those that wait for a project's share. These only keep the host from being
	 * idle. */
	return n ?: tenant_waits;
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
