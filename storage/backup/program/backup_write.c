/* Writes a disk of a backup into a raw volume, with several threads. (Only QEMU can write other volumes: it reads the
 * disk from backup_serve.c.) */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/backup/disk_index.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/thread_pool.h"
#include "storage/backup/program/verbs.h"
#include "lib/base/buf.h"
#include "lib/base/write_all.h"

#define BLOCK (64u << 10)

struct volume {
	const Gantry__BackupJob *job;
	int fd;
	bool is_device; /* which may have old data */
	uint64_t size;
	uint32_t chunk_bytes;
	struct thread_pool *thread_pool;
	struct repo *repo; /* for index */
	struct disk_index *index;
	pthread_mutex_t lock; /* of index */
};

static int set_restore_write_error(struct err *err)
{
	return err_set(err, errno, "cannot write the volume: %s", strerror(errno));
}

static int open_restore_target_volume(struct volume *v, const char *path, struct err *err)
{
	struct stat st;
	off_t end;

	v->fd = open(path, O_WRONLY | O_CLOEXEC);
	if (v->fd < 0 || fstat(v->fd, &st) < 0)
		return set_restore_write_error(err);
	v->is_device = S_ISBLK(st.st_mode);
	/* Past the page cache if the file system can: QEMU will not read the volume from there. */
	(void)fcntl(v->fd, F_SETFL, O_DIRECT);
	if (!v->is_device)
		return ftruncate(v->fd, (off_t)v->size) < 0 ? set_restore_write_error(err) : 0;
	end = lseek(v->fd, 0, SEEK_END);
	if (end < 0 || (uint64_t)end < v->size)
		return err_set(err, ENOSPC, "the volume is smaller than the disk in the backup");
	return 0;
}

static int write_restored_range(const struct volume *v, const uint8_t *data, size_t len, uint64_t offset,
				struct err *err)
{
	int rc = write_all_at(v->fd, data, len, offset);

	/* Direct I/O refuses a last block that is smaller than those of the device. */
	if (rc == -EINVAL && fcntl(v->fd, F_SETFL, 0) == 0)
		rc = write_all_at(v->fd, data, len, offset);
	return rc < 0 ? set_restore_write_error(err) : 0;
}

static size_t clamp_to_restore_block_size(size_t left)
{
	return left < BLOCK ? left : BLOCK;
}

/* Frees blocks of zeros, so that a file takes no more space than the guest's data. They read as zeros in any case. */
static int write_restored_data_sparse(const struct volume *v, const uint8_t *data, size_t len, uint64_t offset,
				      struct err *err)
{
	int rc = 0;

	for (size_t at = 0, end; at < len && !rc; at = end) {
		bool zeros = !v->is_device && mem_is_zero(data + at, clamp_to_restore_block_size(len - at));

		for (end = at + clamp_to_restore_block_size(len - at); end < len;
		     end += clamp_to_restore_block_size(len - end))
			if (!v->is_device && mem_is_zero(data + end, clamp_to_restore_block_size(len - end)) != zeros)
				break;
		if (zeros)
			(void)fallocate(v->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)(offset + at),
					(off_t)(end - at));
		else
			rc = write_restored_range(v, data + at, end - at, offset + at, err);
	}
	return rc;
}

/* Allocates the chunks that have data: ext4 takes direct writes into holes only one at a time. Errors are left to the
 * writes. */
static void preallocate_restore_target(const struct volume *v)
{
	uint64_t n = disk_index_chunk_count(v->index), from = 0;
	struct chunk_name name;

	for (uint64_t c = 0; c <= n; c++) {
		uint64_t begin = from * v->chunk_bytes, end = c < n ? c * v->chunk_bytes : v->size;

		if (c < n && disk_index_get_chunk_name(v->index, v->repo, c, &name, NULL) != 0)
			return;
		if (c < n && !chunk_name_is_zero(&name))
			continue;
		if (from < c && fallocate(v->fd, 0, (off_t)begin, (off_t)(end - begin)) < 0)
			return;
		from = c + 1;
	}
}

/* Frees the blocks of a thin volume; other devices write zeros. */
static int zero_restored_range(const struct volume *v, size_t len, uint64_t offset, struct err *err)
{
	if (fallocate(v->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)len) < 0 &&
	    fallocate(v->fd, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)len) < 0)
		return set_restore_write_error(err);
	return 0;
}

/* Returns 1 if the chunk is in worker->buffer, and 0 if it has only zeros. */
static int read_chunk_to_restore(struct volume *v, struct pool_worker *worker, uint64_t chunk, size_t len,
				 struct err *err)
{
	struct chunk_name name;
	int rc;

	pthread_mutex_lock(&v->lock);
	rc = disk_index_get_chunk_name(v->index, v->repo, chunk, &name, err);
	pthread_mutex_unlock(&v->lock);
	if (rc || chunk_name_is_zero(&name))
		return rc;
	return repo_get_chunk(worker->repo, &name, worker->buffer, len, err) ?: 1;
}

static int restore_chunk_to_volume(void *data, struct pool_worker *worker, uint64_t chunk, struct err *err)
{
	struct volume *v = data;
	uint64_t offset = chunk * v->chunk_bytes, left = v->size - offset;
	size_t len = left < v->chunk_bytes ? left : v->chunk_bytes;
	int rc = read_chunk_to_restore(v, worker, chunk, len, err);

	if (repo_confirm_damage(v->job->repository, rc) &&
	    repo_error_is_damage(rc = read_chunk_to_restore(v, worker, chunk, len, err))) {
		if (!v->job->skip_damaged)
			return err_prefix(err, rc, "the backup is damaged (--skip-damaged restores the rest)");
		job_report_skipped_range(offset, len);
		rc = 0;
	}
	if (rc > 0)
		rc = write_restored_data_sparse(v, worker->buffer, len, offset, err);
	else if (rc == 0 && v->is_device)
		rc = zero_restored_range(v, len, offset, err);
	thread_pool_add_done_bytes(v->thread_pool, len);
	return rc;
}

int backup_restore_to_volume(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	struct volume v = {.job = job,
			   .fd = -1,
			   .repo = repo,
			   .chunk_bytes = repo_get_header(repo)->chunk_bytes,
			   .lock = PTHREAD_MUTEX_INITIALIZER};
	Gantry__Backup *b = NULL;
	int rc = repo_read_manifest(repo, job->backup->domain_uuid, job->backup->time_ms, &b, err);

	if (!rc && job->disk >= b->n_disks)
		rc = err_set(err, ENOENT, "the backup has no disk %u, but %zu disks", job->disk, b->n_disks);
	if (!rc)
		rc = disk_index_open_from_backup(repo, b->disks[job->disk], &v.index, err);
	if (!rc) {
		v.size = b->disks[job->disk]->size_bytes;
		rc = open_restore_target_volume(&v, job->path, err);
	}
	if (!rc && !v.is_device)
		preallocate_restore_target(&v);
	if (!rc)
		rc = thread_pool_new(repo, NULL, 0, &v.thread_pool, err);
	if (!rc)
		rc = thread_pool_run_on_chunks(v.thread_pool, disk_index_chunk_count(v.index), restore_chunk_to_volume,
					       &v, err);
	if (!rc && fsync(v.fd) < 0)
		rc = set_restore_write_error(err);
	if (v.fd >= 0)
		close(v.fd);
	thread_pool_free(v.thread_pool);
	disk_index_free(v.index);
	if (b)
		gantry__backup__free_unpacked(b, NULL);
	return rc;
}
