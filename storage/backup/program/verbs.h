/* What gantry-backup does, a function for each BackupVerb. They fill in the last step; its `ended` and `error` are the
 * caller's. */
#pragma once

#include "storage/backup/repo.h"
#include "lib/base/err.h"
#include "proto/backup.pb-c.h"

int backup_create(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
int backup_verify(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
int backup_sync(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
int backup_write(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
/* Replaces this program by nbdkit, which goes on with the job (disk_plugin.c). Returns only if that fails. */
int backup_serve(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
/* The same without looking at the backup before: the plugin reports what is wrong. */
int backup_serve_disk(const Gantry__BackupJob *job, struct err *err);
int backup_files(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
