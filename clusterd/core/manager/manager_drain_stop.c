/* Saves or shuts down the domains that a drain cannot migrate, if it may (drain_may_stop()). They stop in the reverse
 * of their start order, also across hosts, and wait for their host. A domain with devices of its host is shut down, and
 * starts on another host if that has free ones. Only the time that a guest was waited for starts again with a new
 * leader. */
#include <stdio.h>

#include "clusterd/core/manager/drain_plan.h"
#include "clusterd/core/manager/manager_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/guest/drain.h"

#define SAVES_AT_ONCE 4				 /* they share a disk */
#define SAVE_BYTES_PER_S_MAX (UINT64_C(2) << 30) /* of writing an image and reading it back */
#define DESTROY_MS 30000			 /* for a QEMU that was destroyed */
#define OTHER_DRAINS_MS 5000			 /* hosts that shut down together begin their drains within this time */
#define STALLED_DRAIN_MS 180000			 /* how long the stop order waits for a drain that does nothing */

bool manager__is_group_busy(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(manager__get_planner(mgr, m), d);

	for (size_t i = 1; group[i] && !model_is_host_going_down(model_host(m, d->host)); i++)
		if (drain_plan_is_domain_busy(m, group[i]))
			return true;
	return false;
}

/* ---- one domain -------------------------------------------------------------------------- */

static void propose_domain_stop(struct manager *mgr, const Gantry__Domain *d, const char *how, const char *why)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "stop", d->spec->uuid, d->generation << 1 | model_str_equal(how, "destroy")))
		return;
	c = manager__propose(mgr, "%s on %s: %s (%s)", d->spec->name, d->host, how, why);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_GOAL;
	c->domain_goal = PB_NEW(Gantry__CmdDomainGoal, gantry__cmd_domain_goal__init);
	c->domain_goal->goal = GOAL(STOPPED);
	c->domain_goal->host_stops = true;
	pb_set_string(&c->domain_goal->domain, d->spec->uuid);
	pb_set_string(&c->domain_goal->how, how);
}

static const char *pool_for_saved_image(const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++)
		if (*d->spec->disks[i]->pool)
			return d->spec->disks[i]->pool;
	return NULL;
}

/* Chooses the pool of the first volume. A domain without volumes can only run on this host, so its image can be there,
 * too. */
static void choose_saved_image_location(const struct model *m, const Gantry__Domain *d, Gantry__CmdDomainSave *save)
{
	const char *pool = pool_for_saved_image(d);
	char text[2 * LIMIT_NAME_CHARS + 64];

	snprintf(text, sizeof(text), pool ? "%s/%s" : "%s:" PATH_STATE "/saved-%s", pool ? pool : d->host,
		 d->spec->name);
	if (model_saved_image_by_name(m, text))
		snprintf(text + strlen(text), sizeof(text) - strlen(text), "-%llu",
			 (unsigned long long)m->state->next_task_id);
	pb_set_string(pool ? &save->name : &save->path, strchr(text, pool ? '/' : ':') + 1);
}

static void propose_domain_save(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "save", d->spec->uuid, d->generation))
		return;
	c = manager__propose(mgr, "%s is saved, as %s is being drained", d->spec->name, d->host);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_SAVE;
	c->domain_save = PB_NEW(Gantry__CmdDomainSave, gantry__cmd_domain_save__init);
	c->domain_save->host_stops = true;
	pb_set_string(&c->domain_save->domain, d->spec->uuid);
	choose_saved_image_location(m, d, c->domain_save);
}

/* Returns false if the image would not fit into its pool, or could not be written in the time that the user allows. The
 * guest would be paused in vain. Without such a time a save goes on for as long as it makes progress. */
static bool can_save_finish(const struct planner_loads *loads, const Gantry__Host *h, const Gantry__Domain *d)
{
	const Gantry__HostSoft *soft = planner_host_load(loads, h);
	const char *pool = pool_for_saved_image(d);
	uint64_t measured = 0;

	for (size_t i = 0; soft && i < soft->n_domains; i++)
		if (model_str_equal(soft->domains[i]->uuid, d->spec->uuid))
			measured = soft->domains[i]->resident_bytes;
	for (size_t i = 0; soft && pool && i < soft->n_pools; i++)
		if (model_str_equal(soft->pools[i]->name, pool) && soft->pools[i]->capacity_bytes &&
		    soft->pools[i]->free_bytes < measured)
			return false;
	return !h->drain->save_s || (measured ?: d->spec->memory_bytes) / SAVE_BYTES_PER_S_MAX <= h->drain->save_s;
}

/* Returns false if its policy forbids it, it cannot finish, or it has failed before. */
static bool may_save_domain(const struct model *m, const struct planner_loads *loads, const Gantry__Host *h,
			    const Gantry__Domain *d)
{
	if (h->drain->no_save ||
	    derived_domain_drain_action(m->state, d->spec) == GANTRY__HOST_STOP__HOST_STOP_SHUTDOWN ||
	    d->spec->n_held || d->spec->n_shares || m->state->n_images >= LIMIT_IMAGES ||
	    model__find_restoring_disk(m, d->spec) || !can_save_finish(loads, h, d))
		return false;
	for (size_t i = m->state->n_tasks; i-- > 0 && m->state->tasks[i]->id >= h->drain->first_task_id;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(SAVE) && task->state != TASK(RUNNING) &&
		    model_str_equal(task->domain_uuid, d->spec->uuid))
			return false;
	}
	return true;
}

/* Returns the host on which a domain with devices can start after its shutdown, and reserves the capacity; or NULL. */
static const Gantry__Host *reserve_restart_host(const struct model *m, struct planner *planner, const Gantry__Host *h,
						const Gantry__Domain *d, struct buf *ret_why)
{
	const Gantry__Host *to = NULL;

	if (!d->spec->n_held || !drain_plan_migrates_domain(m, h->drain, d))
		return NULL;
	if (manager__is_ha_disarmed(m))
		buf_printf(ret_why, "HA is disarmed ('clusterctl ha arm')");
	else
		to = planner_choose_host(planner, d, &(struct planner_request){.keeps_reserve = true}, ret_why);
	if (to)
		planner_allocate_domain(planner, d, to);
	return to;
}

/* Returns true if the domain is shut down to start elsewhere. */
static bool restart_domain_elsewhere(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				     const Gantry__Domain *d)
{
	char reason[LIMIT_NAME_CHARS + 80];
	struct buf why = {0};
	bool can = d->spec->n_held && reserve_restart_host(m, manager__get_planner(mgr, m), h, d, &why);

	buf_free(&why);
	snprintf(reason, sizeof(reason), "%s is being drained, and a domain with devices cannot migrate", h->name);
	if (can && model_str_empty(d->evicted))
		manager__evict_domain(mgr, d, reason, NULL, true);
	return can;
}

bool manager__is_drain_evicting(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Host *h = d->spec->n_held && !model_str_empty(d->evicted) ? model_host(m, d->host) : NULL;

	return h && h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING && drain_may_stop(h->drain);
}

/* Destroys a domain that takes too long to shut down. */
static void escalate_overdue_save_or_stop(struct manager *mgr, const struct model *m, const Gantry__Host *h,
					  const Gantry__Domain *d)
{
	const uint64_t shutdown_ms = drain_shutdown_ms(h->drain->shutdown_s, d->spec->memory_bytes);
	const Gantry__Task *task = model_domain_task(m, d);

	if (d->state != DOM(STOPPING) && task && task->kind == KIND(SAVE) && h->drain->save_s &&
	    manager__domain_waited_ms(mgr, d, "drain-save") >= h->drain->save_s * 1000ull)
		propose_domain_stop(mgr, d, "shutdown", "saving it takes too long");
	if (manager__is_drain_evicting(m, d) && model_str_equal(d->stop_how, "shutdown") &&
	    manager__domain_waited_ms(mgr, d, "drain-stop") >= shutdown_ms)
		manager__evict_domain(mgr, d, d->evicted, NULL, false);
	/* A user's shutdown may take its time, unless the host cannot wait. */
	if (d->state != DOM(STOPPING) || !(d->ended_by_host || (h->drain->going_down && model_str_empty(d->evicted))))
		return;
	if (model_str_equal(d->stop_how, "shutdown") && manager__domain_waited_ms(mgr, d, "drain-stop") >= shutdown_ms)
		propose_domain_stop(mgr, d, "destroy", "it does not shut down in time");
	else if (model_str_equal(d->stop_how, "destroy") &&
		 manager__domain_waited_ms(mgr, d, "drain-end") >= DESTROY_MS &&
		 manager__may_propose(mgr, "stuck", d->spec->uuid, d->generation))
		manager__log_event(mgr, ERROR, "domain", d->spec->name, "drain-stuck",
				   "its QEMU process does not exit, which blocks the drain: see 'journalctl -u "
				   "gantry-agent' on its host");
}

/* ---- the order --------------------------------------------------------------------------- */

static bool is_stopping_domains(const struct manager *mgr, const Gantry__Host *h)
{
	return h->mode == MODE(DRAINING) && drain_may_stop(h->drain) && manager__is_host_ready(mgr, h);
}

/* Returns whether a drain is migrating, saving or shutting down a domain of the host. Each of these has an end. */
static bool is_drain_at_work(const struct model *m, const Gantry__Host *h)
{
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_task(m, d);

		if (d->state == DOM(STOPPING) ? d->ended_by_host && model_str_equal(d->stop_how, "shutdown")
					      : task && (task->kind == KIND(SAVE) || task->kind == KIND(MIGRATE)))
			return true;
	}
	return false;
}

/* Returns whether the host's domains of this order wait for those of a higher one on other hosts. */
static bool waits_for_other_hosts(struct manager *mgr, const struct model *m, const Gantry__Host *h, uint32_t order)
{
	const uint64_t waited_ms =
		mgr->now_ms - manager__state_entered_at_ms(mgr, "drain-others", h->name, h->drain->first_task_id);
	bool stops_first = false, at_work = false;

	if (order == DRAIN_UNORDERED)
		return false;
	MODEL_EACH (i, m, MODEL_SET_ORDER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!*d->host || d->policy->order <= order)
			continue;
		if (waited_ms < OTHER_DRAINS_MS)
			return true;
		stops_first |= is_stopping_domains(mgr, model_host(m, d->host));
	}
	for (size_t i = 0; stops_first && !at_work && i < mgr->n_watched; i++)
		at_work = is_stopping_domains(mgr, mgr->watched[i]) && is_drain_at_work(m, mgr->watched[i]);
	return stops_first &&
	       (mgr->now_ms - manager__state_entered_at_ms(mgr, "drain-order", h->name, at_work) < STALLED_DRAIN_MS ||
		at_work);
}

void manager__stop_drained_domains(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	uint32_t order = 0, saving = 0;

	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_task(m, d);

		if (drain_stop_order(d->policy) > order)
			order = drain_stop_order(d->policy);
		saving += task && task->kind == KIND(SAVE);
	}
	const bool waits = waits_for_other_hosts(mgr, m, h, order);

	/* Those that are shutting down already have the first claim to the devices of other hosts. */
	MODEL_EACH_ON (i, m, h->name)
		if (!model_str_empty(m->state->domains[i]->evicted))
			restart_domain_elsewhere(mgr, m, h, m->state->domains[i]);
	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];

		if (drain_stop_order(d->policy) != order)
			continue;
		if (!manager__can_request_migration(m, d)) {
			escalate_overdue_save_or_stop(mgr, m, h, d);
		} else if (waits || manager__is_group_busy(mgr, m, d) || restart_domain_elsewhere(mgr, m, h, d)) {
			continue;
		} else if (!may_save_domain(m, &mgr->loads, h, d)) {
			propose_domain_stop(mgr, d, "shutdown", "its host is being drained");
		} else if (saving < SAVES_AT_ONCE) {
			propose_domain_save(mgr, m, d);
			saving++;
		}
	}
}

/* ---- predictions ---------------------------------------------------------------------- */

void manager__add_plan_step(Gantry__CtlPlanned *planned, const char *action, const Gantry__Domain *d, const char *to,
			    size_t after, const char *why)
{
	Gantry__PlanStep *step = PB_NEW(Gantry__PlanStep, gantry__plan_step__init);

	pb_set_string(&step->action, action);
	pb_set_string(&step->domain, d->spec->name);
	pb_set_string(&step->from, d->host);
	pb_set_string(&step->to, to);
	pb_set_string(&step->reason, why);
	step->after = (uint32_t)after;
	PB_APPEND(planned, steps, step);
}

bool manager__has_plan_step(const Gantry__CtlPlanned *planned, const Gantry__Domain *d)
{
	for (size_t i = 0; i < planned->n_steps; i++)
		if (model_str_equal(planned->steps[i]->domain, d->spec->name))
			return true;
	return false;
}

static void predict_domain_stop_on_drain(const struct model *m, struct planner *planner,
					 const struct planner_loads *loads, const Gantry__Host *h,
					 const Gantry__Domain *d, size_t after, Gantry__CtlPlanned *planned)
{
	struct buf elsewhere = {0};
	const Gantry__Host *to = reserve_restart_host(m, planner, h, d, &elsewhere);
	char why[ERR_TEXT_MAX];

	snprintf(why, sizeof(why), "%s",
		 h->drain->no_move ? "it stays with its host" : "its setting on_host_stop requires it");
	for (size_t i = 0; i < planned->n_blocked; i++)
		if (model_str_equal(planned->blocked[i]->domain, d->spec->name))
			snprintf(why, sizeof(why), "it cannot migrate: %s", planned->blocked[i]->why);
	if (elsewhere.len)
		snprintf(why, sizeof(why), "it has a device of its host (%s) and cannot migrate%s%s",
			 d->spec->held[0]->item, to ? "" : ", nor start elsewhere: ", to ? "" : buf_str(&elsewhere));
	manager__add_plan_step(planned,
			       to				 ? "restart"
			       : may_save_domain(m, loads, h, d) ? "save"
								 : "shutdown",
			       d, to ? to->name : "", after, why);
	buf_free(&elsewhere);
}

void manager__predict_drain_stops(const struct model *m, struct planner *planner, const struct planner_loads *loads,
				  const Gantry__Host *h, Gantry__CtlPlanned *planned)
{
	uint32_t next = DRAIN_UNORDERED;

	for (uint32_t order = next; next; order = next) {
		size_t after = planned->n_steps;

		next = 0;
		MODEL_EACH_ON (i, m, h->name) {
			const Gantry__Domain *d = m->state->domains[i];

			if (manager__has_plan_step(planned, d))
				continue;
			if (drain_stop_order(d->policy) == order)
				predict_domain_stop_on_drain(m, planner, loads, h, d, after, planned);
			else if (drain_stop_order(d->policy) < order && drain_stop_order(d->policy) > next)
				next = drain_stop_order(d->policy);
		}
	}
}
