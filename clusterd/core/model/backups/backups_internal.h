/* Backups of domains, and the repositories that have them. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"
#include "proto/backup.pb-c.h"

/* ---- model_repositories.c */
/* Returns the repository of this name, or NULL. */
Gantry__Repository *model_backup_repository(const struct model *m, const char *name);
/* Finds the repository; name "": the only one. STATUS_NO_SUCH: there is none; STATUS_BAD_DATA: name is "", and there
 * are several. */
int model__repository_find(struct model_apply *a, const char *name, const Gantry__Repository **ret);
/* Lets the leader probe the repository after work on it has failed: it may be full, down or damaged. */
void model__request_repository_probe(struct model_apply *a, const char *name);
/* Adds the repositories that a host needs for its other goals. */
void model__build_backup_repo_goals(const struct model *m, Gantry__AgentGoals *goals);
/* Returns the running task that syncs one repository to the other, or NULL. */
Gantry__Task *model_repository_sync_task(const struct model *m, const char *name, const char *into);
/* Cancels the sync of a repository. Cannot fail. */
int model__repository_sync_cancel(struct model_apply *a, Gantry__Task *task);
void model__repository_sync_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);

/* ---- model_repository_status.c */
/* Returns the report of a job, which then needs each of its steps, and its error if it fails. Owner: caller. */
Gantry__CmdRepositoryReport *model_repository_report_new(const Gantry__BackupJob *job);
void model_repository_report_add_step(Gantry__CmdRepositoryReport *report, const Gantry__BackupStep *step);

/* ---- model_backup_plans.c */
/* Returns the backup plan of this name, or NULL. */
Gantry__BackupPlan *model_backup_plan(const struct model *m, const char *name);
/* The plan owes the domain no backups of the past. An alarm that is raised stays. */
void model__on_backup_plan_joined(struct model_apply *a, Gantry__Domain *d);

/* ---- model_objectives.c */
void model__rename_backup_objective(struct model_apply *a, const char *old, const char *name);

/* ---- model_restore_in_place.c. backup: CmdBackupRestore.spec */
/* Gives `spec` the restored volumes, by the names of the disks in the guest. order: CmdBackupRestore.disk_order, with n
 * elements. */
void model__merge_restored_disks(Gantry__DomainSpec *spec, const Gantry__DomainSpec *backup, char *const *order,
				 size_t n);
/* Returns whether the restore leaves this disk of the domain as it is. */
bool model__keeps_disk(const Gantry__DomainSpec *backup, const Gantry__Disk *disk);
/* Returns whether the firmware store of the resulting specification is that of the backup. */
bool model__restores_nvram(const Gantry__DomainSpec *merged, const Gantry__DomainSpec *backup);
/* Checks the domain, which exists. STATUS_CONSTRAINT: it is not stopped; STATUS_RETRY: it is busy. */
int model__check_restore_in_place(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				  const Gantry__DomainSpec *merged);
/* The last check of such a restore. STATUS_NEEDS_FORCE: the domain would lose something, which the message names. */
int model__confirm_restore_in_place(struct model_apply *a, const Gantry__CmdBackupRestore *c,
				    const Gantry__DomainSpec *merged);
/* Returns whether the volume must not be created yet, because the firmware store is overwritten with it. */
bool model__volume_awaits_other_disks(const struct model *m, const Gantry__Volume *v);
/* Makes the volumes of task->restores, which are ready, the domain's disks. The task no longer owns the domain. */
void model__commit_restore_in_place(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);

/* ---- model_restore_tests.c */
/* Returns the domain whose backup is being tried, and the one that was restored for it; NULL: there is none. */
const Gantry__Domain *model_restore_test_source_domain(const struct model *m);
const Gantry__Domain *model_restore_test_temp_domain(const struct model *m);
/* Returns the host with the most free memory that can restore and run the domain, or NULL. */
const Gantry__Host *model_choose_restore_test_host(const struct model *m, const Gantry__DomainSpec *spec);
/* Checks the restore of a restore test. STATUS_PERMISSION: a user has proposed it; STATUS_RETRY: it is out of date;
 * STATUS_BAD_DATA: the domain is not isolated. */
int model__restore_test_check(struct model_apply *a, const Gantry__CmdBackupRestore *c);

/* ---- restore_test_plan.c */
/* Writes the name of the domain that tries a backup of this one. */
void model_restore_test_name(const Gantry__Domain *d, char ret[LIMIT_NAME_CHARS + 1]);
/* Makes the command that tries a backup. random: 64 random bytes from the caller. -ENOENT: the domain was removed. Also
 * fails like backup_restore_build_command(). Owner of *ret: caller. */
int model_restore_test_plan(const struct model *m, const Gantry__Backup *b, const char *repository,
			    const uint8_t random[64], Gantry__CmdBackupRestore **ret, struct err *err);

/* ---- model_domain_backup.c */
/* Returns the domain's record of the backups that this plan ("": users) has made in this repository, or NULL. */
Gantry__BackupRecord *model_domain_backup_status(const Gantry__Domain *d, const char *repository, const char *plan);
/* Returns whether a plan's run for this moment has to begin: for the first time, or again after a failure and its
 * back-off. r: NULL if the plan has never run. */
bool model_backup_run_is_due(const Gantry__BackupRecord *r, uint64_t moment_ms, uint64_t now_ms);
/* Lets the leader search the repositories for the backups of a domain that was deleted, and has been restored. */
void model__rediscover_backups(struct model_apply *a, Gantry__Domain *d);
/* Lets the leader list and prune the domain's backups in this repository again. d may be NULL. */
static inline void model__recount_backups(const Gantry__Domain *d, const char *repository)
{
	for (size_t i = 0; d && i < d->n_backups; i++)
		if (model_str_equal(d->backups[i]->repository, repository))
			d->backups[i]->counted = false;
}
/* Returns a record that waits for that, or NULL. The search begins after the domain at *position and wraps around; it
 * sets *position to the record's domain. */
const Gantry__BackupRecord *model_next_uncounted_backups(const struct model *m, const char *repository,
							 size_t *position);
/* Resolves that condition if no record of the repository waits any longer. r may be NULL. */
void model__clear_prune_failure(struct model_apply *a, Gantry__Repository *r);
/* Returns the backup that the domain's host should make now, or NULL. */
Gantry__Task *model__pending_backup_task(const struct model *m, const Gantry__Domain *d);
/* Returns whether a volume is being restored from this backup, which must not be deleted until then. uuid NULL: from
 * any in the repository. */
bool model_backup_is_in_use(const struct model *m, const char *repository, const char *uuid, uint64_t time_ms);
/* Cancels a backup. Cannot fail. */
int model__backup_cancel(struct model_apply *a, Gantry__Task *task);
void model__set_backup_task_host(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
void model__on_backup_task_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
