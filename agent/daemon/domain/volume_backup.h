/* Asks gantry-backup for the backup that a volume is restored from. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/rpc/backup_program.h"

/* Shows volume->backup, serves its disk on `socket`, or writes it to volume_path_during_creation(), as
 * backup_program_start() does. -ENOENT: the repository is unknown. Also fails like backup_program_start(). */
int volume_backup_start_helper(struct host *h, const Gantry__Volume *volume, Gantry__BackupVerb verb,
			       const char *socket, const struct backup_program_callbacks *callbacks, void *data,
			       struct backup_program **ret, struct err *err);
