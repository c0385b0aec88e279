/* The frames between gantry-agent and gantry-backup (proto/backup.proto): one BackupJob on standard input, which then
 * stays open for as long as the job is wanted, and BackupSteps on standard output. */
#pragma once

#include "lib/base/err.h"
#include "proto/backup.pb-c.h"

/* Reads a job from fd and checks all of its fields. -EPROTO: the job is incomplete or cannot be decoded; -EINVAL: a
 * field is invalid; otherwise the errno of read(2). Owner of *ret: caller. */
int job_read_backup_request(int fd, Gantry__BackupJob **ret, struct err *err);
/* Returns an unnamed file in memory with the job, for job_read_backup_request() in another program. It contains the
 * repository's keys and is inherited by the programs that this one executes. Fails with the errno of memfd_create(2) or
 * write(2). Owner: caller. */
int job_backup_request_to_memfd(const Gantry__BackupJob *job, struct err *err);
/* Writes a step, from any thread. A lost reader is no error here: standard input has closed as well then. */
void job_report_backup_progress(const Gantry__BackupStep *step);
/* Starts a thread that waits for the end of standard input. Then job_backup_is_cancelled() becomes true, and ended() is
 * called unless it is NULL. Meanwhile the thread calls tick() every JOB_TICK_MS, unless it is NULL. A process that has
 * not ended JOB_END_S later, because a repository does not answer, is ended. */
void job_watch_for_backup_cancel(void (*tick)(void), void (*ended)(void));
bool job_backup_is_cancelled(void);
/* Returns the end of the last rest that the agent has asked for (backup_program_throttle()), by clock_monotonic_ns().
 */
uint64_t job_backup_throttled_until_ns(void);

#define JOB_TICK_MS 300000 /* interval in which a run is renewed */
#define JOB_END_S 10
/* Reports that these bytes of the disk were replaced by zeros. For any thread. */
void job_report_skipped_range(uint64_t offset, uint64_t len);
