#include "clusterd/core/manager/manager_live_update.h"

#include <stdio.h>

#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/domains/model_run.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/migrations/live_update.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"

#define METHOD(x) GANTRY__UPDATE_METHOD__UPDATE_METHOD_##x
#define QUERY(x) GANTRY__PLAN_QUERY__PLAN_QUERY_##x
#define ROUND_TRIP_ATTEMPT 252 /* for manager__propose_migration(); differs from those of other decisions */

/* ---- one domain ---- */

static const char *fallback_obstacle(const void *data, const struct model *m, const Gantry__Domain *d,
				     const Gantry__Host *h, char *buf, size_t size)
{
	const enum update_fallback *fallback = data;
	const Gantry__Host *source = model_host(m, d->host);

	if (*fallback == FALLBACK_ONE_WAY && strverscmp(h->qemu_version, source->qemu_version) < 0)
		return "it has an older QEMU";
	if (*fallback == FALLBACK_ROUND_TRIP && (run_blocker(model_domain_run(d), source, buf, size) ||
						 host_qemu_component_blocker(m, source, d->spec, buf, size)))
		return "it could not migrate back from there";
	return manager__migration_obstacle(m, d, h, 0, buf, size);
}

static void plan_fallback(const struct model *m, struct planner *p, const Gantry__Domain *d,
			  enum update_fallback fallback, Gantry__PlanUpdate *u)
{
	const struct planner_request request = {.with_group = fallback == FALLBACK_ROUND_TRIP,
						.keeps_reserve = true,
						.constraint = fallback_obstacle,
						.constraint_data = &fallback};
	struct buf why = {0};
	const Gantry__Host *to = planner_choose_migration_host(p, d, request, &why);

	if (to) {
		u->method = METHOD(MIGRATION);
		pb_set_string(&u->destination, to->name);
	} else {
		_cleanup_free_ char *both =
			str_printf("%s; it cannot migrate: %s", u->reason,
				   m->state->n_hosts > 1 ? buf_str(&why) : "there is no other host");

		pb_set_string(&u->reason, both);
	}
	buf_free(&why);
}

static Gantry__PlanUpdate *new_update(const struct model *m, const Gantry__Domain *d)
{
	Gantry__PlanUpdate *u = PB_NEW(Gantry__PlanUpdate, gantry__plan_update__init);

	pb_set_string(&u->domain, d->spec->name);
	pb_set_string(&u->host, d->host);
	pb_set_string(&u->running_qemu, model_domain_run(d)->qemu_version);
	pb_set_string(&u->installed_qemu, *d->host ? model_host(m, d->host)->qemu_version : "");
	return u;
}

Gantry__PlanUpdate *manager_plan_live_update(const struct model *m, struct planner *p, const Gantry__Domain *d,
					     enum update_fallback fallback)
{
	Gantry__PlanUpdate *u = new_update(m, d);
	char why[ERR_TEXT_MAX];
	Gantry__Status status = live_update_check(m, d, why);

	u->method = status == STATUS(OK)      ? METHOD(IN_PLACE)
		    : status == STATUS(RETRY) ? METHOD(BUSY)
					      : METHOD(IMPOSSIBLE);
	pb_set_string(&u->reason, why);
	/* The reason already covers what keeps a domain from every host. */
	if (u->method == METHOD(IMPOSSIBLE) && fallback != FALLBACK_NONE && *d->host && !*d->kept && !d->spec->n_held &&
	    !d->spec->nomigrate)
		plan_fallback(m, p, d, fallback, u);
	return u;
}

/* ---- dry runs ---- */

static bool is_known_to_be_current(const Gantry__Domain *d, const Gantry__Host *h)
{
	return model_is_host_ready(h) && !h->probing && model_str_equal(d->run->qemu_version, h->qemu_version) &&
	       !condition_find(d->conditions, d->n_conditions, CONDITION(QEMU_OUTDATED));
}

void manager_predict_live_updates(const struct model *m, struct planner *p, const Gantry__CtlPlanRequest *request,
				  Gantry__CtlPlanned *planned)
{
	const Gantry__Domain *named = request->query == QUERY(LIVE_UPDATE) ? model_domain(m, request->name) : NULL;
	const Gantry__Host *h = model_host(m, named ? named->host : request->name);
	bool roll = request->query == QUERY(LIVE_UPDATE_ROLL);
	enum update_fallback fallback = roll		    ? FALLBACK_ROUND_TRIP
					: request->in_place ? FALLBACK_NONE
							    : FALLBACK_ONE_WAY;

	if (model_is_host_ready(h) && host_qemu_is_being_probed(h))
		pb_set_string(&planned->waits, "the host's agent is probing QEMU");
	if (named) {
		PB_APPEND(planned, updates, manager_plan_live_update(m, p, named, fallback));
		return;
	}
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		Gantry__PlanUpdate *u;

		if (!d->run)
			continue;
		u = roll || request->force || !is_known_to_be_current(d, h)
			    ? manager_plan_live_update(m, p, d, fallback)
			    : new_update(m, d);
		/* Round trips use the same capacity in turn. */
		if (*u->destination && !roll)
			planner_allocate_domain(p, d, model_host(m, u->destination));
		PB_APPEND(planned, updates, u);
	}
}

/* ---- the step UPDATE of a roll ---- */

static bool is_due(const struct model *m, const Gantry__Domain *d)
{
	return live_update_is_due_in_roll(m->state->roll, d);
}

/* Returns this step's update or round trip of the domain if it has failed or was cancelled; otherwise NULL. */
static const Gantry__Task *find_unsuccessful_task(const struct model *m, const Gantry__Domain *d)
{
	for (size_t i = m->state->n_tasks; i-- > 0 && m->state->tasks[i]->id >= m->state->roll->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		if ((task->state == TASK(FAILED) || task->state == TASK(CANCELLED)) &&
		    (task->kind == KIND(LIVE_UPDATE) || task->round_trip) &&
		    model_str_equal(task->domain_uuid, d->spec->uuid))
			return task;
	}
	return NULL;
}

/* The new QEMU may be at fault, all the more if the guest has crashed. So no further host should install it. */
bool manager__has_roll_update_failed(const struct model *m, const Gantry__Host *h, struct buf *ret_why)
{
	for (size_t i = m->state->n_tasks; i-- > 0 && m->state->tasks[i]->id >= m->state->roll->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind != KIND(LIVE_UPDATE) || task->state != TASK(FAILED) ||
		    !model_str_equal(task->source, h->name))
			continue;
		buf_printf(ret_why, "the live update of %s has failed (task %llu)%s%s", task->domain_name,
			   (unsigned long long)task->id, *task->reason ? ": " : "", task->reason);
		return true;
	}
	return false;
}

static void propose_live_update(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "update", d->spec->uuid, m->state->roll->step_index))
		return;
	c = manager__propose(mgr, "%s gets the QEMU that is installed on %s", d->spec->name, d->host);
	c->body_case = GANTRY__COMMAND__BODY_LIVE_UPDATE_START;
	c->live_update_start = PB_NEW(Gantry__CmdLiveUpdateStart, gantry__cmd_live_update_start__init);
	c->live_update_start->in_place = true;
	pb_set_string(&c->live_update_start->domain, d->spec->uuid);
}

/* Queues none, so that a pause of the roll takes effect at once. Returns false while any domain is being updated or is
 * busy otherwise. */
static bool update_in_place(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	unsigned updates = 0;
	bool done = true;

	MODEL_EACH_ON (i, m, h->name)
		updates += live_update_active_task(m, m->state->domains[i]) != NULL;
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		char why[ERR_TEXT_MAX];
		Gantry__Status status;

		if (updates >= LIMIT_LIVE_UPDATES)
			return false;
		if (!is_due(m, d) || find_unsuccessful_task(m, d))
			continue;
		status = live_update_check(m, d, why);
		done = done && status == STATUS(CONSTRAINT);
		if (status == STATUS(OK)) {
			propose_live_update(mgr, m, d);
			updates++;
		}
	}
	return done;
}

/* Returns the number of migrations that it has proposed. */
static unsigned begin_round_trips(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;
	unsigned moves = 0;

	how.round_trip = true;
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		Gantry__PlanUpdate *u;

		if (moves >= model_max_parallel_migrations(m->state))
			break;
		if (!is_due(m, d) || find_unsuccessful_task(m, d) ||
		    planner_is_domain_moving(manager__get_planner(mgr, m), d))
			continue;
		u = manager_plan_live_update(m, manager__get_planner(mgr, m), d, FALLBACK_ROUND_TRIP);
		if (*u->destination)
			moves += manager__propose_group_migration(mgr, m, d, model_host(m, u->destination), &how,
								  ROUND_TRIP_ATTEMPT, u->reason);
		gantry__plan_update__free_unpacked(u, NULL);
	}
	return moves;
}

bool manager__update_host_domains(struct manager *mgr, const struct model *m, const Gantry__Host *h, bool all_back)
{
	return update_in_place(mgr, m, h) && all_back && !begin_round_trips(mgr, m, h);
}
