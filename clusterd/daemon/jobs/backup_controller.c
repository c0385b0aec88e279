#include "clusterd/daemon/jobs/backup_controller.h"

#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/backup_owner.h"
#include "lib/cluster/backup_plan.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/jobs/controller.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "lib/cluster/repository_kind.h"
#include "lib/cluster/settings.h"
#include "lib/cluster/wall_time.h"

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x
#define POLL_MS 5000
#define REPORT_MS 1000		 /* for a report to reach the model, in which its job is still due */
#define RETRY_MS 60000		 /* after a failure */
#define VERIFY_RETRY_MS 21600000 /* it begins again with the first backup */
#define PROBE_INTERVAL_MS 3600000
#define GC_INTERVAL_MS 86400000

/* The work on one repository: one that does not respond delays no other. Each has a second one for its verification,
 * which takes hours. */
struct repository_job {
	struct repository_job *next;
	struct controller *controller;
	char *repository;
	bool verifies;
	struct backup_program *program;	     /* NULL: no job runs */
	Gantry__CmdRepositoryReport *report; /* of that job */
	Gantry__CmdBackupCounted
		*counted;	      /* of the record that is pruned; NULL: the job is about the whole repository */
	struct backup_entry *backups; /* of the record; after LIST those that are deleted, the last one first */
	size_t n;
	size_t domain; /* the position of the last one that was pruned: one that keeps failing holds up no other */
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
		log_debug("reporting on a repository: %s", result->text);
}

static void reset_repo_job(struct repository_job *u)
{
	if (u->counted)
		gantry__cmd_backup_counted__free_unpacked(u->counted, NULL);
	u->counted = NULL;
	free(TAKE_PTR(u->backups));
	u->n = 0;
}

/* ---- jobs ---------------------------------------------------------------------- */

static void on_repo_job_output(void *data, const Gantry__BackupStep *step);
static void on_repo_job_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err);

/* error: NULL if the job has succeeded. */
static void report_repo_job(struct repository_job *u, const char *error)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	uint64_t wait_ms = REPORT_MS;

	command.body_case = GANTRY__COMMAND__BODY_REPOSITORY_REPORT;
	command.repository_report = u->report;
	pb_set_string(&u->report->error, error);
	cluster_node_propose(u->controller->node, &command, on_repo_proposal_result, NULL);
	/* A GC that has failed is not due again today. */
	if (error && u->report->verb != VERB(GC))
		wait_ms = u->verifies ? VERIFY_RETRY_MS : RETRY_MS;
	u->retry_ms = uv_now(u->controller->loop) + wait_ms;
	if (error)
		reset_repo_job(u);
}

static void start_repo_job(struct repository_job *u, Gantry__BackupVerb verb, uint64_t time_ms)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_repo_job_output,
								  .on_end = on_repo_job_exit};
	const Gantry__ClusterModel *s = current_cluster_model(u)->state;
	_cleanup_free_ char *run =
		str_printf("%.36s verify %.60s", s->cluster_uuid, cluster_node_local_host_name(u->controller->node));
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct err err = {0};

	job.verb = verb;
	job.run = run;
	job.bandwidth_bytes_per_s = SETTING(s, BACKUP_BANDWIDTH);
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
	gantry__cmd_repository_report__free_unpacked(u->report, NULL);
	u->report = model_repository_report_new(&job);
	if (controller_start_backup_helper(u->controller, &job, &callbacks, u, &u->program, &err) < 0)
		report_repo_job(u, err.text);
}

static void on_repo_job_output(void *data, const Gantry__BackupStep *step)
{
	struct repository_job *u = data;
	const Gantry__ClusterModel *s = current_cluster_model(u)->state;
	const Gantry__Backup *b = step->backup;

	model_repository_report_add_step(u->report, step);
	/* Another cluster may have the same domain, and a plan of the same name. */
	if (u->report->verb != VERB(LIST) || !b || step->n_damage || strcmp(b->plan, u->counted->plan) != 0 ||
	    !backup_is_owned_by(b, s->cluster_uuid, backup_owner_restore_ms(s)))
		return;
	u->backups = mem_realloc(u->backups, mem_round_up_array_capacity(u->n + 1) * sizeof(*u->backups));
	u->backups[u->n++] = (struct backup_entry){.sequence = b->sequence, .time_ms = b->time_ms};
}

/* Leaves only the backups to be deleted in the list, and counts the others. */
static void select_backups_to_prune(struct repository_job *u, const Gantry__Repository *r)
{
	const Gantry__BackupPlan *plan = model_backup_plan(current_cluster_model(u), u->counted->plan);
	const char *uuid = u->counted->uuid;
	size_t n = 0;

	qsort(u->backups, u->n, sizeof(*u->backups), backup_entry_compare);
	for (size_t i = 0; i < u->n; i++)
		u->backups[i].damaged = repository_backup_may_be_damaged(r, uuid, u->backups[i].time_ms);
	/* A plan that has got another repository leaves its backups in this one alone. */
	backup_plan_apply_retention(plan && strcmp(plan->repository, r->name) == 0 ? plan : NULL, u->backups, u->n,
				    clock_wall_ms(), time_zone_utc_offset_s);
	for (size_t i = 0; i < u->n; i++) {
		const struct backup_entry *b = &u->backups[i];
		bool locked = r->lock_days && b->time_ms + r->lock_days * UINT64_C(86400000) > clock_wall_ms();

		if (!u->counted->good_ms && !repository_backup_is_damaged(r, uuid, b->time_ms)) {
			u->counted->good_ms = b->time_ms;
			u->counted->sequence = b->sequence;
		}
		if (b->retained || locked ||
		    model_backup_is_in_use(current_cluster_model(u), r->name, uuid, b->time_ms))
			u->counted->kept++;
		else
			u->backups[n++] = *b;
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

static void on_repo_job_success(struct repository_job *u, const Gantry__BackupStep *last)
{
	const Gantry__Repository *r = model_backup_repository(current_cluster_model(u), u->repository);

	if (r && u->n && u->report->verb == VERB(LIST))
		select_backups_to_prune(u, r);
	model_repository_report_add_step(u->report, last);
	report_repo_job(u, NULL);
	if (last->freed_bytes)
		log_info("repository %s: %llu MiB of deleted backups are free", u->repository,
			 (unsigned long long)last->freed_bytes >> 20);
	if (u->counted && u->n) {
		start_repo_job(u, VERB(DELETE), u->backups[--u->n].time_ms);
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
	if (u->controller->on_closed || rc == -ECANCELED)
		reset_repo_job(u);
	else if (rc < 0)
		report_repo_job(u, err->text);
	else
		on_repo_job_success(u, last);
	controller_job_ended(u->controller);
}

/* ---- what is due ------------------------------------------------------------------ */

static void start_backup_pruning(struct repository_job *u, const Gantry__BackupRecord *r, const char *uuid)
{
	u->counted = PB_NEW(Gantry__CmdBackupCounted, gantry__cmd_backup_counted__init);
	pb_set_string(&u->counted->uuid, uuid);
	pb_set_string(&u->counted->repository, r->repository);
	pb_set_string(&u->counted->plan, r->plan);
	u->counted->seen_ms = r->good_ms;
	start_repo_job(u, VERB(LIST), 0);
}

static void start_due_repo_job(struct repository_job *u, const Gantry__Repository *repository)
{
	const struct model *m = current_cluster_model(u);
	const Gantry__RepositoryStatus *status = repository_get_status(repository);
	uint64_t now_ms = clock_wall_ms(), verify_ms = SETTING(m->state, BACKUP_VERIFY_EVERY) * 1000;
	const Gantry__BackupRecord *r;

	if (u->program || uv_now(u->controller->loop) < u->retry_ms)
		return;
	if (u->verifies) {
		if (verify_ms && wall_time_is_due(status->last_verify_ms, verify_ms, now_ms))
			start_repo_job(u, VERB(VERIFY), 0);
	} else if (wall_time_is_due(status->last_gc_ms, GC_INTERVAL_MS, now_ms)) {
		start_repo_job(u, VERB(GC), 0);
	} else if ((r = model_next_uncounted_backups(m, u->repository, &u->domain))) {
		start_backup_pruning(u, r, model_domain_of_backups_at(m, u->domain)->spec->uuid);
	} else if (*repository->id && wall_time_is_due(status->last_probe_ms, PROBE_INTERVAL_MS, now_ms)) {
		start_repo_job(u, VERB(PROBE), 0); /* without an ID it would create a missing repository */
	}
}

static struct repository_job *get_repository_job(struct backup_controller *k, const char *repository, bool verifies)
{
	struct repository_job *u = k->first;

	while (u && (strcmp(u->repository, repository) != 0 || u->verifies != verifies))
		u = u->next;
	if (u)
		return u;
	u = mem_alloc(sizeof(*u));
	u->controller = &k->controller;
	u->repository = str_dup(repository);
	u->verifies = verifies;
	u->next = k->first;
	return k->first = u;
}

static void on_backup_controller_timer(uv_timer_t *timer)
{
	struct backup_controller *k = timer->data;
	const Gantry__ClusterModel *s = cluster_node_model(k->controller.node)->state;
	bool leads = cluster_node_is_leader(k->controller.node);

	/* A new leader begins its own verification. */
	for (struct repository_job *u = k->first; u; u = u->next)
		if (u->program && u->verifies &&
		    (!leads || !SETTING(s, BACKUP_VERIFY_EVERY) ||
		     !model_backup_repository(current_cluster_model(u), u->repository)))
			backup_program_stop(u->program);
	for (size_t i = 0; leads && i < s->n_repositories; i++) {
		start_due_repo_job(get_repository_job(k, s->repositories[i]->name, false), s->repositories[i]);
		start_due_repo_job(get_repository_job(k, s->repositories[i]->name, true), s->repositories[i]);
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
		gantry__cmd_repository_report__free_unpacked(u->report, NULL);
		free(u->repository);
		free(u);
	}
	free(k);
}
