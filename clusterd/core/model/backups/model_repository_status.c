/* The status of repositories. Each job that clusterd runs on one, for a user or by schedule, ends with a
 * REPOSITORY_REPORT, from which the model derives the conditions. */
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/condition.h"
#include "lib/cluster/pool_full.h"
#include "lib/cluster/units.h"
#include "lib/base/uuid.h"
#include "lib/cluster/repository_kind.h"

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x
#define NAMED_DOMAINS_MAX 5 /* in the message of a condition */

Gantry__CmdRepositoryReport *model_repository_report_new(const Gantry__BackupJob *job)
{
	Gantry__CmdRepositoryReport *c = PB_NEW(Gantry__CmdRepositoryReport, gantry__cmd_repository_report__init);

	pb_set_string(&c->name, job->repository->name);
	c->verb = job->verb;
	if (job->backup) {
		pb_set_string(&c->domain_uuid, job->backup->domain_uuid);
		c->time_ms = job->backup->time_ms;
	}
	return c;
}

void model_repository_report_add_step(Gantry__CmdRepositoryReport *c, const Gantry__BackupStep *step)
{
	Gantry__DamagedBackup *b;

	c->capacity_bytes = step->capacity_bytes;
	c->free_bytes = step->free_bytes;
	if (!step->n_damage)
		return;
	if (c->verb != VERB(VERIFY) || !step->backup || c->n_damaged == LIMIT_DAMAGED_BACKUPS) {
		c->more_damaged = true;
		return;
	}
	b = PB_NEW(Gantry__DamagedBackup, gantry__damaged_backup__init);
	pb_set_string(&b->domain_uuid, step->backup->domain_uuid);
	pb_set_string(&b->domain_name, model__name_ok(step->backup->domain_name) ? step->backup->domain_name : NULL);
	b->time_ms = step->backup->time_ms;
	PB_APPEND(c, damaged, b);
}

static void set_condition(struct model_apply *a, Gantry__Repository *r, Gantry__ConditionType type, const char *message)
{
	model__condition_set(a, r->name, &r->status->conditions, &r->status->n_conditions, type, message);
}

static void update_free_space(struct model_apply *a, Gantry__Repository *r, const Gantry__CmdRepositoryReport *c)
{
	_cleanup_free_ char *left = units_format_bytes(c->free_bytes), *all = units_format_bytes(c->capacity_bytes);
	_cleanup_free_ char *message = str_printf("only %s of %s are free", left, all);

	r->status->capacity_bytes = c->capacity_bytes;
	r->status->free_bytes = c->free_bytes;
	/* Between the two thresholds the condition stays as it is. */
	if (storage_is_nearly_full(c->capacity_bytes, c->free_bytes, false))
		set_condition(a, r, CONDITION(REPOSITORY_NEARLY_FULL), message);
	else if (!storage_is_nearly_full(c->capacity_bytes, c->free_bytes, true))
		set_condition(a, r, CONDITION(REPOSITORY_NEARLY_FULL), "");
}

static void update_damage_condition(struct model_apply *a, Gantry__Repository *r)
{
	const Gantry__RepositoryStatus *s = r->status;
	char *named[NAMED_DOMAINS_MAX];
	struct buf text = {0};
	size_t n = 0;

	if (s->n_damaged || s->more_damaged)
		buf_printf(&text, "%s%zu backup%s damaged",
			   s->more_damaged ? "no old backup is deleted, as more than " : "", s->n_damaged,
			   s->n_damaged == 1 ? " is" : "s are");
	for (size_t i = 0; i < s->n_damaged; i++) {
		char *name = *s->damaged[i]->domain_name ? s->damaged[i]->domain_name : s->damaged[i]->domain_uuid;

		if (pb_strings_contain(named, n, name))
			continue;
		if (n == NAMED_DOMAINS_MAX) {
			buf_printf(&text, " and others");
			break;
		}
		buf_printf(&text, ", %s%s", n ? "" : "of ", name);
		named[n++] = name;
	}
	set_condition(a, r, CONDITION(REPOSITORY_DAMAGED), buf_str(&text));
	buf_free(&text);
}

static void recount_all_backups(struct model_apply *a, const Gantry__Repository *r)
{
	for (size_t i = 0; model_domain_of_backups_at(a->m, i); i++)
		model__recount_backups(model_domain_of_backups_at(a->m, i), r->name);
}

/* A job that has verified or deleted backups replaces what was known about them. One that has failed only adds to it.
 */
static void update_damaged_backups(struct model_apply *a, Gantry__Repository *r, const Gantry__CmdRepositoryReport *c)
{
	Gantry__RepositoryStatus *s = r->status;
	bool all = !*c->domain_uuid, complete = !*c->error;

	if (all && complete)
		s->last_verify_ms = a->cmd->time_ms;
	/* Other backups may share the chunks of new damage, also those that were made during this job. */
	for (size_t i = 0; i < c->n_damaged; i++)
		if (!repository_backup_may_be_damaged(r, c->damaged[i]->domain_uuid, c->damaged[i]->time_ms))
			s->last_verify_ms = 0;
	for (size_t i = s->n_damaged; complete && i-- > 0;)
		if (all || (model_str_equal(s->damaged[i]->domain_uuid, c->domain_uuid) &&
			    (!c->time_ms || s->damaged[i]->time_ms == c->time_ms)))
			PB_REMOVE(s, damaged, i);
	s->more_damaged = c->more_damaged || (s->more_damaged && !(all && complete));
	for (size_t i = 0; i < c->n_damaged; i++) {
		if (repository_backup_is_damaged(r, c->damaged[i]->domain_uuid, c->damaged[i]->time_ms))
			continue;
		if (s->n_damaged < LIMIT_DAMAGED_BACKUPS)
			PB_APPEND(s, damaged, pb_clone(c->damaged[i]));
		else
			s->more_damaged = true;
	}
	update_damage_condition(a, r);
	/* Their domains may have another last good backup now. */
	if (all)
		recount_all_backups(a, r);
	model__recount_backups(model_domain_of_backups(a->m, c->domain_uuid), r->name);
}

static void update_after_gc(struct model_apply *a, Gantry__Repository *r, const Gantry__CmdRepositoryReport *c)
{
	bool known = false;

	for (size_t i = 0; i < r->status->n_conditions; i++)
		known |= model_str_equal(r->status->conditions[i]->message, c->error);
	if (c->more_damaged && !known)
		r->status->last_verify_ms = 0; /* a verification finds out which backups are affected */
	r->status->last_gc_ms = a->cmd->time_ms;
	set_condition(a, r, CONDITION(REPOSITORY_GC_FAILING), c->error);
	/* A host may have failed between the deletion of a backup and its report. */
	if (!*c->error)
		recount_all_backups(a, r);
}

static bool is_valid_report(const Gantry__CmdRepositoryReport *c)
{
	for (size_t i = 0; i < c->n_damaged; i++)
		if (!uuid_is_valid(c->damaged[i]->domain_uuid) || strlen(c->damaged[i]->domain_name) > LIMIT_NAME_CHARS)
			return false;
	return strlen(c->error) < ERR_TEXT_MAX;
}

int model__repository_report(struct model_apply *a, const Gantry__CmdRepositoryReport *c)
{
	Gantry__Repository *r = model_backup_repository(a->m, c->name);

	if (!r)
		return model__refuse(a, STATUS(NO_SUCH), "no repository '%s'; see 'clusterctl repo list'", c->name);
	if (!is_valid_report(c))
		return model__refuse(a, STATUS(BAD_DATA), "repository '%s': the report is invalid", r->name);
	r->status = r->status ?: PB_NEW(Gantry__RepositoryStatus, gantry__repository_status__init);
	if (!*c->error || c->verb == VERB(PROBE) || c->verb == VERB(LIST))
		set_condition(a, r, CONDITION(REPOSITORY_UNREACHABLE), c->error);
	if (r->status->last_probe_ms || c->verb == VERB(PROBE))
		r->status->last_probe_ms = *c->error ? 0 : a->cmd->time_ms;
	if (!*c->error)
		update_free_space(a, r, c);
	if (c->verb == VERB(DELETE) && *c->error)
		set_condition(a, r, CONDITION(REPOSITORY_PRUNE_FAILING), c->error);
	else
		model__clear_prune_failure(a, r);
	if (c->verb == VERB(VERIFY) || c->verb == VERB(DELETE))
		update_damaged_backups(a, r, c);
	if (c->verb == VERB(VERIFY) && !*c->domain_uuid)
		set_condition(a, r, CONDITION(REPOSITORY_VERIFY_FAILING), c->error);
	if (c->verb == VERB(PROBE) && c->more_damaged)
		r->status->last_verify_ms = 0; /* a restore or a sync has met damage */
	if (c->verb == VERB(GC))
		update_after_gc(a, r, c);
	return 0;
}
