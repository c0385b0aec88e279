#include "clusterd/daemon/jobs/backup_keeper.h"

#include <stdlib.h>
#include <string.h>

#include "lib/cluster/backup_plan.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/jobs/keeper.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define LOOK_MS 5000
#define RETRY_MS 600000 /* after a failure */
#define GC_INTERVAL_MS 86400000

/* The work on one repository: one that does not respond delays no other. */
struct upkeep {
	struct upkeep *next;
	struct keeper *keeper;
	char *repository;
	struct backup_program *program; /* NULL: no job runs */
	Gantry__BackupVerb verb;
	Gantry__CmdBackupCounted *counted; /* of the record in hand; NULL: a garbage collection */
	uint64_t *times_ms;		   /* of its backups; after LIST those that are deleted, the last one first */
	size_t n;
	uint64_t retry_ms;
};

struct backup_keeper {
	struct keeper keeper;
	struct upkeep *first;
};

static const struct model *model_of(const struct upkeep *u)
{
	return cluster_node_model(u->keeper->node);
}

static void on_proposed(void *data, const Gantry__CommandResult *result)
{
	/* What was refused is out of date, and looked at again. */
	if (result->status != STATUS(OK))
		log_debug("counting backups: %s", result->text);
}

static void forget(struct upkeep *u)
{
	if (u->counted)
		gantry__cmd_backup_counted__free_unpacked(u->counted, NULL);
	u->counted = NULL;
	free(u->times_ms);
	u->times_ms = NULL;
	u->n = 0;
}

/* ---- jobs ---------------------------------------------------------------------- */

static void on_step(void *data, const Gantry__BackupStep *step);
static void on_end(void *data, int rc, const Gantry__BackupStep *last, const struct err *err);

static void failed(struct upkeep *u, const char *why)
{
	log_warning("repository %s: its old backups cannot be deleted now: %s", u->repository, why);
	u->retry_ms = uv_now(u->keeper->loop) + RETRY_MS;
	forget(u);
}

static void start(struct upkeep *u, Gantry__BackupVerb verb, uint64_t time_ms)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_step, .on_end = on_end};
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct err err = {0};

	job.verb = u->verb = verb;
	job.repository = model_repository(model_of(u), u->repository);
	/* It has been removed. */
	if (!job.repository) {
		forget(u);
		return;
	}
	if (u->counted) {
		backup.domain_uuid = u->counted->uuid;
		backup.time_ms = time_ms;
		job.backup = &backup;
	}
	if (keeper_run(u->keeper, &job, &callbacks, u, &u->program, &err) < 0)
		failed(u, err.text);
}

static void on_step(void *data, const Gantry__BackupStep *step)
{
	struct upkeep *u = data;

	if (u->verb != GANTRY__BACKUP_VERB__BACKUP_VERB_LIST || !step->backup || step->n_damage ||
	    strcmp(step->backup->plan, u->counted->plan) != 0)
		return;
	u->times_ms = mem_realloc(u->times_ms, mem_room(u->n + 1) * sizeof(*u->times_ms));
	u->times_ms[u->n++] = step->backup->time_ms;
}

static int newest_first(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x > y ? -1 : x < y;
}

/* Leaves only the backups to be deleted in the list, and counts the others. */
static void choose(struct upkeep *u)
{
	const Gantry__BackupPlan *plan = model_backup_plan(model_of(u), u->counted->plan);
	const Gantry__Repository *r = model_repository(model_of(u), u->repository);
	uint64_t lock_ms = r ? r->lock_days * UINT64_C(86400000) : 0;
	_cleanup_free_ bool *keeps = mem_alloc(u->n + 1);
	size_t n = 0;

	qsort(u->times_ms, u->n, sizeof(*u->times_ms), newest_first);
	backup_plan_keeps(plan ? plan->keep : NULL, u->times_ms, u->n, cluster_node_zone_s(), keeps);
	u->counted->good_ms = u->n ? u->times_ms[0] : 0;
	for (size_t i = 0; i < u->n; i++) {
		if (keeps[i] || u->times_ms[i] + lock_ms > clock_wall_ms() ||
		    model_backup_is_read(model_of(u), u->repository, u->counted->uuid, u->times_ms[i]))
			u->counted->kept++;
		else
			u->times_ms[n++] = u->times_ms[i];
	}
	u->n = n;
}

static void report(struct upkeep *u)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;

	command.body_case = GANTRY__COMMAND__BODY_BACKUP_COUNTED;
	command.backup_counted = u->counted;
	cluster_node_propose(u->keeper->node, &command, on_proposed, NULL);
}

static void go_on(struct upkeep *u, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	if (rc < 0) {
		failed(u, err->text);
		return;
	}
	if (last->freed_bytes)
		log_info("repository %s: %llu MiB of deleted backups are free", u->repository,
			 (unsigned long long)last->freed_bytes >> 20);
	if (u->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_LIST)
		choose(u);
	if (u->counted && u->n) {
		start(u, GANTRY__BACKUP_VERB__BACKUP_VERB_DELETE, u->times_ms[--u->n]);
		return;
	}
	if (u->counted)
		report(u);
	forget(u);
}

static void on_end(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct upkeep *u = data;

	u->program = NULL;
	if (!u->keeper->on_closed)
		go_on(u, rc, last, err);
	keeper_job_ended(u->keeper);
}

/* ---- what is due ------------------------------------------------------------------ */

static const Gantry__BackupRecord *next_to_count(const struct upkeep *u, const char **ret_uuid)
{
	const Gantry__ClusterModel *s = model_of(u)->state;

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

static void count(struct upkeep *u, const Gantry__BackupRecord *r, const char *uuid)
{
	u->counted = PB_NEW(Gantry__CmdBackupCounted, gantry__cmd_backup_counted__init);
	pb_set_string(&u->counted->uuid, uuid);
	pb_set_string(&u->counted->repository, r->repository);
	pb_set_string(&u->counted->plan, r->plan);
	u->counted->seen_ms = r->good_ms;
	start(u, GANTRY__BACKUP_VERB__BACKUP_VERB_LIST, 0);
}

static void run_gc(struct upkeep *u)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdRepositoryGcStarted started = GANTRY__CMD_REPOSITORY_GC_STARTED__INIT;

	command.body_case = GANTRY__COMMAND__BODY_REPOSITORY_GC_STARTED;
	command.repository_gc_started = &started;
	started.name = u->repository;
	cluster_node_propose(u->keeper->node, &command, on_proposed, NULL);
	start(u, GANTRY__BACKUP_VERB__BACKUP_VERB_GC, 0);
}

static struct upkeep *upkeep_of(struct backup_keeper *k, const char *repository)
{
	struct upkeep *u = k->first;

	while (u && strcmp(u->repository, repository) != 0)
		u = u->next;
	if (u)
		return u;
	u = mem_alloc(sizeof(*u));
	u->keeper = &k->keeper;
	u->repository = str_dup(repository);
	u->next = k->first;
	return k->first = u;
}

static void on_timer(uv_timer_t *timer)
{
	struct backup_keeper *k = timer->data;
	const Gantry__ClusterModel *s = cluster_node_model(k->keeper.node)->state;

	for (size_t i = 0; cluster_node_leads(k->keeper.node) && i < s->n_repositories; i++) {
		struct upkeep *u = upkeep_of(k, s->repositories[i]->name);
		const Gantry__BackupRecord *r;
		const char *uuid;

		if (u->program || uv_now(k->keeper.loop) < u->retry_ms)
			continue;
		r = next_to_count(u, &uuid);
		if (r)
			count(u, r, uuid);
		else if (s->repositories[i]->last_gc_ms + GC_INTERVAL_MS <= clock_wall_ms())
			run_gc(u);
	}
}

/* ---- life ------------------------------------------------------------------------- */

struct backup_keeper *backup_keeper_new(uv_loop_t *loop, struct cluster_node *node)
{
	struct backup_keeper *k = mem_alloc(sizeof(*k));

	keeper_start(&k->keeper, loop, node, LOOK_MS, on_timer);
	return k;
}

void backup_keeper_close(struct backup_keeper *k, void (*on_closed)(void *data), void *data)
{
	keeper_close(&k->keeper, on_closed, data);
	for (struct upkeep *u = k->first; u; u = u->next)
		if (u->program)
			backup_program_end(u->program);
}

void backup_keeper_free(struct backup_keeper *k)
{
	for (struct upkeep *u = k->first, *next; u; u = next) {
		next = u->next;
		forget(u);
		free(u->repository);
		free(u);
	}
	free(k);
}
