/* Plans: each step is checked against the state in which the steps before it have ended or are still running. */
#include "clusterd/core/sched/sched_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void sched_plan_clear(struct sched_plan *plan)
{
	free(plan->steps);
	*plan = (struct sched_plan){0};
}

struct sched__run sched__begin_plan(struct sched *s, struct sched_plan *plan, uint32_t parallel)
{
	return (struct sched__run){.plan = plan,
				   .ended = plan->n_steps,
				   .parallel = parallel ? parallel : 1,
				   .shortage = sched__failover_shortage(s)};
}

/* Ends the first running step. */
static void end_migration_plan_step(struct sched *s, struct sched__run *run)
{
	const struct sched_step *step = &run->plan->steps[run->ended++];

	if (step->from >= 0)
		sched__release_from_host(s, step->domain, step->from);
	s->at[step->domain] = (int16_t)step->to;
	s->to[step->domain] = SCHED_NOWHERE;
}

/* Makes the last ended step a running one again. */
static void reopen_migration_plan_step(struct sched *s, struct sched__run *run)
{
	const struct sched_step *step = &run->plan->steps[--run->ended];

	if (step->from >= 0)
		sched__allocate_on_host(s, step->domain, step->from);
	s->at[step->domain] = (int16_t)step->from;
	s->to[step->domain] = (int16_t)step->to;
}

void sched__end_running_plan_steps(struct sched *s, struct sched__run *run)
{
	while (run->ended < run->plan->n_steps)
		end_migration_plan_step(s, run);
}

static void begin_planned_move(struct sched *s, uint32_t d, int to)
{
	if (to >= 0)
		sched__allocate_on_host(s, d, to);
	sched__move_rule_target_counts(s, d, s->at[d], to);
	s->to[d] = (int16_t)to;
}

static void undo_planned_move(struct sched *s, uint32_t d)
{
	if (s->to[d] >= 0)
		sched__release_from_host(s, d, s->to[d]);
	sched__move_rule_target_counts(s, d, s->to[d], s->at[d]);
	s->to[d] = SCHED_NOWHERE;
}

void sched__truncate_plan(struct sched *s, struct sched__run *run, size_t n)
{
	while (run->plan->n_steps > n) {
		const struct sched_step *step = &run->plan->steps[run->plan->n_steps - 1];

		if (run->ended == run->plan->n_steps)
			reopen_migration_plan_step(s, run);
		undo_planned_move(s, step->domain);
		s->waits[step->domain] = step->from < 0 && s->c->domains[step->domain].ha;
		run->plan->n_steps--;
	}
}

static bool add_migration_plan_step(struct sched__run *run, struct sched_step step, const char *reason)
{
	struct sched_plan *plan = run->plan;

	if (plan->n_steps == plan->steps_max) {
		size_t max = plan->steps_max ? plan->steps_max * 2 : 16;
		struct sched_step *steps = realloc(plan->steps, max * sizeof(*steps));

		if (!steps) {
			run->error = -ENOMEM;
			return false;
		}
		plan->steps = steps;
		plan->steps_max = max;
	}
	step.after = (uint32_t)run->ended;
	snprintf(step.reason, sizeof(step.reason), "%s", reason);
	plan->steps[plan->n_steps++] = step;
	return true;
}

/* Returns whether the move leaves the reserve intact, during and after it. HA domains may always start. */
static bool keeps_failover_reserve(struct sched *s, const struct sched__run *run, uint32_t d)
{
	int from = s->at[d], to = s->to[d];
	bool kept;

	if (!s->c->reserve_hosts || (from < 0 && s->c->domains[d].ha))
		return true;
	if (from < 0) {
		s->at[d] = (int16_t)to;
		s->to[d] = SCHED_NOWHERE;
		kept = sched__failover_shortage(s) <= run->shortage;
	} else {
		kept = sched__failover_shortage(s) <= run->shortage;
		sched__release_from_host(s, d, from);
		s->at[d] = (int16_t)to;
		s->to[d] = SCHED_NOWHERE;
		kept = kept && sched__failover_shortage(s) <= run->shortage;
		sched__allocate_on_host(s, d, from);
	}
	s->at[d] = (int16_t)from;
	s->to[d] = (int16_t)to;
	return kept;
}

/* A reserve requires that group members move alone, because the host of one determines where the others can restart. */
static bool planned_move_must_wait(const struct sched *s, const struct sched__run *run, uint32_t d)
{
	bool grouped = s->mate[d] != d;

	if (s->c->reserve_hosts <= sched_hosts_count(&s->leaving))
		return false;
	for (size_t i = run->ended; i < run->plan->n_steps; i++)
		if (grouped || s->mate[run->plan->steps[i].domain] != run->plan->steps[i].domain)
			return true;
	return false;
}

static bool try_migration_plan_step(struct sched *s, struct sched__run *run, uint32_t d, int to, const char *reason)
{
	struct sched_step step = {.domain = d, .from = s->at[d], .to = to};

	if (run->plan->n_steps - run->ended >= run->parallel || s->to[d] >= 0 || planned_move_must_wait(s, run, d) ||
	    !sched__can_run_on_host(s, d, to))
		return false;
	begin_planned_move(s, d, to);
	if (keeps_failover_reserve(s, run, d) && add_migration_plan_step(run, step, reason)) {
		s->waits[d] = false;
		return true;
	}
	undo_planned_move(s, d);
	return false;
}

static bool plan_domain_move(struct sched *s, struct sched__run *run, uint32_t d, int to, const char *reason)
{
	size_t ended = run->ended;

	while (!try_migration_plan_step(s, run, d, to, reason)) {
		if (run->error || run->ended == run->plan->n_steps) {
			while (run->ended > ended)
				reopen_migration_plan_step(s, run);
			return false;
		}
		end_migration_plan_step(s, run);
	}
	return true;
}

/* Ends running steps until the host can take the whole group, whose migrations are all queued with the first one. */
static bool wait_until_group_fits(struct sched *s, struct sched__run *run, uint32_t d, int to)
{
	size_t ended = run->ended;

	while (!sched__can_run_affinity_group(s, d, to)) {
		if (run->ended == run->plan->n_steps) {
			while (run->ended > ended)
				reopen_migration_plan_step(s, run);
			return false;
		}
		end_migration_plan_step(s, run);
	}
	return true;
}

bool sched__plan_affinity_group_move(struct sched *s, struct sched__run *run, uint32_t d, int to, const char *reason)
{
	bool done = s->mate[d] == d || wait_until_group_fits(s, run, d, to);
	/* Gathers the mates before the first one moves away from them. */
	size_t n = run->plan->n_steps, together = sched__gather_affinity_group(s, d);

	s->along = true;
	for (size_t i = 0; i < together && done; i++)
		done = plan_domain_move(s, run, s->group[i], to, reason);
	s->along = false;
	if (!done)
		sched__truncate_plan(s, run, n);
	return done;
}
