#include "clusterd/daemon/api/spool.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/cluster/image_location.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/base/credential.h"
#include "proto/model.pb-c.h"

/* At most so much of a file waits in memory for the disk. More would delay the next fsync of the log. */
#define DIRTY_BYTES (8u << 20)

/* All but `spool` belongs to the thread that runs the present job. */
struct spool_file {
	struct spool *spool;
	struct spool_file *next;
	char name[UUID_CHARS + 1];
	int fd;
	uint64_t bytes;
	uint64_t most_bytes; /* 0: it does not grow any more */
	EVP_MD_CTX *sum;
};

struct job {
	struct job *next;
	int (*run)(struct job *j);
	struct spool_file *file;
	uint64_t offset;
	struct spool_result result; /* its data are also those to write */
	spool_cb cb;
	void *data;
	struct spool *spool;
};

struct spool {
	uv_loop_t *loop;
	const char *directory;
	uv_work_t work;
	struct job *jobs; /* the first one runs */
	void (*on_closed)(void *data);
	void *closed_data;
	/* These belong to the thread that runs the present job. */
	DIR *dir;
	struct spool_file *files;
};

/* ---- in the thread pool */

static int fail_spool_job(struct job *j, const char *what)
{
	return err_set_status(&j->result.err, errno, STATUS(FAILED), "cannot %s in %s: %s", what, j->spool->directory,
			      strerror(errno));
}

static bool is_known_spool_file(const struct spool *s, const char *name)
{
	const struct spool_file *f = s->files;

	while (f && strcmp(f->name, name) != 0)
		f = f->next;
	return f;
}

/* Deletes files that nobody knows: those of an earlier process, and of an export that began after it was given up. */
static int prune_orphan_spool_files(struct job *j)
{
	struct spool *s = j->spool;

	if (!s->dir && (mkdir(s->directory, 0700) == 0 || errno == EEXIST))
		s->dir = opendir(s->directory);
	if (!s->dir)
		return fail_spool_job(j, "keep files");
	rewinddir(s->dir);
	for (const struct dirent *e; (e = readdir(s->dir));)
		if (uuid_is_valid(e->d_name) && !is_known_spool_file(s, e->d_name))
			unlinkat(dirfd(s->dir), e->d_name, 0);
	return 0;
}

static int check_spool_free_space(struct job *j, uint64_t need, uint64_t reserved)
{
	uint64_t available, kept = LIMIT_SCRATCH_FREE_BYTES + reserved;
	struct statvfs fs;

	if (fstatvfs(dirfd(j->spool->dir), &fs) < 0)
		return fail_spool_job(j, "find the free space");
	available = (uint64_t)fs.f_bavail * fs.f_frsize;
	available = available > kept ? available - kept : 0;
	if (need <= available)
		return 0;
	return err_set_status(&j->result.err, ENOSPC, STATUS(CONSTRAINT),
			      "it needs %" PRIu64 " MiB in %s, which has space for %" PRIu64
			      " MiB: delete other transfers, free some space there, or use another host",
			      need >> 20, j->spool->directory, available >> 20);
}

/* Returns the capacity that the files will still take. */
static uint64_t spool_reserved_bytes(const struct spool *s)
{
	uint64_t bytes = 0;

	for (const struct spool_file *f = s->files; f; f = f->next)
		bytes += f->most_bytes ? f->most_bytes - f->bytes : 0;
	return bytes;
}

static int create_spool_file(struct job *j)
{
	struct spool *s = j->spool;
	struct spool_file *f = j->file;
	int rc = prune_orphan_spool_files(j);

	if (rc == 0)
		rc = check_spool_free_space(j, f->most_bytes, spool_reserved_bytes(s));
	if (rc < 0)
		return rc;
	f->sum = EVP_MD_CTX_new();
	if (!f->sum || EVP_DigestInit_ex(f->sum, EVP_sha256(), NULL) != 1)
		abort(); /* no memory, or OpenSSL without SHA-256 */
	f->fd = openat(dirfd(s->dir), f->name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (f->fd < 0)
		return fail_spool_job(j, "create a file");
	f->next = s->files;
	s->files = f;
	/* Another process may get this one's ID and descriptor, but its directory has no file of this name. */
	snprintf(j->result.path, sizeof(j->result.path), "/proc/%d/fd/%d/%s", (int)getpid(), dirfd(s->dir), f->name);
	return 0;
}

static void finish_spool_checksum(struct job *j)
{
	uint8_t digest[SPOOL_SHA256_CHARS / 2];
	char mark[IMAGE_ISO_MAGIC_BYTES];

	EVP_DigestFinal_ex(j->file->sum, digest, NULL);
	credential_bytes_to_hex(digest, sizeof(digest), j->result.sha256);
	j->result.is_iso = pread(j->file->fd, mark, sizeof(mark), IMAGE_ISO_MAGIC_OFFSET) == sizeof(mark) &&
			   image_is_iso_magic(mark);
}

static int append_spool_data(struct job *j)
{
	struct spool_file *f = j->file;
	const struct buf *part = &j->result.data;
	uint64_t from = f->bytes;
	int rc;

	if (f->fd < 0)
		return err_set_status(&j->result.err, EBADF, STATUS(FAILED),
				      "its file is lost: delete it and begin again");
	if (j->offset > f->bytes)
		return err_set_status(&j->result.err, ERANGE, STATUS(CONSTRAINT),
				      "it has %" PRIu64 " bytes: continue there, not at %" PRIu64, f->bytes, j->offset);
	if (part->len > f->most_bytes - j->offset)
		return err_set_status(&j->result.err, EFBIG, STATUS(BAD_DATA),
				      "the data are longer than its %" PRIu64 " bytes: delete it and begin again",
				      f->most_bytes);
	if (j->offset + part->len <= f->bytes)
		return 0;
	/* Other programs may have taken the capacity since it was reserved. */
	rc = check_spool_free_space(j, f->most_bytes - f->bytes, 0);
	if (rc < 0)
		return rc;
	for (size_t at; (at = f->bytes - j->offset) < part->len;) {
		ssize_t n = pwrite(f->fd, part->data + at, part->len - at, (off_t)f->bytes);

		if (n < 0)
			return fail_spool_job(j, "write");
		EVP_DigestUpdate(f->sum, part->data + at, (size_t)n);
		f->bytes += (uint64_t)n;
	}
	sync_file_range(f->fd, (off_t)from, 0, SYNC_FILE_RANGE_WRITE);
	if (from > DIRTY_BYTES &&
	    sync_file_range(f->fd, 0, (off_t)(from - DIRTY_BYTES), SYNC_FILE_RANGE_WAIT_BEFORE) < 0) {
		/* The disk has lost a part of the file, which therefore must never become complete. */
		rc = fail_spool_job(j, "write");
		close(f->fd);
		f->fd = -1;
		return rc;
	}
	if (f->bytes == f->most_bytes)
		finish_spool_checksum(j);
	return 0;
}

static int read_spool_chunk(struct job *j)
{
	struct buf *part = &j->result.data;
	size_t len = j->offset < j->file->bytes ? MIN(j->file->bytes - j->offset, LIMIT_TRANSFER_PART_BYTES) : 0;
	ssize_t n = len ? pread(j->file->fd, buf_reserve(part, len), len, (off_t)j->offset) : 0;

	if (n < 0)
		return fail_spool_job(j, "read");
	part->len = (size_t)n;
	return 0;
}

static int stat_spool_file_size(struct job *j)
{
	struct stat st;

	if (fstat(j->file->fd, &st) < 0)
		return fail_spool_job(j, "read");
	j->file->bytes = (uint64_t)st.st_size;
	j->file->most_bytes = 0;
	return 0;
}

static int remove_spool_file(struct job *j)
{
	struct spool_file *f = j->file, **at = &j->spool->files;

	while (*at && *at != f)
		at = &(*at)->next;
	if (*at) {
		*at = f->next;
		unlinkat(dirfd(j->spool->dir), f->name, 0);
	}
	if (f->fd >= 0)
		close(f->fd);
	EVP_MD_CTX_free(f->sum);
	free(f);
	j->file = NULL;
	return 0;
}

static void run_spool_job(uv_work_t *w)
{
	struct job *j = w->data;

	j->result.rc = j->run(j);
	if (j->file)
		j->result.bytes = j->file->bytes;
}

/* ---- on the loop */

static void on_spool_job_done(uv_work_t *w, int status);

static void start_next_spool_job(struct spool *s)
{
	if (s->jobs) {
		s->work.data = s->jobs;
		uv_queue_work(s->loop, &s->work, run_spool_job, on_spool_job_done);
	} else if (s->on_closed) {
		if (s->dir)
			closedir(s->dir);
		s->on_closed(s->closed_data);
		free(s);
	}
}

static void on_spool_job_done(uv_work_t *w, int status)
{
	struct job *j = w->data;
	struct spool *s = j->spool;

	/* It stays in the queue meanwhile, so that a job which the callback adds does not start. */
	if (j->cb)
		j->cb(j->data, &j->result);
	s->jobs = j->next;
	buf_free(&j->result.data);
	free(j);
	start_next_spool_job(s);
}

static void queue_spool_job(struct spool *s, const struct job *like)
{
	struct job **at = &s->jobs;

	while (*at)
		at = &(*at)->next;
	*at = mem_dup(like, sizeof(*like));
	(*at)->spool = s;
	if (at == &s->jobs)
		start_next_spool_job(s);
}

struct spool *spool_new(uv_loop_t *loop, const char *directory)
{
	struct spool *s = mem_alloc(sizeof(*s));

	s->loop = loop;
	s->directory = directory;
	queue_spool_job(s, &(struct job){.run = prune_orphan_spool_files});
	return s;
}

void spool_close(struct spool *s, void (*on_closed)(void *data), void *data)
{
	s->on_closed = on_closed;
	s->closed_data = data;
	if (!s->jobs)
		start_next_spool_job(s);
}

struct spool_file *spool_create_file(struct spool *s, const char *name, uint64_t most_bytes, spool_cb cb, void *data)
{
	struct spool_file *f = mem_alloc(sizeof(*f));

	*f = (struct spool_file){.spool = s, .fd = -1, .most_bytes = most_bytes};
	snprintf(f->name, sizeof(f->name), "%s", name);
	queue_spool_job(s, &(struct job){.run = create_spool_file, .file = f, .cb = cb, .data = data});
	return f;
}

void spool_write(struct spool_file *f, uint64_t offset, const void *bytes, size_t len, spool_cb cb, void *data)
{
	struct job j = {.run = append_spool_data, .file = f, .offset = offset, .cb = cb, .data = data};

	if (len > 0)
		buf_append(&j.result.data, bytes, len);
	queue_spool_job(f->spool, &j);
}

void spool_read(struct spool_file *f, uint64_t offset, spool_cb cb, void *data)
{
	queue_spool_job(f->spool,
			&(struct job){.run = read_spool_chunk, .file = f, .offset = offset, .cb = cb, .data = data});
}

void spool_update_file_size(struct spool_file *f, spool_cb cb, void *data)
{
	queue_spool_job(f->spool, &(struct job){.run = stat_spool_file_size, .file = f, .cb = cb, .data = data});
}

void spool_remove_file(struct spool_file *f)
{
	queue_spool_job(f->spool, &(struct job){.run = remove_spool_file, .file = f});
}
