/* gantry-backup: carries out one operation on a repository of backups for gantry-agent (proto/backup.proto). A process
 * of its own, because a repository that does not answer may block it for any time. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/clock.h"
#include "lib/cluster/wall_time.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/replication.h"
#include "storage/backup/program/verbs.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/cluster/repository_kind.h"
#include "lib/pb/pb.h"

static int report_repository_header(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last,
				    struct err *err)
{
	last->mark = pb_clone(repo_get_header(repo));
	if (repo_has_recorded_damage(repo, repository_get_status(job->repository)->last_verify_ms,
				     clock_wall_ms() + WALL_TIME_SKEW_MS))
		pb_string_append(&last->damage, &last->n_damage,
				 "damaged chunks were found after its last verification");
	/* A repository that is being added has no ID yet, and may be read-only. */
	return *job->repository->id ? repo_retire_previous_key(repo, err) : 0;
}

/* One step a backup; of those that cannot be read only the name and the reason. */
static int report_listed_backup(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
				const struct err *why)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	step.backup = b ? pb_clone(b) : PB_NEW(Gantry__Backup, gantry__backup__init);
	for (size_t i = 0; i < step.backup->n_disks; i++)
		pb_set_bytes(&step.backup->disks[i]->index, NULL, 0);
	pb_set_bytes(&step.backup->firmware, NULL, 0);
	if (!b) {
		pb_set_string(&step.backup->domain_uuid, domain_uuid);
		step.backup->time_ms = time_ms;
		step.n_damage = 1;
		step.damage = &(char *){(char *)why->text};
	}
	job_report_backup_progress(&step);
	gantry__backup__free_unpacked(step.backup, NULL);
	return job_backup_is_cancelled() ? -ECANCELED : 0;
}

static int list_backups(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	return repo_list_backups(repo, job->backup ? job->backup->domain_uuid : NULL, report_listed_backup, NULL, err);
}

static int show_backup_manifest(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last,
				struct err *err)
{
	return repo_read_manifest(repo, job->backup->domain_uuid, job->backup->time_ms, &last->backup, err);
}

struct other_backup_search {
	const Gantry__Repository *repository;
	Gantry__Backup *deleted;
	bool found;
};

/* A backup from another cluster, such as that of a drill, has other data. */
static int note_other_good_backup(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
				  const struct err *why)
{
	struct other_backup_search *s = data;

	s->found |= b && time_ms != s->deleted->time_ms && strcmp(b->cluster_uuid, s->deleted->cluster_uuid) == 0 &&
		    !repository_backup_is_damaged(s->repository, domain_uuid, time_ms);
	return 0;
}

/* Also protects a last backup that is damaged, unless not even its manifest can be read. */
static int check_not_last_backup(const Gantry__BackupJob *job, struct repo *repo, struct err *err)
{
	struct other_backup_search s = {.repository = job->repository};
	int rc = repo_read_manifest(repo, job->backup->domain_uuid, job->backup->time_ms, &s.deleted, err);

	if (rc)
		return repo_error_is_damage(rc) ? 0 : rc;
	rc = repo_list_backups(repo, job->backup->domain_uuid, note_other_good_backup, &s, err);
	if (!rc && !s.found)
		rc = err_set_status(err, EBUSY, GANTRY__STATUS__STATUS_NEEDS_FORCE,
				    "repository '%s' has no other good backup of '%s': --force deletes the last one",
				    job->repository->name, s.deleted->domain_name);
	gantry__backup__free_unpacked(s.deleted, NULL);
	return rc;
}

static int delete_backup(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	int rc = job->keeps_last ? check_not_last_backup(job, repo, err) : 0;

	return rc ?: repo_delete_backup(repo, job->backup->domain_uuid, job->backup->time_ms, err);
}

static int run_repo_gc(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	uint64_t waiting;
	int rc = repo_gc(repo, &last->freed_bytes, &waiting, err);

	step.damage = &(char *){err->text};
	step.n_damage = 1;
	if (rc == -EBADMSG)
		job_report_backup_progress(&step);
	return rc;
}

static const struct {
	int (*run)(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
	int (*begin)(struct repo *repo, const char *who, struct err *err); /* of the run; NULL: it needs none */
} verbs[] = {
	[GANTRY__BACKUP_VERB__BACKUP_VERB_PROBE] = {report_repository_header},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_CREATE] = {backup_create, repo_session_begin},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_LIST] = {list_backups},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_SHOW] = {show_backup_manifest},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_DELETE] = {delete_backup},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_VERIFY] = {backup_verify, repo_session_begin_unregistered},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_GC] = {run_repo_gc},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_SERVE] = {backup_serve_over_nbd}, /* the plugin begins a run of its own */
	[GANTRY__BACKUP_VERB__BACKUP_VERB_FILES] = {backup_browse_files},   /* so do the plugins here */
	[GANTRY__BACKUP_VERB__BACKUP_VERB_WRITE] = {backup_restore_to_volume, repo_session_begin_read},
	[GANTRY__BACKUP_VERB__BACKUP_VERB_SYNC] = {backup_sync_repositories, repo_session_begin_read},
};

static int run_repository_job(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	struct repo *repo;
	int rc;

	/* Also if the repository cannot be opened any more. */
	if (job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_RECOVER)
		return repo_roll_back_objects_to_time(job->repository, job->since_ms, &last->recovered, err);
	if (job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_CHANGE_KEY)
		return repo_add_key(job->repository, &job->new_key, err);
	if (job->dry_run)
		return repo_check_usable(job->repository, err);
	rc = repo_open(job->repository, job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_PROBE, &repo, err);
	if (rc)
		return rc;
	if (verbs[job->verb].begin)
		rc = verbs[job->verb].begin(repo, job->run, err);
	if (!rc) {
		rc = verbs[job->verb].run(job, repo, last, err);
		/* The first error says more than one about the end of the run. */
		if (verbs[job->verb].begin)
			repo_session_end(repo, NULL);
	}
	if (!rc)
		repo_get_space(repo, &last->capacity_bytes, &last->free_bytes);
	repo_close(repo);
	return rc;
}

/* A round can be interrupted anywhere, and a failover waits for the end of the receiver. */
static void exit_replication_immediately(void)
{
	_exit(1);
}

static int run_replication_job(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err)
{
	if (job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_SEND)
		return replication_send(job, last, err);
	return job->verb == GANTRY__BACKUP_VERB__BACKUP_VERB_RECEIVE ? replication_receive(job, last, err)
								     : replication_finalize_replica(job, last, err);
}

int main(int argc, char **argv)
{
	Gantry__BackupStep *last = PB_NEW(Gantry__BackupStep, gantry__backup_step__init);
	Gantry__BackupJob *job = NULL;
	struct err err = {0};
	int rc;

	if (argc > 1 || isatty(STDIN_FILENO)) {
		fputs("gantry-backup is started by gantry-agent; use 'clusterctl backup create'\n", stderr);
		return 64;
	}
	signal(SIGPIPE, SIG_IGN);
	fault_injection_init();
	rc = job_read_backup_request(STDIN_FILENO, &job, &err);
	if (!rc) {
		job_watch_for_backup_cancel(NULL, job->round ? exit_replication_immediately : NULL);
		rc = job->round ? run_replication_job(job, last, &err) : run_repository_job(job, last, &err);
	}
	last->ended = true;
	if (rc) {
		pb_set_string(&last->error, err.text[0] ? err.text : strerror(-rc));
		last->status = err.status;
	}
	job_report_backup_progress(last);
	gantry__backup_step__free_unpacked(last, NULL);
	gantry__backup_job__free_unpacked(job, NULL);
	return rc ? 1 : 0;
}
