/* Drains hosts (HostMode DRAINING) by migrating their domains (drain_plan.h). Those that cannot migrate keep running,
 * unless the drain may stop them (manager_drain_stop.c). The drain's tasks in the model show what was tried, so the
 * next leader continues.
 *
 * Domains that a rule keeps together move as a group. When a host is active again, the domains that left it for a drain
 * (Domain.home) return. */
#include <stdio.h>

#include "lib/cluster/guest/drain.h"
#include "lib/cluster/settings.h"
#include "clusterd/core/manager/drain_plan.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/hosts/host_qemu.h"
#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/model/migrations/migration_check.h"
#include "lib/base/cleanup.h"

#define WAITING 2		/* queued moves besides those in progress */
#define DEGRADED_HOME_MS 300000 /* how long domains wait for a host that is degraded at its return */
#define STARTING_HOST_MS 120000 /* how long domains wait for the agent of their only destination */

/* ---- moves ------------------------------------------------------------------------ */

static void propose_drain_migration(struct manager *mgr, const struct model *m, const struct drain_move *move,
				    unsigned at_once)
{
	const Gantry__HostDrain *drain = model_host(m, move->domain->host)->drain;
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;
	Gantry__MigrationOptions options;

	how.drain = true;
	how.at_once = at_once;
	if (drain->migration) {
		options = *drain->migration;
		how.options = &options;
		/* The network may have lost its trust since the drain began, and the model would refuse each attempt.
		 */
		if (!SETTING(m->state, MIGRATION_TRUSTED))
			options.plane = GANTRY__DATA_PLANE__DATA_PLANE_SECURE;
	}
	manager__propose_migration(mgr, m, move->domain, move->to, &how,
				   (uint8_t)drain_plan_count_failures(m, move->domain, NULL), move->why);
}

/* Reports the reason once and whenever it changes. */
static void report_unmovable_domain(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				    const Gantry__Domain *d, const char *why)
{
	char text[ERR_TEXT_MAX];

	if (!manager__may_repeat_decision(mgr, "note stays", d->spec->uuid, h->drain->first_task_id, NOTE_AGAIN_MS))
		return;
	snprintf(text, sizeof(text), "%s cannot migrate away from %s, which is being drained: %s", d->spec->name,
		 h->name, why);
	manager__log_event(mgr, WARNING, "domain", d->spec->name, "drain-stays", text);
}

/* Two more than can run are queued: the next one starts immediately, and none is planned long before it starts. */
static bool has_free_migration_slot(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	return manager__count_host_migrations(m, h->name) < manager__migration_concurrency(mgr, m, h->name) + WAITING;
}

/* Starts the host's next moves; returns true if any is in progress or due. The moves of a packing are all queued at
 * once, which reserves their capacity. */
static bool migrate_domains_off_host(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				     const struct drain_plan *plan)
{
	unsigned moves = manager__count_host_migrations(m, h->name),
		 at_once = manager__migration_concurrency(mgr, m, h->name);
	bool group_goes = false;

	for (size_t i = 0; i < plan->n_moves; i++) {
		const struct drain_move *move = &plan->moves[i];
		const Gantry__Domain *d = move->domain;

		if (!model_str_equal(d->host, h->name))
			continue;
		if (!move->follows)
			group_goes = (plan->packed || moves < at_once + WAITING) &&
				     (manager__can_request_migration(m, d) || model_is_host_going_down(h)) &&
				     !manager__is_group_busy(mgr, m, d);
		if (!group_goes || !manager__can_request_migration(m, d) ||
		    planner_is_domain_moving(manager__get_planner(mgr, m), d))
			continue;
		if (move->to)
			propose_drain_migration(mgr, m, move, at_once);
		else
			report_unmovable_domain(mgr, m, h, d, move->why);
		moves += move->to != NULL;
	}
	return moves;
}

/* Returns the hosts whose drains share their destinations with that of h. In a huge cluster one plan
 * for all would cost too much, and capacity is less scarce. */
static struct sched_hosts list_drains_planned_together(const struct model *m, const Gantry__Host *h)
{
	struct sched_hosts hosts = {0};

	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *other = m->state->hosts[i];

		sched_hosts_add_or_remove(&hosts, (int)i,
					  other == h || (other->mode == MODE(DRAINING) && model_is_host_ready(other) &&
							 !manager__is_huge_cluster(m)));
	}
	return hosts;
}

/* The planner stays as it was. */
static struct drain_plan plan_drain(struct planner *planner, const struct model *m, const Gantry__Host *h)
{
	const struct sched_hosts hosts = list_drains_planned_together(m, h);
	const size_t allocations = planner_count_allocations(planner);
	const struct drain_plan plan = drain_plan_make(planner, m, &hosts, DRAIN_PLAN_EXACT);

	planner_undo_allocations(planner, allocations);
	return plan;
}

/* ---- one host ------------------------------------------------------------------------- */

static bool may_drain_wait_for_hosts(const Gantry__Host *h)
{
	return !model_is_host_going_down(h) && !h->drain->no_move;
}

/* Returns whether the agent of a host that could take the domain is starting, and has not taken too long. */
static bool is_destination_starting(struct manager *mgr, const struct model *m, const Gantry__HostDrain *drain,
				    const Gantry__Domain *d)
{
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *to = m->state->hosts[i];

		if (to->state == HOST(ONLINE) && !model_is_host_cordoned(to) &&
		    (!to->agent_connected || host_qemu_is_being_probed(to)) &&
		    (!*drain->destination || model_str_equal(drain->destination, to->name)) &&
		    manager__would_fit_once_ready(mgr, m, d, to))
			return manager__domain_waited_ms(mgr, d, "drain-destination") < STARTING_HOST_MS;
	}
	return false;
}

/* Returns whether a domain that has no destination will have one soon. Wakes a host for it if necessary. */
static bool await_destination(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	bool waits = false, waking = false;

	MODEL_EACH_ON (i, m, h->name) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!manager__can_request_migration(m, d) || !drain_plan_migrates_domain(m, h->drain, d) ||
		    d->spec->nomigrate || d->spec->n_held)
			continue;
		if (is_destination_starting(mgr, m, h->drain, d))
			waits = true;
		else if (!waking && !*h->drain->destination)
			waking = manager__wake_any_host_for_domain(mgr, m, d);
	}
	return waits || waking;
}

/* Returns a missing host. Its domains may need the capacity, or it may return and take domains, so no guest is ended
 * before that is known, unless the drained host must go down in any case. */
static const Gantry__Host *find_offline_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	for (size_t i = 0; i < m->state->n_hosts && may_drain_wait_for_hosts(h); i++) {
		const Gantry__Host *other = m->state->hosts[i];

		if (manager__is_down_for_maintenance(m, other))
			continue;
		if (other->state == HOST(LOST) || other->state == HOST(FENCING) ||
		    (other->state == HOST(ONLINE) && !manager__is_host_in_membership(mgr, other)))
			return other;
	}
	return NULL;
}

static void report_drain_waiting(struct manager *mgr, const Gantry__Host *h, const Gantry__Host *for_whom)
{
	char text[ERR_TEXT_MAX];

	if (!manager__may_repeat_decision(mgr, "note drain", h->name,
					  h->drain->first_task_id ^ for_whom->incarnation << 32, NOTE_AGAIN_MS))
		return;
	snprintf(text, sizeof(text),
		 "the drain of %s stops no domain until %s is back or fenced; if that host is off, run 'clusterctl "
		 "fence confirm %s'",
		 h->name, for_whom->name, for_whom->name);
	manager__log_event(mgr, WARNING, "host", h->name, "drain-waits", text);
}

static void propose_host_maintenance(struct manager *mgr, const Gantry__Host *h)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "mode", h->name, h->drain->first_task_id))
		return;
	c = manager__propose(mgr, "%s is empty", h->name);
	c->body_case = GANTRY__COMMAND__BODY_HOST_MODE;
	c->host_mode = PB_NEW(Gantry__CmdHostMode, gantry__cmd_host_mode__init);
	c->host_mode->mode = GANTRY__HOST_MODE__HOST_MODE_MAINTENANCE;
	pb_set_string(&c->host_mode->host, h->name);
}

/* Returns whether an empty host that is shutting down has to stay, because others that are shutting down still have
 * guests, and would lose the quorum. */
static bool is_needed_by_other_drains(const struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	size_t staying = 0;
	bool unfinished = false;

	if (!h->drain->going_down || !model_is_voter(m->state, h->node_id) || !manager__is_host_in_membership(mgr, h))
		return false;
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *other = m->state->hosts[i];
		const bool goes = other->drain && other->drain->going_down,
			   empty = goes && !model_host_has_domains(m, other);

		unfinished |= goes && !empty && drain_may_stop(other->drain) && manager__is_host_ready(mgr, other);
		staying += !empty && other->mode != MODE(MAINTENANCE) && model_is_voter(m->state, other->node_id) &&
			   manager__is_host_in_membership(mgr, other);
	}
	return unfinished && 2 * staying <= m->state->n_voters;
}

static void drain_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	const Gantry__Host *other;

	/* If the host died, its domains started elsewhere, so it is empty, too. */
	if (model_is_host_drained(m, h)) {
		if (!is_needed_by_other_drains(mgr, m, h))
			propose_host_maintenance(mgr, h);
		return;
	}
	if (!manager__is_host_ready(mgr, h) || !has_free_migration_slot(mgr, m, h))
		return;
	struct drain_plan plan = plan_drain(manager__get_planner(mgr, m), m, h);
	const bool migrates = migrate_domains_off_host(mgr, m, h, &plan);

	drain_plan_clear(&plan);
	if (migrates)
		return;
	other = drain_may_stop(h->drain) ? find_offline_host(mgr, m, h) : NULL;
	if (other)
		report_drain_waiting(mgr, h, other);
	else if ((!may_drain_wait_for_hosts(h) || !await_destination(mgr, m, h)) && drain_may_stop(h->drain))
		manager__stop_drained_domains(mgr, m, h);
}

/* Returns why more domains may be able to leave the host soon, or NULL. */
static const char *drain_wait_reason(const struct model *m, const Gantry__Host *h)
{
	MODEL_EACH_ON (i, m, h->name)
		if (!manager__can_request_migration(m, m->state->domains[i]))
			return "tasks of its domains are in progress";
	if (manager__count_host_migrations(m, h->name))
		return "tasks of its domains are in progress";
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (m->state->hosts[i]->waking ||
		    (model_is_host_ready(m->state->hosts[i]) && host_qemu_is_being_probed(m->state->hosts[i])))
			return "another host is starting";
	return NULL;
}

bool manager__only_unmovable_vms_left(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				      struct buf *ret_who)
{
	bool moves = false;

	if (drain_wait_reason(m, h) || !manager__is_host_ready(mgr, h))
		return false;
	struct drain_plan plan = plan_drain(manager__get_planner(mgr, m), m, h);

	for (size_t i = 0; i < plan.n_moves && !moves; i++) {
		const struct drain_move *move = &plan.moves[i];

		if (!model_str_equal(move->domain->host, h->name))
			continue;
		moves = move->to;
		buf_printf(ret_who, "%s%s cannot leave %s: %s", ret_who->len ? "; " : "", move->domain->spec->name,
			   h->name, move->why);
	}
	drain_plan_clear(&plan);
	return !moves && ret_who->len;
}

/* ---- predictions ---------------------------------------------------------------------- */

static void add_predicted_move(const struct model *m, const struct drain_move *move, Gantry__CtlPlanned *planned)
{
	const unsigned at_once = model_max_parallel_migrations(m->state);
	Gantry__PlanBlock *block;

	if (move->to) {
		manager__add_plan_step(planned, "migrate", move->domain, move->to->name,
				       move->begun || planned->n_steps < at_once ? 0 : planned->n_steps - at_once + 1,
				       move->why);
		return;
	}
	block = PB_NEW(Gantry__PlanBlock, gantry__plan_block__init);
	pb_set_string(&block->domain, move->domain->spec->name);
	pb_set_string(&block->why, move->why);
	PB_APPEND(planned, blocked, block);
}

void manager_drain_predict(const struct model *m, struct planner *planner, const struct planner_loads *loads,
			   const Gantry__Host *h, Gantry__CtlPlanned *planned)
{
	const struct sched_hosts hosts = list_drains_planned_together(m, h);
	struct drain_plan plan = drain_plan_make(planner, m, &hosts, DRAIN_PLAN_EXACT);

	for (size_t i = 0; i < plan.n_moves; i++)
		if (model_str_equal(plan.moves[i].domain->host, h->name))
			add_predicted_move(m, &plan.moves[i], planned);
	drain_plan_clear(&plan);
	if (drain_may_stop(h->drain))
		manager__predict_drain_stops(m, planner, loads, h, planned);
	else if (h->drain)
		pb_set_string(&planned->waits, drain_wait_reason(m, h));
}

static void predict_return(const struct model *m, struct planner *planner, const Gantry__Domain *d,
			   const Gantry__Host *home, Gantry__CtlPlanned *planned)
{
	_cleanup_free_ const Gantry__Domain **group = planner_affinity_group(planner, d);
	struct buf why = {0};

	if (planner_is_domain_moving(planner, d) && manager__has_plan_step(planned, d))
		return;
	const Gantry__Host *to = drain_plan_find_target(planner, m, d, home->name, !model_domain_migration(m, d), &why);

	for (size_t i = 0; group[i] && (to || !i); i++) {
		add_predicted_move(m, &(struct drain_move){.domain = group[i], .to = to, .why = (char *)buf_str(&why)},
				   planned);
		if (to)
			planner_allocate_domain(planner, group[i], to);
	}
	buf_free(&why);
}

void manager_predict_host_mode_change(const struct model *m, struct planner *planner, const struct planner_loads *loads,
				      const Gantry__Host *h, Gantry__CtlPlanned *planned)
{
	if (h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING)
		manager_drain_predict(m, planner, loads, h, planned);
	for (size_t i = 0; i < m->state->n_domains && !model_is_host_cordoned(h); i++) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__Task *task = model_domain_task(m, d);

		if (task && task->with_host && model_str_equal(task->destination, h->name))
			manager__add_plan_step(planned, "start", d, h->name, 0, "its host is back");
		else if (*d->host && !model_str_equal(d->host, h->name) && !model_str_empty(d->home) &&
			 model_str_equal(d->home, h->name))
			predict_return(m, planner, d, h, planned);
	}
}

/* ---- return to the host ------------------------------------------------------------------- */

static void propose_clear_home_host(struct manager *mgr, const Gantry__Domain *d, const char *why)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "settle", d->spec->uuid, d->generation))
		return;
	c = manager__propose(mgr, "%s stays on %s: %s", d->spec->name, d->host, why);
	c->body_case = GANTRY__COMMAND__BODY_DOMAIN_CANCEL_RETURN;
	c->domain_cancel_return = PB_NEW(Gantry__CmdDomainCancelReturn, gantry__cmd_domain_cancel_return__init);
	pb_set_string(&c->domain_cancel_return->uuid, d->spec->uuid);
	pb_set_string(&c->domain_cancel_return->reason, why);
}

/* A host that has just booted may still lack a carrier, or the right time. */
static bool waits_for_healthy_home(struct manager *mgr, const Gantry__Domain *d, const Gantry__Host *at,
				   const Gantry__Host *home)
{
	return host_health_has_fault(home, d->spec, at) && manager__domain_waited_ms(mgr, d, "home") < DEGRADED_HOME_MS;
}

const char *manager__return_incompatibility(const struct model *m, const Gantry__Domain *d, char *buf, size_t size)
{
	struct migration_findings findings = {.failed_only = true};

	if (!*d->host || model_str_equal(d->host, d->home) || d->goal == GOAL(STOPPED) || d->spec->nomigrate)
		return NULL;
	migration_check_compatible(m, d, model_host(m, d->home), &findings);
	if (findings.n)
		snprintf(buf, size, "%s", findings.v[0].text);
	return findings.n ? buf : NULL;
}

/* Returns the number of migrations. */
static unsigned migrate_domain_to_home_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					    const Gantry__Host *home, unsigned at_once)
{
	const Gantry__Host *at = *d->host ? model_host(m, d->host) : NULL;
	Gantry__CmdMigrateStart how = GANTRY__CMD_MIGRATE_START__INIT;
	struct buf why = {0};
	char text[ERR_TEXT_MAX];
	unsigned moves = 0;

	/* If its present host is being drained, that comes first. */
	if (!at || at == home || at->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING ||
	    !manager__is_host_ready(mgr, at) || !manager__can_request_migration(m, d) ||
	    planner_is_domain_moving(manager__get_planner(mgr, m), d) || manager__is_group_busy(mgr, m, d) ||
	    waits_for_healthy_home(mgr, d, at, home))
		return 0;
	/* The roll pauses for it. */
	if (model_rolling_maint_is_returning(m, home->name) &&
	    manager__return_incompatibility(m, d, text, sizeof(text)))
		return 0;
	how.at_once = at_once;
	if (drain_plan_find_target(manager__get_planner(mgr, m), m, d, home->name, false, &why))
		moves = manager__propose_group_migration(mgr, m, d, home, &how, 255,
							 "its host is back from maintenance");
	else
		propose_clear_home_host(mgr, d, buf_str(&why));
	buf_free(&why);
	return moves;
}

static void migrate_domains_to_home_host(struct manager *mgr, const struct model *m, const Gantry__Host *h)
{
	unsigned moves = 0, at_once = 0;

	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const Gantry__Domain *d = m->state->domains[i];

		if (model_str_empty(d->home) || !model_str_equal(d->home, h->name))
			continue;
		if (!at_once) {
			at_once = manager__migration_concurrency(mgr, m, h->name);
			moves = manager__count_host_migrations(m, h->name);
		}
		if (moves >= at_once + WAITING)
			return;
		moves += migrate_domain_to_home_host(mgr, m, d, h, at_once);
	}
}

void manager__decide_drains(struct manager *mgr, const struct model *m)
{
	struct sched_hosts homes = {0};
	bool any = false;

	MODEL_EACH (i, m, MODEL_SET_LEADER) {
		const char *home = m->state->domains[i]->home;
		size_t at = model_str_empty(home) ? m->state->n_hosts : model_host_array_index(m, home);

		if (at < m->state->n_hosts && !model_is_host_cordoned(m->state->hosts[at])) {
			sched_hosts_add_or_remove(&homes, (int)at, true);
			any = true;
		}
	}
	for (size_t i = 0; i < mgr->n_watched; i++)
		any |= mgr->watched[i]->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING;
	for (size_t i = 0; any && i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];

		if (h->mode == GANTRY__HOST_MODE__HOST_MODE_DRAINING)
			drain_host(mgr, m, h);
		else if (sched_hosts_contains(&homes, (int)i) && manager__is_host_ready(mgr, h) &&
			 !host_qemu_is_being_probed(h))
			migrate_domains_to_home_host(mgr, m, h);
	}
}
