/* Copies the disks of a domain into a repository. The guest never waits for the repository: QEMU only exports, and
 * keeps what the guest overwrites until this process has read it. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "storage/backup/disk_index.h"
#include "storage/backup/name_set.h"
#include "storage/backup/program/thread_pool.h"
#include "storage/backup/program/disk_source.h"
#include "storage/backup/program/verbs.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

struct disk {
	struct thread_pool *thread_pool;
	const Gantry__BackupSource *source;
	uint64_t size;
	uint32_t chunk_bytes;
	uint8_t *chunks; /* [chunk]: CHUNK_DATA, CHUNK_DIRTY */
	struct nbd_handle *nbd[THREAD_POOL_WORKERS];
	struct disk_index *index;
	pthread_mutex_t lock; /* of index */
	atomic_uint_fast64_t stored;
	uint64_t read;
};

static uint64_t backup_chunk_len(const struct disk *d, uint64_t chunk)
{
	uint64_t left = d->size - chunk * d->chunk_bytes;

	return left < d->chunk_bytes ? left : d->chunk_bytes;
}

static bool backup_must_read_chunk(const struct disk *d, uint64_t chunk)
{
	return d->chunks[chunk] == (CHUNK_DATA | CHUNK_DIRTY);
}

static void count_backup_bytes_to_read(struct disk *d)
{
	int64_t before = (int64_t)d->read;

	d->read = 0;
	for (uint64_t c = 0; c * d->chunk_bytes < d->size; c++)
		if (backup_must_read_chunk(d, c))
			d->read += backup_chunk_len(d, c);
	thread_pool_add_total_bytes(d->thread_pool, (int64_t)d->read - before);
}

/* Finds out what there is to read. */
static int open_backup_source_disk(struct disk *d, Gantry__BackupDisk *disk, struct err *err)
{
	int rc = disk_source_get_nbd_size(d->source, &d->size, err);

	if (rc)
		return rc;
	disk->size_bytes = d->size;
	d->chunks = mem_alloc(d->size / d->chunk_bytes + 1);
	rc = disk_source_map_data_and_dirty(d->source, d->size, d->chunk_bytes, d->chunks, err);
	if (!rc)
		count_backup_bytes_to_read(d);
	return rc;
}

static void close_backup_source_disk(struct disk *d)
{
	for (unsigned i = 0; i < THREAD_POOL_WORKERS; i++)
		disk_source_close_nbd(d->nbd[i]);
	disk_index_free(d->index);
	free(d->chunks);
	*d = (struct disk){0};
}

/* Returns the same disk in the base backup, with the same size. Its volume may be another one, if it has migrated with
 * the guest: the bitmap, without which everything is read, belongs to the disk that the guest had then. A file of a
 * host has no identity: it may be another one than before. */
static const Gantry__BackupDisk *find_disk_in_base_backup(const Gantry__Backup *base, const Gantry__BackupDisk *disk)
{
	for (size_t i = 0; base && disk->volume[0] && i < base->n_disks; i++)
		if (base->disks[i]->volume[0] && !strcmp(base->disks[i]->vdev, disk->vdev) &&
		    base->disks[i]->size_bytes == disk->size_bytes)
			return base->disks[i];
	return NULL;
}

/* Takes what has not changed from the base backup's list. If there is none, or if it cannot be read, the whole disk
 * will be read. Returns whether anything was taken. */
static bool reuse_unchanged_chunks(struct disk *d, struct repo *repo, const Gantry__BackupDisk *base)
{
	uint64_t n = disk_index_chunk_count(d->index), taken = 0;
	struct disk_index *old = NULL;
	bool good = base && disk_index_open_from_backup(repo, base, &old, NULL) == 0;

	for (uint64_t c = 0; c < n && good; c++) {
		struct chunk_name name;

		if (d->chunks[c] != CHUNK_DATA)
			continue;
		good = disk_index_get_chunk_name(old, repo, c, &name, NULL) == 0;
		if (good && (chunk_name_is_zero(&name) || repo_can_reuse_chunk(repo, &name))) {
			disk_index_set_chunk_name(d->index, c, &name);
			taken++;
		} else {
			d->chunks[c] |= CHUNK_DIRTY;
		}
	}
	for (uint64_t c = 0; c < n && !good; c++)
		d->chunks[c] |= CHUNK_DIRTY;
	disk_index_free(old);
	return good && taken;
}

static int back_up_chunk(void *data, struct pool_worker *worker, uint64_t chunk, struct err *err)
{
	struct disk *d = data;
	uint64_t len = backup_chunk_len(d, chunk), stored = 0;
	struct chunk_name name;
	int rc;

	if (!backup_must_read_chunk(d, chunk))
		return 0;
	thread_pool_throttle_io(d->thread_pool, len);
	rc = d->nbd[worker->number] ? 0 : disk_source_open_nbd(d->source, &d->nbd[worker->number], err);
	if (!rc)
		rc = disk_source_read_nbd(d->nbd[worker->number], worker->buffer, len, chunk * d->chunk_bytes, err);
	if (!rc)
		rc = repo_put_chunk(worker->repo, worker->buffer, len, &name, &stored, err);
	if (rc)
		return rc;
	pthread_mutex_lock(&d->lock);
	disk_index_set_chunk_name(d->index, chunk, &name);
	pthread_mutex_unlock(&d->lock);
	atomic_fetch_add(&d->stored, stored);
	thread_pool_add_done_bytes(d->thread_pool, len);
	return 0;
}

static int back_up_disk(struct disk *d, struct repo *repo, const Gantry__Backup *base, Gantry__Backup *b,
			Gantry__BackupDisk *disk, struct err *err)
{
	uint64_t stored = 0;
	int rc;

	d->index = disk_index_new_for_backup(repo, d->size);
	if (reuse_unchanged_chunks(d, repo, find_disk_in_base_backup(base, disk)))
		b->base_ms = base->time_ms;
	count_backup_bytes_to_read(d);
	rc = thread_pool_run_on_chunks(d->thread_pool, disk_index_chunk_count(d->index), back_up_chunk, d, err);
	if (!rc)
		rc = disk_index_write_to_repo(d->index, repo, disk, &stored, err);
	b->read_bytes += d->read;
	b->stored_bytes += d->stored + stored;
	return rc;
}

static int back_up_disks(const Gantry__BackupJob *job, struct repo *repo, struct thread_pool *thread_pool,
			 Gantry__Backup *b, struct err *err)
{
	_cleanup_free_ struct disk *disks = mem_alloc(mem_round_up_array_capacity(b->n_disks + 1) * sizeof(*disks));
	Gantry__Backup *base = NULL;
	int rc = 0;

	/* Without the base everything is read: that it is missing or damaged is no reason to fail. */
	if (job->base_ms && repo_read_manifest(repo, b->domain_uuid, job->base_ms, &base, NULL) != 0)
		base = NULL;
	b->locked_until_ms = repo_object_lock_expiry(repo);
	b->key_generation = repo_key_generation(repo);
	if (base && !repo_can_reuse_backup(repo, base)) {
		gantry__backup__free_unpacked(base, NULL);
		base = NULL;
	}
	b->base_ms = 0;
	for (size_t i = 0; i < b->n_disks && !rc; i++) {
		disks[i] = (struct disk){.thread_pool = thread_pool,
					 .source = job->sources[i],
					 .chunk_bytes = repo_get_header(repo)->chunk_bytes,
					 .lock = PTHREAD_MUTEX_INITIALIZER};
		rc = open_backup_source_disk(&disks[i], b->disks[i], err);
		if (rc)
			err_prefix(err, rc, "disk %s", b->disks[i]->vdev);
	}
	for (size_t i = 0; i < b->n_disks && !rc; i++) {
		rc = back_up_disk(&disks[i], repo, base, b, b->disks[i], err);
		close_backup_source_disk(&disks[i]); /* a domain may have more disks than QEMU accepts connections */
	}
	for (size_t i = 0; i < b->n_disks; i++)
		close_backup_source_disk(&disks[i]);
	gantry__backup__free_unpacked(base, NULL);
	return rc;
}

/* A cluster that has lost the end of its log (`cluster recover`) uses IDs of tasks again. */
static int raise_sequence_above(void *data, const char *domain_uuid, uint64_t time_ms, const Gantry__Backup *old,
				const struct err *why)
{
	Gantry__Backup *b = data;

	if (old && strcmp(old->cluster_uuid, b->cluster_uuid) == 0 && old->sequence >= b->sequence)
		b->sequence = old->sequence + 1;
	return 0;
}

int backup_create(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	Gantry__Backup *b = last->backup = pb_clone(job->backup);
	time_t begin = time(NULL);
	struct thread_pool *thread_pool;
	int rc;

	/* The guests of this host come first. */
	(void)sched_setscheduler(0, SCHED_IDLE, &(struct sched_param){0});
	rc = thread_pool_new(repo, NULL, job->bandwidth_bytes_per_s, &thread_pool, err);
	if (rc)
		return rc;
	thread_pool_throttle_cpu(thread_pool);
	b->read_bytes = b->stored_bytes = 0;
	rc = back_up_disks(job, repo, thread_pool, b, err);
	b->duration_s = (uint32_t)(time(NULL) - begin);
	thread_pool_free(thread_pool);
	rc = rc ?: repo_list_backups(repo, b->domain_uuid, raise_sequence_above, b, err);
	return rc ?: repo_publish_backup(repo, b, err);
}
