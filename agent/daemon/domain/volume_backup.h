/* Asks gantry-backup for the backup that a volume is restored from. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/rpc/backup_program.h"

/* Shows volume->backup, serves its disk on `socket`, or writes it to volume_path_during_creation(), as
 * backup_program_start() does. -ENOENT: the repository is unknown. Also fails like backup_program_start(). */
int volume_backup_start_helper(struct host *h, const Gantry__Volume *volume, Gantry__BackupVerb verb,
			       const char *socket, bool fails_on_damage,
			       const struct backup_program_callbacks *callbacks, void *data,
			       struct backup_program **ret, struct err *err);

/* The damaged ranges of a disk that were replaced by zeros, sorted and merged. Begins as {0}; free `list`. */
struct skipped_ranges {
	struct skipped_range {
		uint64_t begin, end; /* bytes */
	} * list;
	size_t n;
};
/* Adds and logs the range of a step, if it has a new one. */
void skipped_ranges_add(struct skipped_ranges *s, const Gantry__Volume *volume, const Gantry__BackupStep *step);
/* Sets the reason of a successful report to their sum and the first ranges, if there are any. */
void skipped_ranges_report(const struct skipped_ranges *s, Gantry__VolumeReport *report);
