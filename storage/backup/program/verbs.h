/* What gantry-backup does, a function for each BackupVerb. They fill in the last step; its `ended` and `error` are the
 * caller's. */
#pragma once

#include "storage/backup/repo.h"
#include "lib/base/err.h"
#include "proto/backup.pb-c.h"

/* Stores the job's disks, and publishes the backup. -ECANCELED: the job was cancelled. Also fails like
 * disk_source_map_data_and_dirty(), repo_put_chunk() or repo_publish_backup(). */
int backup_create(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
/* Reads and verifies the chunks of backups. -ENOENT: there is no such backup; -ECANCELED: the job was cancelled. Also
 * fails like repo_list_backups(). */
int backup_verify(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
/* Syncs backups to a second repository. -EINVAL: both are the same; -ENOTSUP: their chunk sizes differ; -EBADMSG: some
 * backups could not be synced; -ECANCELED: the job was cancelled. Also fails like repo_open(), repo_put_chunk() or
 * repo_publish_backup(). */
int backup_sync_repositories(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last,
			     struct err *err);
/* Restores a disk of a backup to a volume. -ENOENT: there is no such backup or disk; -ENOSPC: the volume is too small;
 * -ECANCELED: the job was cancelled; otherwise the errors of repo_get_chunk(), or the errno of open(2) or write(2). */
int backup_restore_to_volume(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last,
			     struct err *err);
/* Replaces this program by nbdkit, which goes on with the job (disk_plugin.c). Returns only if that fails. -ENOENT: the
 * backup has no such disk. Also fails like repo_read_manifest() or backup_serve_disk_with_nbdkit(). */
int backup_serve_over_nbd(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
/* The same without looking at the backup before: the plugin reports what is wrong. Fails like
 * job_backup_request_to_memfd() or spawn_exec_in_place(). */
int backup_serve_disk_with_nbdkit(const Gantry__BackupJob *job, struct err *err);
/* Lists or extracts files of a backup. -ENOENT: it has no such file, or no known operating system; -EBADMSG: a disk is
 * damaged; -EIO: a disk cannot be served. Also fails like repo_read_manifest() or guestfish_run(). */
int backup_browse_files(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err);
