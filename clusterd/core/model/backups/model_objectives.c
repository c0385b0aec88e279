/* Recovery objectives (lib/cluster/objective.h). model_restore_tests.c has the restore tests
 * that verify them.
 */
#include "lib/cluster/objective.h"
#include "clusterd/core/model/backups/backups_internal.h"

static size_t backup_objective_position(const Gantry__ClusterModel *s, const char *who)
{
	size_t at = 0;

	while (at < s->n_objectives && strcmp(s->objectives[at]->who, who) < 0)
		at++;
	return at;
}

static bool backup_objective_matches_at(const Gantry__ClusterModel *s, size_t at, const char *who)
{
	return at < s->n_objectives && model_str_equal(s->objectives[at]->who, who);
}

int model__objective_set(struct model_apply *a, const Gantry__CmdObjectiveSet *c)
{
	Gantry__Objective *p;
	struct err err = {0};
	size_t at;
	bool old;

	if (!c->objective)
		return model__refuse(a, STATUS(BAD_DATA), "a recovery objective is missing");
	if (objective_validate_rpo_rto(c->objective, &err) < 0)
		return model__refuse(a, STATUS(BAD_DATA), "objective '%.60s': %s", c->objective->who, err.text);
	at = backup_objective_position(a->s, c->objective->who);
	old = backup_objective_matches_at(a->s, at, c->objective->who);
	if (!old && a->s->n_objectives >= LIMIT_OBJECTIVES)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "objective '%s': there are %d objectives already, which is the limit",
				     c->objective->who, LIMIT_OBJECTIVES);
	p = pb_clone(c->objective);
	p->created_ms = old ? a->s->objectives[at]->created_ms : a->cmd->time_ms;
	if (old)
		PB_REMOVE(a->s, objectives, at);
	PB_INSERT(a->s, objectives, at, p);
	model__log_event(a, INFO, "objective", p->who, "objective-set", "the recovery objective for %s was %s", p->who,
			 old ? "changed" : "added");
	return 0;
}

int model__objective_delete(struct model_apply *a, const Gantry__CmdObjectiveDelete *c)
{
	size_t at = backup_objective_position(a->s, c->who);

	if (!backup_objective_matches_at(a->s, at, c->who))
		return model__refuse(a, STATUS(NO_SUCH), "no recovery objective '%s'; see 'clusterctl objective list'",
				     c->who);
	PB_REMOVE(a->s, objectives, at);
	model__log_event(a, INFO, "objective", c->who, "objective-deleted", "the recovery objective for %s was deleted",
			 c->who);
	return 0;
}

void model__rename_backup_objective(struct model_apply *a, const char *old, const char *name)
{
	size_t at = backup_objective_position(a->s, old), to;
	Gantry__Objective *p;

	if (!backup_objective_matches_at(a->s, at, old))
		return;
	p = pb_clone(a->s->objectives[at]);
	PB_REMOVE(a->s, objectives, at);
	pb_set_string(&p->who, name);
	to = backup_objective_position(a->s, name);
	/* One that was made for a lost domain of this name. */
	if (backup_objective_matches_at(a->s, to, name))
		PB_REMOVE(a->s, objectives, to);
	PB_INSERT(a->s, objectives, to, p);
}

int model__objective_report(struct model_apply *a, const Gantry__CmdObjectiveReport *c)
{
	Gantry__Domain *d = model_domain_by_uuid(a->m, c->uuid);
	bool violated = c->state == GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_VIOLATED;

	if (!d || d->objective == c->state)
		return model__refuse(a, STATUS(RETRY), "this is known, or the domain is gone");
	if (violated || d->objective == GANTRY__OBJECTIVE_STATE__OBJECTIVE_STATE_VIOLATED)
		model__log_event(a, violated ? ERROR : INFO, "domain", d->spec->name,
				 violated ? "objective-violated" : "objective-met",
				 "the recovery objective for %s %s%s", d->spec->name,
				 violated ? "would be violated by a loss now: " : "is met again",
				 violated ? c->text : "");
	d->objective = c->state;
	return 0;
}
