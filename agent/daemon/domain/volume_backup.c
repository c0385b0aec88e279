#include "agent/daemon/domain/volume_backup.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"
#include "storage/volume.h"

#define REPORTED_RANGES 8

int volume_backup_start_helper(struct host *h, const Gantry__Volume *volume, Gantry__BackupVerb verb,
			       const char *socket, bool fails_on_damage,
			       const struct backup_program_callbacks *callbacks, void *data,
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
	job.fails_on_damage = fails_on_damage;
	job.skip_damaged = part->skip_damaged;
	return backup_program_start(h->loop, &job, callbacks, data, ret, err);
}

void skipped_ranges_add(struct skipped_ranges *s, const Gantry__Volume *volume, const Gantry__BackupStep *step)
{
	struct skipped_range new = {step->skipped_offset, step->skipped_offset + step->skipped_bytes};
	size_t first = s->n, last;

	while (first > 0 && s->list[first - 1].end >= new.begin)
		first--;
	if (!step->skipped_bytes ||
	    (first < s->n && s->list[first].begin <= new.begin && s->list[first].end >= new.end))
		return;
	log_warning("volume %s/%s: bytes %" PRIu64 "-%" PRIu64 " are damaged in the backup, and become zeros",
		    volume->pool, volume->name, new.begin, new.end - 1);
	for (last = first; last < s->n && s->list[last].begin <= new.end; last++) {
		new.begin = MIN(new.begin, s->list[last].begin);
		new.end = MAX(new.end, s->list[last].end);
	}
	s->list = mem_realloc(s->list, (s->n + 1) * sizeof(new));
	memmove(s->list + first + 1, s->list + last, (s->n - last) * sizeof(new));
	s->list[first] = new;
	s->n = s->n + 1 - (last - first);
}

void skipped_ranges_report(const struct skipped_ranges *s, Gantry__VolumeReport *report)
{
	struct buf text = {0};
	uint64_t bytes = 0;

	if (!s->n || !report->ok)
		return;
	for (size_t i = 0; i < s->n; i++)
		bytes += s->list[i].end - s->list[i].begin;
	buf_printf(&text, "%" PRIu64 " KiB were damaged and are zeros now: bytes", bytes >> 10);
	for (size_t i = 0; i < s->n && i < REPORTED_RANGES; i++)
		buf_printf(&text, "%s %" PRIu64 "-%" PRIu64, i ? "," : "", s->list[i].begin, s->list[i].end - 1);
	if (s->n > REPORTED_RANGES)
		buf_printf(&text, ", and %zu more ranges in the log of gantry-agent", s->n - REPORTED_RANGES);
	pb_set_string(&report->reason, buf_str(&text));
	buf_free(&text);
}
