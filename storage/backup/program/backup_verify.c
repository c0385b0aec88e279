/* Reads all chunks of one or all backups. The repository gets a list of damaged ones, and the next backups that have
 * their content store them again. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "storage/backup/disk_index.h"
#include "storage/backup/name_set.h"
#include "storage/backup/program/thread_pool.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/verbs.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* Good chunks by the beginning of their names: those that many backups share are read once. A chunk may take the place
 * of another one, which is then read again: that is only slower. */
#define SEEN (4u << 20)

struct verify {
	const Gantry__BackupJob *job;
	struct repo *repo;
	struct thread_pool *thread_pool;
	atomic_uint_fast64_t *seen; /* SEEN elements */
	uint64_t found;		    /* backups */
	struct err why;		    /* of the error that verify_backup() returned */

	/* The backup in progress. */
	const Gantry__BackupDisk *disk;
	struct disk_index *index;
	pthread_mutex_t lock; /* of index and all that follows */
	char **damage;	      /* texts, at most LIMIT_BACKUP_DAMAGE and one */
	size_t n_damage;
};

static void record_damaged_chunk(struct verify *v, const struct err *why)
{
	_cleanup_free_ char *text = str_printf("disk %s: %s", v->disk->vdev, why->text);

	pthread_mutex_lock(&v->lock);
	if (v->n_damage < LIMIT_BACKUP_DAMAGE)
		pb_string_append(&v->damage, &v->n_damage, text);
	else if (v->n_damage == LIMIT_BACKUP_DAMAGE)
		pb_string_append(&v->damage, &v->n_damage, "and more");
	pthread_mutex_unlock(&v->lock);
}

static int verify_backup_chunk(void *data, struct pool_worker *worker, uint64_t chunk, struct err *err)
{
	struct verify *v = data;
	uint64_t chunk_bytes = repo_get_header(v->repo)->chunk_bytes, left = v->disk->size_bytes - chunk * chunk_bytes;
	uint64_t len = left < chunk_bytes ? left : chunk_bytes, begin;
	struct chunk_name name = {0};
	int rc;

	pthread_mutex_lock(&v->lock);
	rc = disk_index_get_chunk_name(v->index, worker->repo, chunk, &name, err);
	pthread_mutex_unlock(&v->lock);
	memcpy(&begin, name.bytes, sizeof(begin));
	if (!rc && !chunk_name_is_zero(&name) && atomic_load(&v->seen[begin % SEEN]) != begin) {
		thread_pool_throttle_io(v->thread_pool, len);
		rc = repo_get_chunk(worker->repo, &name, worker->buffer, len, err);
		if (!rc)
			atomic_store(&v->seen[begin % SEEN], begin);
	}
	thread_pool_add_done_bytes(v->thread_pool, len);
	if (!repo_error_is_damage(rc))
		return rc;
	record_damaged_chunk(v, err);
	return 0;
}

static int verify_backup_disk(struct verify *v, const Gantry__BackupDisk *disk, struct err *err)
{
	int rc;

	v->disk = disk;
	v->index = NULL;
	rc = disk_index_open_from_backup(v->repo, disk, &v->index, err);
	if (!rc)
		rc = thread_pool_run_on_chunks(v->thread_pool, disk_index_chunk_count(v->index), verify_backup_chunk, v,
					       err);
	disk_index_free(v->index);
	if (repo_error_is_damage(rc)) {
		record_damaged_chunk(v, err);
		rc = 0;
	}
	return rc;
}

static void report_damaged_backup(struct verify *v, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	Gantry__Backup id = GANTRY__BACKUP__INIT, *still = NULL;

	if (!v->n_damage)
		return;
	id.domain_uuid = (char *)domain_uuid;
	id.domain_name = b ? b->domain_name : id.domain_name;
	id.time_ms = time_ms;
	step.backup = &id;
	step.damage = v->damage;
	step.n_damage = v->n_damage;
	/* GCs do not wait for a verification: a backup that was deleted meanwhile may have lost its chunks. */
	if (repo_read_manifest(v->repo, domain_uuid, time_ms, &still, NULL) != -ENOENT)
		job_report_backup_progress(&step);
	gantry__backup__free_unpacked(still, NULL);
	for (size_t i = 0; i < v->n_damage; i++)
		free(v->damage[i]);
	free(TAKE_PTR(v->damage));
	v->n_damage = 0;
}

static bool is_backup_selected_to_verify(const struct verify *v, uint64_t time_ms)
{
	return !v->job->backup || !v->job->backup->time_ms || v->job->backup->time_ms == time_ms;
}

static int add_backup_to_verify_total(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
				      const struct err *why)
{
	struct verify *v = data;

	v->found += is_backup_selected_to_verify(v, time_ms);
	for (size_t i = 0; b && is_backup_selected_to_verify(v, time_ms) && i < b->n_disks; i++)
		thread_pool_add_total_bytes(v->thread_pool, (int64_t)b->disks[i]->size_bytes);
	return 0;
}

static int verify_backup(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *b,
			 const struct err *why)
{
	struct verify *v = data;
	int rc = 0;

	if (!is_backup_selected_to_verify(v, time_ms))
		return 0;
	if (!b)
		pb_string_append(&v->damage, &v->n_damage, why->text);
	for (size_t i = 0; b && i < b->n_disks && !rc; i++)
		rc = verify_backup_disk(v, b->disks[i], &v->why);
	report_damaged_backup(v, domain_uuid, time_ms, b);
	if (!rc)
		v->why = (struct err){0}; /* that of damage */
	return rc;
}

static int verify_selected_backups(struct verify *v, const char *domain_uuid, struct err *err)
{
	struct repo *list;
	int rc = repo_clone_handle(v->repo, &list, err);

	if (rc)
		return rc;
	rc = repo_list_backups(list, domain_uuid, add_backup_to_verify_total, v, err);
	if (!rc && domain_uuid && !v->found)
		rc = err_set_status(err, ENOENT, GANTRY__STATUS__STATUS_NO_SUCH,
				    "the repository has no such backup of domain %s", domain_uuid);
	if (!rc)
		rc = repo_list_backups(list, domain_uuid, verify_backup, v, err);
	if (v->why.text[0] && err)
		*err = v->why;
	repo_close(list);
	return rc;
}

int backup_verify(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	struct verify v = {.job = job, .repo = repo, .lock = PTHREAD_MUTEX_INITIALIZER};
	int rc = thread_pool_new(repo, NULL, job->bandwidth_bytes_per_s, &v.thread_pool, err);

	if (rc)
		return rc;
	v.seen = mem_alloc(SEEN * sizeof(*v.seen));
	rc = verify_selected_backups(&v, job->backup ? job->backup->domain_uuid : NULL, err);
	free(v.seen);
	thread_pool_free(v.thread_pool);
	return rc;
}
