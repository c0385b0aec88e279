#include "storage/replica/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/sync_replica.h"

#define AIO_REQUESTS 64

struct disk {
	uv_loop_t *loop;
	struct image *image;
	aio_context_t aio; /* 0: all requests go to the thread pool */
	int completions;   /* an eventfd of it */
	uv_poll_t poll;
	uint64_t generation, peer_generation;
	bool written; /* since the last update began */
	struct {
		uv_work_t work;
		void (*done)(int rc, const struct err *err); /* NULL: none is running */
		uint64_t generation;
		int rc;
		struct err err;
	} update; /* of the superblock */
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

static void run_replica_io_in_thread(uv_work_t *work)
{
	struct job *job = work->data;

	job->rc = job->request ? image_execute(job->disk->image, job->request)
			       : image_write_map(job->disk->image, job->bits, job->from, job->len);
}

static void on_replica_disk_io_done(uv_work_t *work, int status)
{
	struct job *job = work->data;

	if (job->request && job->request->len && job->request->kind != REQUEST_READ &&
	    job->request->kind != REQUEST_RESYNC)
		job->disk->written = true;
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

	if (!d->aio || (!write && r->kind != REQUEST_READ) || r->digests || r->offset < REPLICA_NVRAM_BYTES)
		return false;
	if (!r->data)
		r->data = image_alloc_buffer(r->len);
	struct iocb block = {.aio_data = (uintptr_t)job,
			     .aio_rw_flags = RWF_NOWAIT | (write && r->durable ? RWF_DSYNC : 0),
			     .aio_lio_opcode = write ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD,
			     .aio_fildes = (uint32_t)d->image->fd,
			     .aio_buf = (uintptr_t)r->data,
			     .aio_nbytes = r->len,
			     .aio_offset = (int64_t)(r->offset - REPLICA_NVRAM_BYTES),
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

/* ---- the superblock ---- */

static void update_superblock_in_thread(uv_work_t *work)
{
	struct disk *d = work->data;

	d->update.rc = image_update_superblock(d->image, d->update.generation, &d->update.err);
}

static void on_superblock_updated(uv_work_t *work, int status)
{
	struct disk *d = work->data;

	if (d->update.rc == 0)
		d->generation = d->update.generation;
	d->update.done(d->update.rc, &d->update.err);
	d->update.done = NULL;
}

void disk_update_superblock(struct disk *d, void (*done)(int rc, const struct err *err))
{
	if (d->update.done)
		return;
	d->update.generation += d->written;
	if (d->peer_generation > d->update.generation)
		d->update.generation = d->peer_generation;
	d->written = false;
	d->update.done = done;
	d->update.work.data = d;
	if (uv_queue_work(d->loop, &d->update.work, update_superblock_in_thread, on_superblock_updated) < 0)
		abort();
}

uint64_t disk_generation(const struct disk *d)
{
	return d->generation;
}

void disk_follow_generation(struct disk *d, uint64_t generation)
{
	if (generation <= INT64_MAX)
		d->peer_generation = generation;
}

/* ---- opening ---- */

/* Only direct I/O is asynchronous. A killed process keeps the lock on the map until its requests are complete. */
static void set_up_replica_aio(struct disk *d)
{
	_cleanup_close_ int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);

	if (fd < 0 || !(fcntl(d->image->fd, F_GETFL) & O_DIRECT) || syscall(SYS_io_setup, AIO_REQUESTS, &d->aio) < 0)
		return;
	d->completions = TAKE_FD(fd);
	d->poll.data = d;
	if (uv_poll_init(d->loop, &d->poll, d->completions) < 0 ||
	    uv_poll_start(&d->poll, UV_READABLE, on_replica_aio_eventfd) < 0)
		abort();
}

struct disk *disk_new(uv_loop_t *loop, struct image *image)
{
	struct disk *d = mem_alloc(sizeof(*d));

	d->loop = loop;
	d->image = image;
	if (image->fd < 0)
		return d;
	d->generation = d->update.generation = image->header.generation;
	set_up_replica_aio(d);
	return d;
}
