/* Monitors recovery objectives (lib/cluster/objective.h), and lets the backups of their domains be tested at night, one
 * after the other. clusterd/core/model/backups/model_restore_tests.c has the steps of a restore test. */
#include <stdio.h>
#include <stdlib.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/pool_full.h"
#include "lib/cluster/objective.h"
#include "lib/cluster/reason.h"
#include "clusterd/core/manager/manager_internal.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/placement.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/wall_time.h"

#define OBJECTIVE(x) GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_##x
#define NOTE_MS 60000
#define RESTORE_TEST_WINDOW_MS 18000000 /* restore tests that could not begin for so long are left out */
#define RETRY_MS 300000			/* after a refusal, or if there was no capacity */

/* ---- are they met? --------------------------------------------------------------- */

static void report_backup_objective_state(struct manager *mgr, const struct model *m, const Gantry__Domain *d)
{
	struct objective_breach list[OBJECTIVE_BREACHES];
	size_t n = objective_find_rpo_rto_breaches(m->state, d, mgr->wall_ms, list);
	struct objective_terms terms;
	Gantry__ObjectiveState state = !objective_effective_rpo_rto(m->state, d, &terms) ? OBJECTIVE(NONE)
				       : n						 ? OBJECTIVE(VIOLATED)
											 : OBJECTIVE(MET);
	Gantry__Command *c;

	if (state != d->objective && manager__may_propose(mgr, "objective", d->spec->uuid, state)) {
		c = manager__propose(mgr, "the recovery objective for %s is %s", d->spec->name, n ? "violated" : "met");
		c->body_case = GANTRY__COMMAND__BODY_OBJECTIVE_REPORT;
		c->objective_report = PB_NEW(Gantry__CmdObjectiveReport, gantry__cmd_objective_report__init);
		pb_set_string(&c->objective_report->uuid, d->spec->uuid);
		c->objective_report->state = state;
		pb_set_string(&c->objective_report->text, n ? list[0].text : NULL);
	}
	objective_free_rpo_rto_breaches(list, n);
}

/* ---- the restore test in progress ---------------------------------------------------------- */

static void end_restore_test(struct manager *mgr, const Gantry__Domain *d, const char *reason, bool again)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "test", d->spec->uuid, d->restore_test->begun_ms))
		return;
	c = manager__propose(mgr, "the backup of %s was tested: %s", d->spec->name, *reason ? reason : "it is ready");
	c->body_case = GANTRY__COMMAND__BODY_RESTORE_TEST_END;
	c->restore_test_end = PB_NEW(Gantry__CmdRestoreTestEnd, gantry__cmd_restore_test_end__init);
	pb_set_string(&c->restore_test_end->uuid, d->spec->uuid);
	c->restore_test_end->begun_ms = d->restore_test->begun_ms;
	pb_set_string(&c->restore_test_end->reason, reason);
	c->restore_test_end->again = again;
}

/* Returns whether a pool of the domain's disks is nearly full. A restore test must not stop other
 * guests. */
static bool is_pool_short_of_space(const struct manager *mgr, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < mgr->loads.n; i++)
		for (size_t k = 0; k < mgr->loads.hosts[i]->n_pools; k++)
			for (size_t n = 0; n < spec->n_disks; n++)
				if (derived_is_disk_backed_up(spec->disks[n]) &&
				    model_str_equal(spec->disks[n]->pool, mgr->loads.hosts[i]->pools[k]->name) &&
				    pool_is_nearly_full(mgr->loads.hosts[i]->pools[k], false))
					return true;
	return false;
}

/* Returns what needs the capacity of the restore test more, or NULL. */
static const char *restore_test_preemption_reason(const struct manager *mgr, const struct model *m,
						  const Gantry__Domain *restored)
{
	const Gantry__Host *h = restored && *restored->host ? model_host(m, restored->host) : NULL;

	if (h && h->mode != MODE(ACTIVE) && h->mode != MODE(CORDONED))
		return "its host is being drained";
	if (restored && is_pool_short_of_space(mgr, restored->spec))
		return "a pool of its disks is nearly full";
	for (size_t i = 0; i < m->state->n_domains; i++)
		if (m->state->domains[i]->ha && m->state->domains[i]->state == DOM(WAITING))
			return "an HA domain is waiting for a host";
	return NULL;
}

static char *reason_string_or_default(const char *text, const Gantry__Reason *why)
{
	return why ? reason_codes_to_message(why) : str_dup(text);
}

/* Returns the restore task of this test, or NULL. */
static const Gantry__Task *find_restore_task(const struct model *m, const Gantry__Domain *d)
{
	char name[LIMIT_NAME_CHARS + 1];

	model_restore_test_name(d, name);
	for (size_t i = m->state->n_tasks; i-- > 0;) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->kind == KIND(BACKUP_RESTORE) && model_str_equal(task->domain_name, name))
			return task->created_ms >= d->restore_test->begun_ms ? task : NULL;
	}
	return NULL;
}

/* Returns why the restored domain will not be ready any more, or NULL. Owner: caller. */
static char *restore_test_failure_reason(const struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					 const Gantry__Domain *restored)
{
	const Gantry__Task *restore = find_restore_task(m, d);
	struct objective_terms terms;
	uint64_t limit_ms = objective_effective_rpo_rto(m->state, d, &terms) ? 2 * terms.rto_ms : 0;

	if (restore && restore->state != TASK(RUNNING) && restore->state != TASK(DONE))
		return reason_string_or_default(restore->reason, restore->why);
	if (restored && !(restore && restore->state == TASK(RUNNING)) && !*restored->host &&
	    !model_domain_needs_placement(restored) && !model_domain_task(m, restored)) {
		_cleanup_free_ char *why = reason_string_or_default(restored->reason, restored->why);

		return str_printf("the restored domain does not run%s%s", *why ? ": " : "", why);
	}
	if (limit_ms < OBJECTIVE_RESTORE_TEST_MS_MIN)
		limit_ms = OBJECTIVE_RESTORE_TEST_MS_MIN;
	if (mgr->wall_ms < d->restore_test->begun_ms + limit_ms)
		return NULL;
	return str_printf("it was not ready after %llu min", (unsigned long long)limit_ms / 60000);
}

static void monitor_restore_test(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				 const Gantry__Domain *restored)
{
	const char *urgent = restore_test_preemption_reason(mgr, m, restored);
	_cleanup_free_ char *why = NULL;

	if (restored && restored->ready) {
		end_restore_test(mgr, d, "", false);
	} else if (urgent) {
		end_restore_test(mgr, d, urgent, true);
	} else if (wall_time_is_future(d->restore_test->begun_ms, mgr->wall_ms)) {
		end_restore_test(mgr, d, "the clock was set back", true);
	} else {
		why = restore_test_failure_reason(mgr, m, d, restored);
		if (why)
			end_restore_test(mgr, d, why, false);
	}
}

static void delete_restore_test_domain(struct manager *mgr, const Gantry__Domain *restored)
{
	Gantry__Command *c;

	if (!manager__may_propose(mgr, "test drop", restored->spec->uuid, restored->state))
		return;
	c = manager__propose(mgr, "%s has tested a backup and is deleted", restored->spec->name);
	c->body_case = GANTRY__COMMAND__BODY_RESTORE_TEST_DROP;
	c->restore_test_drop = PB_NEW(Gantry__CmdRestoreTestDrop, gantry__cmd_restore_test_drop__init);
	pb_set_string(&c->restore_test_drop->uuid, restored->spec->uuid);
}

/* ---- the next one ----------------------------------------------------------------------- */

/* The restored domain needs a host like any other, but no capacity that is reserved for failovers. */
static bool has_restore_test_capacity(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Domain newcomer = GANTRY__DOMAIN__INIT;
	Gantry__DomainSpec spec = *d->spec;
	struct planner *planner;
	struct buf why = {0};
	bool has;

	/* No rule is for it. */
	spec.name = spec.uuid = (char *)"";
	newcomer.spec = &spec;
	planner = planner_new_with_domain(m, &newcomer);
	has = placement_any_host_fits(m, &spec, &(struct placement_request){0}, &why) &&
	      !planner_breaks_failover_reserve(planner, &newcomer, NULL, &why);
	planner_free(planner);
	buf_free(&why);
	return has;
}

static uint64_t last_restore_test_ms(const Gantry__Domain *d)
{
	return d->restore_test ? d->restore_test->tried_ms : 0;
}

static bool is_restore_test_due(const struct manager *mgr, const Gantry__Objective *p, const Gantry__Domain *d,
				uint64_t moment)
{
	return objective_rpo_rto_covers_domain(p, d) && !d->is_template &&
	       (!d->restore_test || wall_time_or_never(d->restore_test->planned_ms, mgr->wall_ms) < moment) &&
	       objective_newest_backup(d);
}

/* Returns whether it has proposed one. */
static bool begin_restore_test(struct manager *mgr, const struct model *m, const Gantry__Objective *p)
{
	uint64_t moment = objective_restore_test_last_due_ms(p, mgr->wall_ms, mgr->zone);
	struct turn turn = {.kind = "retry test", .schedule = p->who, .moment = moment};
	const Gantry__Domain *next;
	Gantry__Command *c;

	if (moment <= wall_time_or_never(p->created_ms, mgr->wall_ms) || mgr->wall_ms - moment > RESTORE_TEST_WINDOW_MS)
		return false;
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (manager__may_win_turn(&turn, last_restore_test_ms(d)) && is_restore_test_due(mgr, p, d, moment))
			manager__offer_turn(mgr, &turn, d, last_restore_test_ms(d));
	}
	next = manager__take_turn(mgr, &turn, RETRY_MS);
	if (!next || is_pool_short_of_space(mgr, next->spec) || !has_restore_test_capacity(m, next))
		return false;
	c = manager__propose(mgr, "the last backup of %s is tested, for the recovery objective of %s", next->spec->name,
			     p->who);
	c->body_case = GANTRY__COMMAND__BODY_RESTORE_TEST_BEGIN;
	c->restore_test_begin = PB_NEW(Gantry__CmdRestoreTestBegin, gantry__cmd_restore_test_begin__init);
	pb_set_string(&c->restore_test_begin->uuid, next->spec->uuid);
	c->restore_test_begin->planned_ms = moment;
	return true;
}

void manager__decide_backup_objectives(struct manager *mgr, const struct model *m)
{
	const Gantry__Domain *d = model_restore_test_source_domain(m), *restored = model_restore_test_temp_domain(m);

	if (manager__may_repeat_decision(mgr, "retry objectives", "", 0, NOTE_MS))
		for (size_t i = 0; i < m->state->n_domains; i++)
			report_backup_objective_state(mgr, m, m->state->domains[i]);
	if (restored && (!d || !model_str_equal(restored->restore_test_of, d->spec->uuid)))
		delete_restore_test_domain(mgr, restored);
	else if (d)
		monitor_restore_test(mgr, m, d, restored);
	else if (!manager__is_ha_disarmed(m) && !restore_test_preemption_reason(mgr, m, NULL))
		for (size_t i = 0; i < m->state->n_objectives && !begin_restore_test(mgr, m, m->state->objectives[i]);
		     i++)
			;
}
