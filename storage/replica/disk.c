#include "storage/replica/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/aio_abi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define ALIGN_BYTES 4096
#define SECTOR_BYTES 512
#define HEADER_BYTES 4096 /* of the map's file; then a bit for each part */
#define MAGIC "Gantry replica map 1\n"
#define LOCK_POLL_US 50000
#define ZEROS_BYTES (256u << 10)
#define AIO_REQUESTS 64

struct disk {
	uv_loop_t *loop;
	int image, map;
	uint64_t size;
	uint32_t block;
	uint8_t *bits;
	aio_context_t aio; /* 0: all requests go to the thread pool */
	int completions;   /* an eventfd of it */
	uv_poll_t poll;
};

struct bitmap_header {
	char magic[32];
	uint64_t size, part_bytes; /* of the volume, in this host's byte order */
	char pair[32];
};

struct job {
	uv_work_t work;
	struct disk *disk;
	struct request *request; /* NULL: the map */
	uint8_t *bits;
	size_t from, len;
	int rc;
	union {
		void (*request)(void *data, struct request *r, int rc);
		void (*map)(void *data, int rc);
	} done;
	void *data;
};

void *disk_alloc_io_buffer(size_t len)
{
	void *p = aligned_alloc(ALIGN_BYTES, len / ALIGN_BYTES * ALIGN_BYTES + ALIGN_BYTES);

	if (!p)
		abort();
	return p;
}

/* ---- in the thread pool ---- */

static int read_or_write_replica_file(int fd, bool write, uint8_t *data, size_t len, uint64_t offset, int flags)
{
	while (len) {
		struct iovec part = {.iov_base = data, .iov_len = len};
		ssize_t n = write ? pwritev2(fd, &part, 1, (off_t)offset, flags)
				  : preadv2(fd, &part, 1, (off_t)offset, flags);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return n < 0 ? -errno : -EIO;
		data += n;
		len -= (size_t)n;
		offset += (uint64_t)n;
	}
	return 0;
}

static int write_zeros_to_replica(int fd, uint64_t offset, uint64_t len)
{
	void *zeros = disk_alloc_io_buffer(ZEROS_BYTES);
	int rc = 0;

	memset(zeros, 0, ZEROS_BYTES);
	while (len && rc == 0) {
		size_t now = len < ZEROS_BYTES ? len : ZEROS_BYTES;

		rc = read_or_write_replica_file(fd, true, zeros, now, offset, 0);
		offset += now;
		len -= now;
	}
	free(zeros);
	return rc;
}

/* A hole reads as zeros, on devices as well. */
static int punch_hole(int fd, const struct request *r)
{
	if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)r->offset, r->len) == 0)
		return 0;
	return errno == ENODEV || errno == ENOSYS ? -EOPNOTSUPP : -errno;
}

static int zero_replica_range(int fd, const struct request *r)
{
	int rc = -EOPNOTSUPP;

	if (!r->len)
		return 0;
	if (!r->solid)
		rc = punch_hole(fd, r);
	else if (fallocate(fd, FALLOC_FL_ZERO_RANGE, (off_t)r->offset, r->len) == 0)
		rc = 0;
	if (rc < 0)
		rc = write_zeros_to_replica(fd, r->offset, r->len);
	return rc == 0 && r->durable && fdatasync(fd) < 0 ? -errno : rc;
}

static int execute_replica_disk_io(const struct disk *d, struct request *r)
{
	int rc;

	switch (r->kind) {
	case REQUEST_WRITE:
		return read_or_write_replica_file(d->image, true, r->data, r->len, r->offset,
						  r->durable ? RWF_DSYNC : 0);
	case REQUEST_TRIM:
		return r->len ? punch_hole(d->image, r) : 0;
	case REQUEST_ZERO:
		return zero_replica_range(d->image, r);
	case REQUEST_FLUSH:
		return fdatasync(d->image) < 0 ? -errno : 0;
	case REQUEST_READ:
	case REQUEST_RESYNC:
		if (!r->data)
			r->data = disk_alloc_io_buffer(r->len);
		rc = read_or_write_replica_file(d->image, false, r->data, r->len, r->offset, 0);
		if (rc == 0 && r->kind == REQUEST_RESYNC && mem_is_zero(r->data, r->len)) {
			free(r->data);
			r->data = NULL;
		}
		return rc;
	default:
		return -EINVAL;
	}
}

static void run_replica_io_in_thread(uv_work_t *work)
{
	struct job *job = work->data;

	if (job->request) {
		job->rc = execute_replica_disk_io(job->disk, job->request);
		return;
	}
	job->rc = read_or_write_replica_file(job->disk->map, true, job->bits, job->len, HEADER_BYTES + job->from, 0);
	if (job->rc == 0 && fdatasync(job->disk->map) < 0)
		job->rc = -errno;
}

/* ---- in the loop ---- */

static void on_replica_disk_io_done(uv_work_t *work, int status)
{
	struct job *job = work->data;

	if (job->request)
		job->done.request(job->data, job->request, job->rc);
	else
		job->done.map(job->data, job->rc);
	free(job->bits);
	free(job);
}

static void queue_threaded_replica_io(struct job *job)
{
	job->work.data = job;
	if (uv_queue_work(job->disk->loop, &job->work, run_replica_io_in_thread, on_replica_disk_io_done) < 0)
		abort();
}

/* Gives a read or write to the kernel, which spares it two changes of threads. What the kernel cannot begin without
 * waiting, such as a write into a hole, it refuses: now, or later with EAGAIN. */
static bool submit_replica_aio(struct job *job)
{
	const struct disk *d = job->disk;
	struct request *r = job->request;
	bool write = r->kind == REQUEST_WRITE;

	if (!d->aio || (!write && r->kind != REQUEST_READ))
		return false;
	if (!r->data)
		r->data = disk_alloc_io_buffer(r->len);
	struct iocb block = {.aio_data = (uintptr_t)job,
			     .aio_rw_flags = RWF_NOWAIT | (write && r->durable ? RWF_DSYNC : 0),
			     .aio_lio_opcode = write ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD,
			     .aio_fildes = (uint32_t)d->image,
			     .aio_buf = (uintptr_t)r->data,
			     .aio_nbytes = r->len,
			     .aio_offset = (int64_t)r->offset,
			     .aio_flags = IOCB_FLAG_RESFD,
			     .aio_resfd = (uint32_t)d->completions};
	return syscall(SYS_io_submit, d->aio, 1, &(struct iocb *){&block}) == 1;
}

static void on_replica_aio_completed(struct job *job, int64_t result)
{
	if (result == -EAGAIN || result == -EOPNOTSUPP || (result >= 0 && result < job->request->len)) {
		queue_threaded_replica_io(job);
		return;
	}
	job->rc = result < 0 ? (int)result : 0;
	job->work.data = job;
	on_replica_disk_io_done(&job->work, 0);
}

static void on_replica_aio_eventfd(uv_poll_t *poll, int status, int events)
{
	const struct disk *d = poll->data;
	struct io_event done[AIO_REQUESTS];
	eventfd_t count;
	long n;

	eventfd_read(d->completions, &count);
	do {
		n = syscall(SYS_io_getevents, d->aio, 0, AIO_REQUESTS, done, &(struct timespec){0});
		for (long i = 0; i < n; i++)
			on_replica_aio_completed((struct job *)(uintptr_t)done[i].data, done[i].res);
	} while (n == AIO_REQUESTS || (n < 0 && errno == EINTR));
}

void disk_submit_replica_io(struct disk *d, struct request *r, void (*done)(void *data, struct request *r, int rc),
			    void *data)
{
	struct job *job = mem_alloc(sizeof(*job));

	job->disk = d;
	job->request = r;
	job->done.request = done;
	job->data = data;
	if (!submit_replica_aio(job))
		queue_threaded_replica_io(job);
}

void disk_write_replica_bitmap(struct disk *d, const uint8_t *map, size_t from, size_t len,
			       void (*done)(void *data, int rc), void *data)
{
	struct job *job = mem_alloc(sizeof(*job));

	job->disk = d;
	job->bits = mem_dup(map + from, len);
	job->from = from;
	job->len = len;
	job->done.map = done;
	job->data = data;
	queue_threaded_replica_io(job);
}

/* ---- opening ---- */

static int lock_replica_bitmap_file(int fd, const char *path, unsigned wait_s, struct err *err)
{
	for (unsigned tries = wait_s * 1000000 / LOCK_POLL_US; flock(fd, LOCK_EX | LOCK_NB) < 0; tries--) {
		if (errno != EWOULDBLOCK && errno != EINTR)
			return err_set(err, errno, "cannot lock the map %s: %s", path, strerror(errno));
		if (!tries)
			return err_set(err, EBUSY, "the map %s is locked: another gantry-replica has this volume open",
				       path);
		usleep(LOCK_POLL_US);
	}
	return 0;
}

static int fsync_parent_directory(const char *path)
{
	_cleanup_free_ char *copy = str_dup(path);
	_cleanup_close_ int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || fsync(fd) < 0 ? -errno : 0;
}

/* The header is written last, so that an incomplete map is not used. */
static int create_replica_bitmap_file(struct disk *d, const char *path, const struct bitmap_header *header)
{
	size_t len = replica_bitmap_bytes(d->size);
	int rc = ftruncate(d->map, 0) < 0 ? -errno : 0;

	memset(d->bits, 0xff, len);
	if (rc == 0)
		rc = read_or_write_replica_file(d->map, true, d->bits, len, HEADER_BYTES, 0);
	if (rc == 0 && fsync(d->map) < 0)
		rc = -errno;
	if (rc == 0)
		rc = read_or_write_replica_file(d->map, true, (uint8_t *)(uintptr_t)header, sizeof(*header), 0,
						RWF_SYNC);
	return rc ?: fsync_parent_directory(path);
}

static int load_or_create_replica_bitmap(struct disk *d, const char *path, const char *pair, unsigned wait_s,
					 struct err *err)
{
	struct bitmap_header header = {.magic = MAGIC, .size = d->size, .part_bytes = PART_BYTES}, found;
	size_t len = replica_bitmap_bytes(d->size);
	int rc;

	snprintf(header.pair, sizeof(header.pair), "%s", pair);
	d->map = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (d->map < 0)
		return err_set(err, errno, "cannot open the map %s: %s", path, strerror(errno));
	rc = lock_replica_bitmap_file(d->map, path, wait_s, err);
	if (rc < 0)
		return rc;
	d->bits = mem_alloc(len + 1);
	if (read_or_write_replica_file(d->map, false, (uint8_t *)&found, sizeof(found), 0, 0) == 0 &&
	    memcmp(&found, &header, sizeof(header)) == 0 &&
	    read_or_write_replica_file(d->map, false, d->bits, len, HEADER_BYTES, 0) == 0)
		return 0;
	rc = create_replica_bitmap_file(d, path, &header);
	return rc < 0 ? err_set(err, -rc, "cannot write the map %s: %s", path, strerror(-rc)) : 0;
}

/* Bypasses the page cache, so that an error is one of the request that has it. Not all file systems can do that. */
static int open_replica_image(struct disk *d, const char *path, struct err *err)
{
	_cleanup_free_ void *block = disk_alloc_io_buffer(ALIGN_BYTES);
	off_t size;

	d->block = 1;
	d->image = open(path, O_RDWR | O_CLOEXEC | O_DIRECT);
	if (d->image >= 0)
		for (d->block = SECTOR_BYTES; d->block < ALIGN_BYTES; d->block *= 2)
			if (pread(d->image, block, d->block, 0) >= 0 || errno != EINVAL)
				break;
	if (d->image < 0 && errno == EINVAL)
		d->image = open(path, O_RDWR | O_CLOEXEC);
	if (d->image < 0)
		return err_set(err, errno, "cannot open the image %s: %s", path, strerror(errno));
	size = lseek(d->image, 0, SEEK_END);
	if (size < 0)
		return err_set(err, errno, "cannot find out the size of %s: %s", path, strerror(errno));
	d->size = (uint64_t)size / SECTOR_BYTES * SECTOR_BYTES;
	if (!d->size)
		return err_set(err, EINVAL, "the image %s is empty", path);
	return 0;
}

/* Only direct I/O is asynchronous. A killed process keeps the lock on the map until its requests are complete. */
static void set_up_replica_aio(struct disk *d)
{
	_cleanup_close_ int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

	if (fd < 0 || !(fcntl(d->image, F_GETFL) & O_DIRECT) || syscall(SYS_io_setup, AIO_REQUESTS, &d->aio) < 0)
		return;
	d->completions = TAKE_FD(fd);
	d->poll.data = d;
	if (uv_poll_init(d->loop, &d->poll, d->completions) < 0 ||
	    uv_poll_start(&d->poll, UV_READABLE, on_replica_aio_eventfd) < 0)
		abort();
}

static void close_replica_disk(struct disk *d)
{
	if (d->image >= 0)
		close(d->image);
	if (d->map >= 0)
		close(d->map);
	free(d->bits);
	free(d);
}

int disk_open_replica(uv_loop_t *loop, const char *image, const char *map, const char *pair, unsigned wait_s,
		      struct disk **ret, struct err *err)
{
	struct disk *d = mem_alloc(sizeof(*d));
	int rc;

	d->loop = loop;
	d->map = -1;
	rc = open_replica_image(d, image, err);
	if (rc == 0)
		rc = load_or_create_replica_bitmap(d, map, pair, wait_s, err);
	if (rc < 0) {
		close_replica_disk(d);
		return rc;
	}
	set_up_replica_aio(d);
	*ret = d;
	return 0;
}

uint64_t disk_replica_size(const struct disk *d)
{
	return d->size;
}

uint32_t disk_replica_block_bytes(const struct disk *d)
{
	return d->block;
}

const uint8_t *disk_replica_dirty_bitmap(const struct disk *d)
{
	return d->bits;
}
