#include "clusterd/daemon/jobs/backup_controller.h"

#include <stdlib.h>
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define POLL_MS 5000
#define RETRY_MS 600000 /* after a failure */
#define GC_INTERVAL_MS 86400000

/* The work on one repository: one that does not respond delays no other. */
struct repository_job {
	struct repository_job *next;
	struct controller *controller;
	char *repository;
	struct backup_program *program; /* NULL: no job runs */
	Gantry__BackupVerb verb;
	Gantry__CmdBackupCounted *counted; /* of the record in hand; NULL: a garbage collection */
	uint64_t *times_ms;		   /* of its backups; after LIST those that are deleted, the last one first */
	size_t n;
	uint64_t retry_ms;
};

struct backup_controller {
	struct controller controller;
	struct repository_job *first;
};

static const struct model *current_cluster_model(const struct repository_job *u)
{
	return cluster_node_model(u->controller->node);
}

static void on_repo_proposal_result(void *data, const Gantry__CommandResult *result)
{
	/* What was refused is out of date, and looked at again. */
	if (result->status != STATUS(OK))
		log_debug("counting backups: %s", result->text);
}

static void reset_repo_job(struct repository_job *u)
{
	if (u->counted)
		gantry__cmd_backup_counted__free_unpacked(u->counted, NULL);
	u->counted = NULL;
	free(u->times_ms);
	u->times_ms = NULL;
	u->n = 0;
}

/* ---- jobs ---------------------------------------------------------------------- */

static void on_repo_job_output(void *data, const Gantry__BackupStep *step);
static void on_repo_job_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err);

static void fail_repo_job(struct repository_job *u, const char *why)
{
	log_warning("repository %s: its old backups cannot be deleted now: %s", u->repository, why);
	u->retry_ms = uv_now(u->controller->loop) + RETRY_MS;
	reset_repo_job(u);
}

static void start_repo_job(struct repository_job *u, Gantry__BackupVerb verb, uint64_t time_ms)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_repo_job_output,
								  .on_end = on_repo_job_exit};
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct err err = {0};

	job.verb = u->verb = verb;
	job.repository = model_backup_repository(current_cluster_model(u), u->repository);
	/* It has been removed. */
	if (!job.repository) {
		reset_repo_job(u);
		return;
	}
	if (u->counted) {
		backup.domain_uuid = u->counted->uuid;
		backup.time_ms = time_ms;
		job.backup = &backup;
	}
	if (controller_start_backup_helper(u->controller, &job, &callbacks, u, &u->program, &err) < 0)
		fail_repo_job(u, err.text);
}

static void on_repo_job_output(void *data, const Gantry__BackupStep *step)
{
	struct repository_job *u = data;

	if (u->verb != GANTRY__BACKUP_VERB__BACKUP_VERB_LIST || !step->backup || step->n_damage ||
	    strcmp(step->backup->plan, u->counted->plan) != 0)
		return;
	u->times_ms = mem_realloc(u->times_ms, mem_round_up_array_capacity(u->n + 1) * sizeof(*u->times_ms));
	u->times_ms[u->n++] = step->backup->time_ms;
}

static int compare_backups_newest_first(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x > y ? -1 : x < y;
}

/* Leaves only the backups to be deleted in the list, and counts the others. */
static void select_backups_to_prune(struct repository_job *u)
{
	const Gantry__BackupPlan *plan = model_backup_plan(current_cluster_model(u), u->counted->plan);
	const Gantry__Repository *r = model_backup_repository(current_cluster_model(u), u->repository);
	uint64_t lock_ms = r ? r->lock_days * UINT64_C(86400000) : 0;
	_cleanup_free_ bool *keeps = mem_alloc(u->n + 1);
	size_t n = 0;

	qsort(u->times_ms, u->n, sizeof(*u->times_ms), compare_backups_newest_first);
	backup_plan_mark_retained(plan ? plan->keep : NULL, u->times_ms, u->n, time_zone_utc_offset_s, keeps);
	u->counted->good_ms = u->n ? u->times_ms[0] : 0;
	for (size_t i = 0; i < u->n; i++) {
		if (keeps[i] || u->times_ms[i] + lock_ms > clock_wall_ms() ||
		    model_backup_is_in_use(current_cluster_model(u), u->repository, u->counted->uuid, u->times_ms[i]))
			u->counted->kept++;
		else
			u->times_ms[n++] = u->times_ms[i];
	}
	u->n = n;
}

static void report_backup_count(struct repository_job *u)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;

	command.body_case = GANTRY__COMMAND__BODY_BACKUP_COUNTED;
	command.backup_counted = u->counted;
	cluster_node_propose(u->controller->node, &command, on_repo_proposal_result, NULL);
}

static void continue_backup_pruning(struct repository_job *u, int rc, const Gantry__BackupStep *last,
				    const struct err *err)
{
	if (rc < 0) {
		fail_repo_job(u, err->text);
		return;
	}
	if (last->freed_bytes)
		log_info("repository %s: %llu MiB of deleted backups are free", u->repository,
			 (unsigned long long)last->freed_bytes >> 20);
	if (u->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_LIST)
		select_backups_to_prune(u);
	if (u->counted && u->n) {
		start_repo_job(u, GANTRY__BACKUP_VERB__BACKUP_VERB_DELETE, u->times_ms[--u->n]);
		return;
	}
	if (u->counted)
		report_backup_count(u);
	reset_repo_job(u);
}

static void on_repo_job_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct repository_job *u = data;

	u->program = NULL;
	if (!u->controller->on_closed)
		continue_backup_pruning(u, rc, last, err);
	controller_job_ended(u->controller);
}

/* ---- what is due ------------------------------------------------------------------ */

static const Gantry__BackupRecord *next_uncounted_backup_record(const struct repository_job *u, const char **ret_uuid)
{
	const Gantry__ClusterModel *s = current_cluster_model(u)->state;

	for (size_t i = 0; i < s->n_domains; i++) {
		for (size_t b = 0; b < s->domains[i]->n_backups; b++) {
			const Gantry__BackupRecord *r = s->domains[i]->backups[b];

			if (r->counted || !r->good_ms || strcmp(r->repository, u->repository) != 0)
				continue;
			*ret_uuid = s->domains[i]->spec->uuid;
			return r;
		}
	}
	return NULL;
}

static void start_backup_pruning(struct repository_job *u, const Gantry__BackupRecord *r, const char *uuid)
{
	u->counted = PB_NEW(Gantry__CmdBackupCounted, gantry__cmd_backup_counted__init);
	pb_set_string(&u->counted->uuid, uuid);
	pb_set_string(&u->counted->repository, r->repository);
	pb_set_string(&u->counted->plan, r->plan);
	u->counted->seen_ms = r->good_ms;
	start_repo_job(u, GANTRY__BACKUP_VERB__BACKUP_VERB_LIST, 0);
}

static void run_repository_gc(struct repository_job *u)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdRepositoryGcStarted started = GANTRY__CMD_REPOSITORY_GC_STARTED__INIT;

	command.body_case = GANTRY__COMMAND__BODY_REPOSITORY_GC_STARTED;
	command.repository_gc_started = &started;
	started.name = u->repository;
	cluster_node_propose(u->controller->node, &command, on_repo_proposal_result, NULL);
	start_repo_job(u, GANTRY__BACKUP_VERB__BACKUP_VERB_GC, 0);
}

static struct repository_job *get_repository_job(struct backup_controller *k, const char *repository)
{
	struct repository_job *u = k->first;

	while (u && strcmp(u->repository, repository) != 0)
		u = u->next;
	if (u)
		return u;
	u = mem_alloc(sizeof(*u));
	u->controller = &k->controller;
	u->repository = str_dup(repository);
	u->next = k->first;
	return k->first = u;
}

static void on_backup_controller_timer(uv_timer_t *timer)
{
	struct backup_controller *k = timer->data;
	const Gantry__ClusterModel *s = cluster_node_model(k->controller.node)->state;

	for (size_t i = 0; cluster_node_is_leader(k->controller.node) && i < s->n_repositories; i++) {
		struct repository_job *u = get_repository_job(k, s->repositories[i]->name);
		const Gantry__BackupRecord *r;
		const char *uuid;

		if (u->program || uv_now(k->controller.loop) < u->retry_ms)
			continue;
		r = next_uncounted_backup_record(u, &uuid);
		if (r)
			start_backup_pruning(u, r, uuid);
		else if (s->repositories[i]->last_gc_ms + GC_INTERVAL_MS <= clock_wall_ms())
			run_repository_gc(u);
	}
}

/* ---- life ------------------------------------------------------------------------- */

struct backup_controller *backup_controller_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct backup_controller *k = mem_alloc(sizeof(*k));

	controller_start_poll_timer(&k->controller, loop, node, POLL_MS, on_backup_controller_timer);
	return k;
}

void backup_controller_close(struct backup_controller *k, void (*on_closed)(void *data), void *data)
{
	controller_close(&k->controller, on_closed, data);
	for (struct repository_job *u = k->first; u; u = u->next)
		if (u->program)
			backup_program_stop(u->program);
}

void backup_controller_free(struct backup_controller *k)
{
	for (struct repository_job *u = k->first, *next; u; u = next) {
		next = u->next;
		reset_repo_job(u);
		free(u->repository);
		free(u);
	}
	free(k);
}
