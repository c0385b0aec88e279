/* Runs gantry-backup, the only program that reads and writes repositories: a BackupJob on its standard input,
 * BackupSteps on its standard output. Its input stays open while it is wanted, so that it ends when this process dies.
 */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "proto/backup.pb-c.h"

struct backup_program;
struct backup_program_callbacks {
	/* Each step but the last one; borrowed. May be NULL. */
	void (*on_step)(void *data, const Gantry__BackupStep *step);
	/* Exactly once. last: the step with `ended`, borrowed; NULL if rc < 0. -ECANCELED after backup_program_stop().
	 */
	void (*on_end)(void *data, int rc, const Gantry__BackupStep *last, const struct err *err);
};

/* Starts the program with this job. Either fails like subprocess_run(), without a callback, or calls on_end() later:
 * with -EIO if the job or the program has failed, with -EPROTO if its output is invalid or has no result. *ret is valid
 * until then. */
int backup_program_start(uv_loop_t *loop, const Gantry__BackupJob *job,
			 const struct backup_program_callbacks *callbacks, void *data, struct backup_program **ret,
			 struct err *err);
/* Stops reading its steps until the last ones were used, or goes on. */
void backup_program_pause_output(struct backup_program *p, bool pause);
/* Asks it to read no disk for so long, at most 255 units: a byte on its input is the number of units. */
void backup_program_throttle(struct backup_program *p, uint32_t ms);
#define BACKUP_THROTTLE_UNIT_MS 50
/* Ends it. on_end() follows when it has tidied up, after some seconds at the latest. */
void backup_program_stop(struct backup_program *p);
