/* Backups of domains. The domain's host copies the disks into a repository while the guest runs, and reports the end
 * (BACKUP_REPORT). A stopped domain is assigned to a host as for a start (task.on_disks), but the host only reads its
 * disks. This may take hours, so a backup is preempted by everything that the cluster does with a domain: a
 * migration, a drain, a save or an eviction cancels it. Every other task waits for it, or is refused. */
#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/derived.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/volumes/async_replicas.h"
#include "lib/cluster/repository_kind.h"
#include "lib/cluster/units.h"
#include "lib/cluster/wall_time.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/staleness.h"

/* ---- records ---------------------------------------------------------------- */

Gantry__BackupRecord *model_domain_backup_status(const Gantry__Domain *d, const char *repository, const char *plan)
{
	for (size_t i = 0; i < d->n_backups; i++)
		if (model_str_equal(d->backups[i]->repository, repository) &&
		    model_str_equal(d->backups[i]->plan, plan))
			return d->backups[i];
	return NULL;
}

static Gantry__BackupRecord *ensure_domain_backup_status(Gantry__Domain *d, const char *repository, const char *plan)
{
	Gantry__BackupRecord *r = model_domain_backup_status(d, repository, plan);

	if (r)
		return r;
	r = PB_NEW(Gantry__BackupRecord, gantry__backup_record__init);
	pb_set_string(&r->repository, repository);
	pb_set_string(&r->plan, plan);
	PB_APPEND(d, backups, r);
	return r;
}

/* Whether the record only exists so that the leader searches for backups. */
static bool is_placeholder_record(const Gantry__BackupRecord *r)
{
	return !r->kept && !r->tried_ms && !r->planned_ms;
}

void model__rediscover_backups(struct model_apply *a, Gantry__Domain *d)
{
	const Gantry__Project *project =
		model_feature_level(a->m) >= LEVEL_1_1 ? project_by_id(a->s, d->project_id) : NULL;

	for (size_t i = 0; i < a->s->n_repositories; i++)
		if (!project || project_may_use(project, PROJECT_REPOSITORIES, a->s->repositories[i]->name))
			ensure_domain_backup_status(d, a->s->repositories[i]->name, "");
	for (size_t i = 0; i < a->s->n_plans; i++)
		if (backup_plan_covers_domain(a->s->plans[i], d))
			ensure_domain_backup_status(d, a->s->plans[i]->repository, a->s->plans[i]->name);
}

/* ---- start ------------------------------------------------------------------ */

bool model_backup_run_is_due(const Gantry__BackupRecord *r, uint64_t moment_ms, uint64_t now_ms)
{
	static const uint64_t back_off_minutes[] = {1, 5, 20, 60, 180};

	if (!r || wall_time_or_never(r->planned_ms, now_ms) < moment_ms)
		return true;
	return r->planned_ms == moment_ms && r->failures && r->failures <= ARRAY_SIZE(back_off_minutes) &&
	       wall_time_is_due(r->tried_ms, back_off_minutes[r->failures - 1] * 60000, now_ms);
}

/* Only the leader starts the runs of plans. */
static int check_backup_plan_run(struct model_apply *a, const Gantry__CmdBackupCreate *c, const Gantry__Domain *d)
{
	const Gantry__BackupPlan *plan = model_backup_plan(a->m, c->plan);
	const Gantry__BackupRecord *r = plan ? model_domain_backup_status(d, plan->repository, plan->name) : NULL;

	if (model_str_empty(c->plan))
		return 0;
	if (!a->cmd->epoch)
		return model__refuse(a, STATUS(PERMISSION), "only the cluster starts the runs of plans");
	if (!plan || !model_str_equal(plan->repository, c->repository) ||
	    !model_backup_run_is_due(r, c->planned_ms, a->cmd->time_ms))
		return model__refuse(a, STATUS(RETRY), "domain '%s': this run of plan '%s' is out of date",
				     d->spec->name, c->plan);
	return 0;
}

int model__backup_create(struct model_apply *a, const Gantry__CmdBackupCreate *c)
{
	const Gantry__Repository *r = NULL;
	Gantry__Domain *d = NULL;
	Gantry__Task *task;
	int rc = model__lookup_domain_unless_busy(a, c->domain, &d);

	if (!rc)
		rc = model__repository_find(a, c->repository, &r);
	if (!rc)
		rc = check_backup_plan_run(a, c, d);
	if (!rc)
		rc = model__refuse_if_half_reverted(a, d);
	if (!rc && !derived_first_writable_disk(d->spec))
		rc = model__refuse(a, STATUS(CONSTRAINT),
				   "domain '%s' has no writable disk: there is nothing to back up", d->spec->name);
	/* The run of a plan fails on the host, so that the failure is on record. */
	if (!rc && !*c->plan)
		rc = model__refuse_blockcopy_if_iothreads(a, d);
	if (!rc)
		rc = model__disk_task_check(a, d);
	if (rc)
		return rc;
	task = model__disk_task_begin(a, d, KIND(BACKUP));
	pb_set_string(&task->repository, r->name);
	pb_set_string(&task->plan, c->plan);
	task->bandwidth_bytes_per_s = SETTING(a->s, BACKUP_BANDWIDTH) / SETTING(a->s, BACKUP_PER_HOST);
	if (*c->plan) {
		Gantry__BackupRecord *record = ensure_domain_backup_status(d, task->repository, task->plan);

		if (record->planned_ms != c->planned_ms)
			record->failures = 0;
		record->planned_ms = c->planned_ms;
	}
	model__log_event(a, INFO, "domain", d->spec->name, "backup-started", "task %llu backs up %s to %s",
			 (unsigned long long)task->id, d->spec->name, r->name);
	return 0;
}

Gantry__Task *model__pending_backup_task(const struct model *m, const Gantry__Domain *d)
{
	Gantry__Task *task = model_domain_task(m, d);

	return task && task->kind == KIND(BACKUP) && !task->disks_done && *d->host ? task : NULL;
}

/* ---- end -------------------------------------------------------------------- */

int model__backup_report(struct model_apply *a, const Gantry__CmdBackupReport *c)
{
	Gantry__Task *task = model_task(a->m, c->task_id);
	Gantry__Domain *d = task ? model_domain_by_uuid(a->m, task->domain_uuid) : NULL;
	Gantry__BackupRecord *r;

	if (!d || model__pending_backup_task(a->m, d) != task || !model_str_equal(d->host, c->host) ||
	    d->generation != c->generation)
		return model__refuse(a, STATUS(RETRY), "task %llu: %s makes no backup by it (any more)",
				     (unsigned long long)c->task_id, c->host);
	if (!c->ok) {
		model__request_repository_probe(a, task->repository);
		model__disk_task_abort(a, task, TASK(FAILED), WHY_TEXT(a, c->reason));
		return 0;
	}
	r = ensure_domain_backup_status(d, task->repository, task->plan);
	r->good_ms = c->time_ms;
	r->sequence = c->sequence;
	r->failures = 0;
	r->tried_ms = a->cmd->time_ms;
	r->kept++;
	r->counted = false;
	r->at_rest = task->on_disks;
	KEEP_WHY(r, NULL);
	_cleanup_free_ char *read = units_format_bytes(c->read_bytes), *stored = units_format_bytes(c->stored_bytes);
	model__log_event(a, INFO, "domain", d->spec->name, "backup-done",
			 "task %llu: %s was backed up to %s: %s read, %s stored", (unsigned long long)task->id,
			 d->spec->name, task->repository, read, stored);
	task->disks_done = true;
	/* The task of a stopped domain ends when the host has released it. */
	if (task->on_disks)
		model__stop_domain_after_disk_task(a, d);
	else
		model__task_end(a, task, TASK(DONE), NULL);
	return 0;
}

void model__set_backup_task_host(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	(void)a;
	pb_set_string(&task->source, d->host);
}

int model__backup_cancel(struct model_apply *a, Gantry__Task *task)
{
	model__disk_task_abort(a, task, TASK(CANCELLED), WHY(a, CANCELLED));
	return 0;
}

void model__on_backup_task_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d)
{
	const struct why *why = WHY_OF(a, task);
	Gantry__BackupRecord *r;

	if (task->state == TASK(DONE))
		return;
	model__log_event(a, task->state == TASK(CANCELLED) ? INFO : ERROR, "domain", task->domain_name,
			 task->state == TASK(CANCELLED) ? "backup-cancelled" : "backup-failed",
			 "task %llu, backup of %s to %s did not complete: %s", (unsigned long long)task->id,
			 task->domain_name, task->repository, why->text);
	if (!d)
		return;
	r = ensure_domain_backup_status(d, task->repository, task->plan);
	r->tried_ms = a->cmd->time_ms;
	r->failures = task->state == TASK(FAILED) ? r->failures + 1 : 0;
	KEEP_WHY(r, why);
	/* The leader starts the plan's run again when the domain is free. */
	if (why->reason && why->reason->codes[0] == REASON(BACKUP_PREEMPTED))
		r->planned_ms = 0;
}

/* ---- counting ------------------------------------------------------------------ */

const Gantry__BackupRecord *model_next_uncounted_backups(const struct model *m, const char *repository,
							 size_t *position)
{
	const size_t n = m->state->n_domains + m->state->n_deleted_domains;

	for (size_t i = 0; i < n; i++) {
		const Gantry__Domain *d;

		*position = (*position + 1) % n;
		d = model_domain_of_backups_at(m, *position);
		for (size_t k = 0; k < d->n_backups; k++)
			if (!d->backups[k]->counted && (d->backups[k]->kept || is_placeholder_record(d->backups[k])) &&
			    model_str_equal(d->backups[k]->repository, repository))
				return d->backups[k];
	}
	return NULL;
}

void model__clear_prune_failure(struct model_apply *a, Gantry__Repository *r)
{
	if (r && r->status && r->status->n_conditions && !model_next_uncounted_backups(a->m, r->name, &(size_t){0}))
		model__condition_set(a, r->name, &r->status->conditions, &r->status->n_conditions,
				     CONDITION(REPOSITORY_PRUNE_FAILING), "");
}

int model__backup_counted(struct model_apply *a, const Gantry__CmdBackupCounted *c)
{
	Gantry__Domain *d = model_domain_of_backups(a->m, c->uuid);
	Gantry__BackupRecord *r = d ? model_domain_backup_status(d, c->repository, c->plan) : NULL;

	if (!r || r->good_ms != c->seen_ms ||
	    repository_backup_is_damaged(model_backup_repository(a->m, r->repository), c->uuid, c->good_ms))
		return model__refuse(a, STATUS(RETRY), "there are other backups by now");
	/* A stopped domain needs a new backup if its last one is gone or damaged. */
	r->at_rest &= r->good_ms == c->good_ms;
	r->good_ms = c->good_ms;
	r->sequence = c->sequence;
	r->kept = c->kept;
	r->counted = true;
	for (size_t i = d->n_backups; i-- > 0;)
		if (d->backups[i]->counted && is_placeholder_record(d->backups[i]))
			PB_REMOVE(d, backups, i);
	model__clear_prune_failure(a, model_backup_repository(a->m, c->repository));
	return 0;
}

int model__staleness_check(struct model_apply *a, const Gantry__CmdStalenessCheck *c)
{
	static const Gantry__ConditionType types[] = STALENESS_TYPES;

	for (size_t i = 0; i < a->s->n_domains; i++) {
		for (size_t k = 0; k < ARRAY_SIZE(types); k++) {
			Gantry__Domain *d = a->s->domains[i];
			_cleanup_free_ char *message = staleness_message(a->s, d, types[k], a->cmd->time_ms);

			model__condition_set(a, d->spec->name, &d->conditions, &d->n_conditions, types[k],
					     message ?: "");
		}
		model__async_replica_retry_creation(a, a->s->domains[i]);
	}
	for (size_t i = 0; i < a->s->n_repositories; i++) {
		Gantry__Repository *r = a->s->repositories[i];
		_cleanup_free_ char *message = staleness_sync_message(r, a->cmd->time_ms);

		r->status = r->status ?: PB_NEW(Gantry__RepositoryStatus, gantry__repository_status__init);
		model__condition_set(a, r->name, &r->status->conditions, &r->status->n_conditions,
				     CONDITION(REPOSITORY_SYNC_STALE), message ?: "");
	}
	return 0;
}
