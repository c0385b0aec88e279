#include "agent/daemon/domain/volume_backup.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "storage/volume.h"

int volume_backup_start_helper(struct host *h, const Gantry__Volume *volume, Gantry__BackupVerb verb,
			       const char *socket, const struct backup_program_callbacks *callbacks, void *data,
			       struct backup_program **ret, struct err *err)
{
	const Gantry__BackupPart *part = volume->backup;
	const Gantry__Pool *pool = storage_find_pool(h->storage, volume->pool);
	_cleanup_free_ char *path = pool ? volume_path_during_creation(pool, volume) : NULL;
	_cleanup_free_ char *run = str_printf("%s task %" PRIu64 " %s", h->goals->cluster_uuid,
					      volume->fill_task ? volume->fill_task : volume->task_id, h->conf.name);
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;

	for (size_t i = 0; i < h->goals->n_repositories; i++)
		if (strcmp(h->goals->repositories[i]->name, part->repository) == 0)
			job.repository = h->goals->repositories[i];
	if (!job.repository)
		return err_set(err, ENOENT, "this host does not know repository '%s'", part->repository);
	backup.domain_uuid = part->domain_uuid;
	backup.time_ms = part->time_ms;
	job.verb = verb;
	job.backup = &backup;
	job.disk = part->disk;
	job.socket = (char *)socket;
	job.path = path ? path : "";
	job.run = run;
	job.never_fails = volume->fill_task != 0;
	return backup_program_start(h->loop, &job, callbacks, data, ret, err);
}
