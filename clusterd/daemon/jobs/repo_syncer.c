#include "clusterd/daemon/jobs/repo_syncer.h"

#include <stdlib.h>
#include <string.h>

#include "lib/cluster/backup_owner.h"
#include "lib/cluster/units.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "lib/cluster/wall_time.h"

#define POLL_MS 1000
#define RETRY_MS 600000 /* at least, between two attempts */

struct sync_job {
	struct repo_syncer *syncer;
	struct sync_job *next;
	struct backup_program *program; /* NULL: it has ended, which is being reported */
	char *name, *into;
	uint64_t begun_ms, started_ms;	    /* of the host's clock, and of the loop's */
	bool unwanted;			    /* it has been told to end */
	bool prunes;			    /* it deletes what no plan keeps, which a restore might need */
	Gantry__MigrationProgress progress; /* task_id 0: no user has asked for it, it was due */
};

struct repo_syncer {
	struct controller syncer;
	struct sync_job *syncs;
};

/* ---- jobs ---------------------------------------------------------------------- */

static void repo_sync_free(struct sync_job *c)
{
	struct sync_job **at = &c->syncer->syncs;

	while (*at != c)
		at = &(*at)->next;
	*at = c->next;
	free(c->name);
	free(c->into);
	free(c);
}

/* Until then the sync stays in the list, so that it is not made again. */
static void on_repo_sync_reported(void *data, const Gantry__CommandResult *result)
{
	if (result->status != STATUS(OK))
		log_debug("reporting on a sync: %s", result->text);
	repo_sync_free(data);
}

/* reason NULL: it is complete, and result says what was copied. */
static void finish_repo_sync(struct sync_job *c, const char *reason, const char *result)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdRepositorySynced body = GANTRY__CMD_REPOSITORY_SYNCED__INIT;

	c->program = NULL;
	if (c->unwanted) {
		repo_sync_free(c);
		return;
	}
	if (reason)
		log_warning("repository %s could not be synced to %s: %s", c->name, c->into, reason);
	else
		log_info("repository %s: %s", c->name, result);
	command.body_case = GANTRY__COMMAND__BODY_REPOSITORY_SYNCED;
	command.repository_synced = &body;
	body.name = c->name;
	body.into = c->into;
	body.begun_ms = c->begun_ms;
	body.task_id = c->progress.task_id;
	body.reason = (char *)(reason ?: "");
	body.result = (char *)(reason ? "" : result);
	cluster_node_propose(c->syncer->syncer.node, &command, on_repo_sync_reported, c);
}

static void on_repo_sync_progress(void *data, const Gantry__BackupStep *step)
{
	struct sync_job *c = data;
	Gantry__MigrationProgress *p = &c->progress;

	p->total_bytes = step->total_bytes;
	p->transferred_bytes = step->done_bytes;
	p->remaining_bytes = p->total_bytes - p->transferred_bytes;
	p->elapsed_ms = uv_now(c->syncer->syncer.loop) - c->started_ms;
	p->throughput_bytes_per_s = p->elapsed_ms ? p->transferred_bytes * 1000 / p->elapsed_ms : 0;
}

static void on_repo_sync_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct sync_job *c = data;
	struct controller *k = &c->syncer->syncer;
	_cleanup_free_ char *stored = last ? units_format_bytes(last->stored_bytes) : NULL;
	_cleanup_free_ char *result = last ? str_printf("%u backup%s copied to %s, which needed %s there", last->copied,
							last->copied == 1 ? " was" : "s were", c->into, stored)
					   : NULL;

	finish_repo_sync(c, rc < 0 ? err->text : NULL, result);
	controller_job_ended(k);
}

/* The job borrows from the model. */
static bool fill_repo_sync_job(const struct model *m, const struct sync_job *c, Gantry__BackupJob *job)
{
	job->verb = GANTRY__BACKUP_VERB__BACKUP_VERB_SYNC;
	job->repository = model_backup_repository(m, c->name);
	job->into = model_backup_repository(m, c->into);
	job->cluster_uuid = m->state->cluster_uuid;
	job->cluster_restore_ms = backup_owner_restore_ms(m->state);
	job->plans = m->state->plans;
	job->n_plans = c->prunes ? m->state->n_plans : 0; /* a backup without a plan is kept */
	return job->repository && job->into;
}

static void start_repo_sync(struct repo_syncer *k, const char *name, const char *into, uint64_t task_id)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_repo_sync_progress,
								  .on_end = on_repo_sync_exit};
	const struct model *m = cluster_node_model(k->syncer.node);
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	struct sync_job *c = mem_alloc(sizeof(*c));
	_cleanup_free_ char *run =
		str_printf("%.36s sync %.60s", m->state->cluster_uuid, cluster_node_local_host_name(k->syncer.node));
	struct err err = {0};

	*c = (struct sync_job){.syncer = k,
			       .next = k->syncs,
			       .name = str_dup(name),
			       .into = str_dup(into),
			       .prunes = !model_backup_is_in_use(m, into, NULL, 0),
			       .begun_ms = clock_wall_ms(),
			       .started_ms = uv_now(k->syncer.loop),
			       .progress = GANTRY__MIGRATION_PROGRESS__INIT};
	c->progress.task_id = task_id;
	c->progress.note = (char *)"copied";
	k->syncs = c;
	job.run = run;
	if (!fill_repo_sync_job(m, c, &job))
		finish_repo_sync(c, "there is no such repository", NULL);
	else if (controller_start_backup_helper(&k->syncer, &job, &callbacks, c, &c->program, &err) < 0)
		finish_repo_sync(c, err.text, NULL);
}

static void cancel_repo_sync(struct sync_job *c)
{
	if (!c->program || c->unwanted)
		return;
	c->unwanted = true;
	backup_program_stop(c->program);
}

void repo_syncer_progress(const struct repo_syncer *k, Gantry__HostSoft *soft)
{
	for (struct sync_job *c = k->syncs; c; c = c->next)
		if (c->progress.task_id)
			PB_APPEND(soft, progress, &c->progress);
}

/* ---- what is due ------------------------------------------------------------------ */

/* The sync that a user has asked for takes the place of the one that was due. */
static bool is_repo_sync_wanted(const struct model *m, const struct sync_job *c)
{
	const Gantry__Task *task = model_repository_sync_task(m, c->name, c->into);
	const Gantry__Repository *r = model_backup_repository(m, c->name);

	if (c->prunes && model_backup_is_in_use(m, c->into, NULL, 0))
		return false; /* it begins again, without pruning */
	if (task || c->progress.task_id)
		return task && task->id == c->progress.task_id;
	return r && r->sync && strcmp(r->sync->into, c->into) == 0;
}

static bool is_repo_sync_due(const Gantry__RepositorySync *sync)
{
	uint64_t now = clock_wall_ms();

	return wall_time_is_due(sync->good_ms, sync->every_s * 1000ull, now) &&
	       wall_time_is_due(sync->tried_ms, RETRY_MS, now);
}

static void start_repo_sync_if_idle(struct repo_syncer *k, const char *name, const char *into, uint64_t task_id)
{
	const struct sync_job *c = k->syncs;

	while (c && (strcmp(c->name, name) != 0 || strcmp(c->into, into) != 0))
		c = c->next;
	if (!c)
		start_repo_sync(k, name, into, task_id);
}

static void on_repo_sync_timer(uv_timer_t *timer)
{
	struct repo_syncer *k = timer->data;
	const struct model *m = cluster_node_model(k->syncer.node);
	const Gantry__ClusterModel *s = m->state;
	bool leads = cluster_node_is_leader(k->syncer.node);

	/* A new leader makes its own syncs. */
	for (struct sync_job *c = k->syncs; c; c = c->next)
		if (!leads || !is_repo_sync_wanted(m, c))
			cancel_repo_sync(c);
	for (size_t i = 0; leads && i < s->n_tasks; i++)
		if (s->tasks[i]->kind == GANTRY__TASK_KIND__TASK_KIND_REPOSITORY_SYNC &&
		    s->tasks[i]->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
			start_repo_sync_if_idle(k, s->tasks[i]->repository, s->tasks[i]->into, s->tasks[i]->id);
	for (size_t i = 0; leads && i < s->n_repositories; i++) {
		const Gantry__Repository *r = s->repositories[i];

		if (r->sync && is_repo_sync_due(r->sync) && !model_repository_sync_task(m, r->name, r->sync->into))
			start_repo_sync_if_idle(k, r->name, r->sync->into, 0);
	}
}

struct repo_syncer *repo_syncer_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct repo_syncer *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->syncer, loop, node, POLL_MS, on_repo_sync_timer);
	return k;
}

void repo_syncer_close(struct repo_syncer *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->syncer, on_closed, data);
	for (struct sync_job *c = k->syncs; c; c = c->next)
		cancel_repo_sync(c);
}

void repo_syncer_free(struct repo_syncer *k)
{
	free(k);
}
