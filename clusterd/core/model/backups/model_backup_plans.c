/* Plans of backups. The leader starts their runs (manager_backups.c) and deletes what they do not keep. */
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/condition.h"
#include "clusterd/core/model/backups/backups_internal.h"

Gantry__BackupPlan *model_backup_plan(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_plans; i++)
		if (model_str_equal(m->state->plans[i]->name, name))
			return m->state->plans[i];
	return NULL;
}

static bool has_same_runs(const Gantry__BackupPlan *old, const Gantry__BackupPlan *plan)
{
	Gantry__BackupPlan other = *plan;

	other.who = old->who;
	other.n_who = old->n_who;
	other.keep = old->keep;
	other.created_ms = old->created_ms;
	return pb_equal(old, &other);
}

/* The runs that are due and the alarms that are raised stay. Domains that join are owed no backups of the past. */
static void continue_backup_plan(struct model_apply *a, const Gantry__BackupPlan *old, Gantry__BackupPlan *plan)
{
	plan->created_ms = old->created_ms;
	for (size_t i = 0; i < a->s->n_domains; i++) {
		Gantry__Domain *d = a->s->domains[i];

		if (!backup_plan_covers_domain(old, d) && backup_plan_covers_domain(plan, d))
			model__on_backup_plan_joined(a, d);
	}
}

void model__on_backup_plan_joined(struct model_apply *a, Gantry__Domain *d)
{
	if (!condition_find(d->conditions, d->n_conditions, CONDITION(BACKUP_STALE)))
		d->plan_joined_ms = a->cmd->time_ms;
}

int model__backup_plan_set(struct model_apply *a, const Gantry__CmdBackupPlanSet *c)
{
	Gantry__BackupPlan *old = c->plan ? model_backup_plan(a->m, c->plan->name) : NULL, *plan;
	const Gantry__Repository *r = NULL;
	struct err err = {0};
	size_t at = 0;
	int rc;

	if (!c->plan || !model__name_ok(c->plan->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a plan needs a name of letters, digits and . _ - + : @, at most %d characters",
				     LIMIT_NAME_CHARS);
	if (backup_plan_check(c->plan, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "plan '%s': %s", c->plan->name, err.text);
	rc = model__repository_find(a, c->plan->repository, &r);
	if (rc)
		return rc;
	if (backup_plan_prunes_younger_than(c->plan, r->lock_days))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "plan '%s': repository '%s' locks backups for %u days, and the plan would delete "
				     "some of them earlier: keep more with --keep",
				     c->plan->name, r->name, r->lock_days);
	if (!old && a->s->n_plans >= LIMIT_BACKUP_PLANS)
		return model__refuse(a, STATUS(CONSTRAINT), "plan '%s': there are %d plans already, which is the limit",
				     c->plan->name, LIMIT_BACKUP_PLANS);
	while (at < a->s->n_plans && strcmp(a->s->plans[at]->name, c->plan->name) < 0)
		at++;
	plan = pb_clone(c->plan);
	plan->created_ms = a->cmd->time_ms;
	pb_set_string(&plan->repository, r->name);
	plan->prunes_since_ms =
		old && model_str_equal(old->repository, r->name) ? old->prunes_since_ms : a->cmd->time_ms;
	if (old && has_same_runs(old, plan))
		continue_backup_plan(a, old, plan);
	if (old)
		PB_REMOVE(a->s, plans, at);
	PB_INSERT(a->s, plans, at, plan);
	model__log_event(a, INFO, "plan", plan->name, "backup-plan-set", "backup plan %s was %s", plan->name,
			 old ? "changed" : "added");
	return 0;
}

int model__backup_plan_delete(struct model_apply *a, const Gantry__CmdBackupPlanDelete *c)
{
	const Gantry__BackupPlan *plan = model_backup_plan(a->m, c->name);
	size_t at = 0;

	if (!plan)
		return model__refuse(a, STATUS(NO_SUCH), "no plan '%s'; see 'clusterctl backup-plan list'", c->name);
	while (a->s->plans[at] != plan)
		at++;
	model__log_event(a, INFO, "plan", plan->name, "backup-plan-deleted",
			 "backup plan %s was deleted; its backups are kept", plan->name);
	PB_REMOVE(a->s, plans, at);
	return 0;
}
