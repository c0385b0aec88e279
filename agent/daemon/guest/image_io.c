#include "agent/daemon/guest/image_io.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "migrate/image.h"
#include "lib/pb/pb.h"
#include "storage/pool_stream.h"

#define UNIT_BYTES                                                                                                     \
	(1u << 20) /* size of one request to the pool; offsets are multiples of it, so that a server need not read in  \
		      order to write */
#define FILE_SUFFIX ".image"

typedef int (*image_step)(struct image_io *io, struct err *err);

struct image_io {
	uv_loop_t *loop;
	uv_async_t done;
	uv_thread_t thread;
	image_io_cb cb;
	void *data;
	Gantry__Pool *pool;
	char *file, *part, *domain_uuid;
	Gantry__ImageHeader *header; /* to be written */
	uint64_t unfinished_task;    /* the save, unless the cluster has seen it complete the file */
	image_step step;
	bool running, dropped;
	int fd;
	_Atomic bool stop;
	_Atomic uint64_t moved, chunks, file_bytes;

	/* Used only by the thread while it runs. */
	int rc;
	struct err err;
	struct pool_fs *fs;
	struct pool_stream *stream;
	struct image_writer *writer;
	struct image_reader *reader;
	struct buf buffer; /* to be written later, or read ahead */
	size_t taken;	   /* of the data that was read ahead */
};

/* A file of this host outside of any pool: its directory is treated as a pool (image_io_resolve_location). */
static bool is_save_file_outside_pools(const struct image_io *io)
{
	return io->pool->name[0] == '/';
}

/* ---- the steps, on the thread ---- */

static int flush_save_file_buffer(struct image_io *io, struct err *err)
{
	size_t len = io->buffer.len < UNIT_BYTES ? io->buffer.len : UNIT_BYTES;
	int rc = len > 0 ? pool_stream_write(io->stream, io->buffer.data, len, err) : 0;

	io->file_bytes += len;
	buf_consume(&io->buffer, len);
	return rc;
}

static int write_save_file_bytes(void *data, const void *bytes, size_t len, struct err *err)
{
	struct image_io *io = data;

	buf_append(&io->buffer, bytes, len);
	return io->buffer.len >= UNIT_BYTES ? flush_save_file_buffer(io, err) : 0;
}

static ssize_t read_save_file_bytes(void *data, void *into, size_t max, struct err *err)
{
	struct image_io *io = data;
	size_t left = io->buffer.len - io->taken;

	if (io->stop)
		return err_set(err, ECANCELED, "it was cancelled");
	if (left == 0) {
		io->buffer.len = io->taken = 0;
		ssize_t n = pool_stream_read(io->stream, buf_reserve(&io->buffer, UNIT_BYTES), UNIT_BYTES, err);
		if (n <= 0)
			return n;
		io->buffer.len = left = (size_t)n;
	}
	max = left < max ? left : max;
	memcpy(into, io->buffer.data + io->taken, max);
	io->taken += max;
	return (ssize_t)max;
}

/* Everything that may have to wait for a server. */
static void close_save_file(struct image_io *io)
{
	image_writer_free(io->writer);
	image_reader_free(io->reader);
	pool_stream_close(io->stream);
	pool_fs_close(io->fs);
	buf_free(&io->buffer);
	io->writer = NULL;
	io->reader = NULL;
	io->stream = NULL;
	io->fs = NULL;
	io->taken = 0;
}

static int save_file_worker_close(struct image_io *io, struct err *err)
{
	close_save_file(io);
	return 0;
}

/* An incomplete file is of no use. */
static int delete_partial_save_file(struct image_io *io, int rc)
{
	if (io->stream) {
		pool_stream_close(io->stream);
		io->stream = NULL;
		pool_fs_remove_file(io->fs, io->part, NULL);
	}
	close_save_file(io);
	return rc;
}

/* Nobody will complete it. */
static int save_file_worker_abort(struct image_io *io, struct err *err)
{
	return delete_partial_save_file(io, 0);
}

static int create_temp_save_file(struct image_io *io, struct err *err)
{
	int rc = pool_fs_open(io->pool, &io->fs, err);

	if (rc < 0 && is_save_file_outside_pools(io))
		return err_set(err, -rc, "the domain is on %s, where the directory %s cannot be used: %s",
			       io->header->host, io->pool->name, strerror(-rc));
	if (rc < 0)
		return rc;
	rc = pool_fs_file_exists(io->fs, io->file, NULL, err);
	if (rc == 0)
		return err_set(err, EEXIST,
			       "pool '%s': the file '%s' already exists; delete it, or choose another name",
			       io->pool->name, io->file);
	if (rc != -ENOENT)
		return rc;
	/* Left by an agent that was killed. */
	rc = pool_fs_remove_file(io->fs, io->part, err);
	if (rc < 0 && rc != -ENOENT)
		return rc;
	return pool_stream_create_file(io->fs, io->part, &io->stream, err);
}

static int save_file_worker_create(struct image_io *io, struct err *err)
{
	int rc = create_temp_save_file(io, err);

	if (rc == 0)
		rc = image_writer_begin_save_file(io->header, true, write_save_file_bytes, io, &io->writer, err);
	return rc < 0 ? delete_partial_save_file(io, rc) : 0;
}

static int copy_qemu_stream_to_save_file(struct image_io *io, uint8_t *chunk, struct err *err)
{
	for (;;) {
		ssize_t n = recv(io->fd, chunk, LIMIT_IMAGE_RECORD_BYTES, MSG_WAITALL);

		if (io->stop)
			return err_set(err, ECANCELED, "it was cancelled");
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return err_set(err, errno, "QEMU's stream: %s", strerror(errno));
		if (n == 0)
			return 0;
		int rc = image_writer_add_vmstate_chunk(io->writer, chunk, (size_t)n, err);
		if (rc < 0)
			return rc;
		io->moved += (uint64_t)n;
		io->chunks++;
	}
}

static int save_file_worker_write(struct image_io *io, struct err *err)
{
	uint8_t *chunk = mem_alloc(LIMIT_IMAGE_RECORD_BYTES);
	int rc = copy_qemu_stream_to_save_file(io, chunk, err);

	free(chunk);
	/* QEMU must not wait for the pool: a stalled stream would block it. */
	shutdown(io->fd, SHUT_RDWR);
	return rc < 0 ? delete_partial_save_file(io, rc) : 0;
}

static int send_save_file_data_to_qemu(struct image_io *io, const uint8_t *bytes, size_t len, struct err *err)
{
	while (len > 0) {
		ssize_t n = send(io->fd, bytes, len, MSG_NOSIGNAL);

		if (io->stop)
			return err_set(err, ECANCELED, "it was cancelled");
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return err_set(err, EPIPE, "QEMU read no more of the image: %s", strerror(errno));
		bytes += n;
		len -= (size_t)n;
	}
	return 0;
}

static int read_all_save_file_chunks(struct image_io *io, struct err *err)
{
	const uint8_t *bytes;
	size_t len;
	int rc;

	while ((rc = image_reader_next_vmstate_chunk(io->reader, &bytes, &len, err)) > 0) {
		rc = io->fd >= 0 ? send_save_file_data_to_qemu(io, bytes, len, err) : 0;
		if (rc < 0)
			return rc;
		io->moved += len;
		io->chunks++;
	}
	return rc;
}

/* Only data that the disk or the server returns counts. */
static int verify_written_save_file(struct image_io *io, struct err *err)
{
	int rc;

	pool_stream_close(io->stream);
	io->stream = NULL;
	image_writer_free(io->writer);
	io->writer = NULL;
	rc = pool_stream_open_file(io->fs, io->part, &io->stream, err);
	if (rc == 0)
		rc = image_reader_open_save_file(read_save_file_bytes, io, &io->reader, err);
	io->moved = io->chunks = 0;
	if (rc == 0)
		rc = read_all_save_file_chunks(io, err);
	return rc < 0 ? err_prefix(err, rc, "it was written, but cannot be read back") : 0;
}

static int save_file_worker_finish(struct image_io *io, struct err *err)
{
	int rc = image_writer_end_save_file(io->writer, err);

	if (rc == 0)
		rc = flush_save_file_buffer(io, err);
	if (rc == 0)
		rc = pool_stream_fsync(io->stream, err);
	if (rc == 0)
		rc = verify_written_save_file(io, err);
	if (rc < 0) {
		if (!io->stream)
			pool_fs_remove_file(io->fs, io->part, NULL);
		return delete_partial_save_file(io, rc);
	}
	pool_stream_close(io->stream);
	io->stream = NULL;
	/* Cancelled in the meantime: its name may be in use again. */
	rc = io->stop ? err_set(err, ECANCELED, "it was cancelled") : pool_fs_rename(io->fs, io->part, io->file, err);
	if (rc < 0)
		pool_fs_remove_file(io->fs, io->part, NULL);
	close_save_file(io);
	return rc;
}

static int save_file_worker_open(struct image_io *io, struct err *err)
{
	uint64_t size = 0;
	int rc = pool_fs_open(io->pool, &io->fs, err);

	if (rc == 0)
		rc = pool_fs_file_exists(io->fs, io->file, &size, err);
	if (rc == 0)
		rc = pool_stream_open_file(io->fs, io->file, &io->stream, err);
	if (rc == 0)
		rc = image_reader_open_save_file(read_save_file_bytes, io, &io->reader, err);
	io->file_bytes = size;
	if (rc < 0)
		close_save_file(io);
	return rc;
}

/* The header is still needed afterwards: the reader stays until the end. */
static int save_file_worker_read(struct image_io *io, struct err *err)
{
	int rc = read_all_save_file_chunks(io, err);

	if (io->fd >= 0)
		shutdown(io->fd, rc < 0 ? SHUT_RDWR : SHUT_WR);
	return rc;
}

/* A save may have failed just because its name was taken. -ENOENT: it has not written a file of this name. */
static int check_save_file_is_ours(struct image_io *io, struct err *err)
{
	int rc = pool_fs_file_exists(io->fs, io->file, NULL, err);

	if (rc == 0)
		rc = pool_stream_open_file(io->fs, io->file, &io->stream, err);
	if (rc == 0)
		rc = image_reader_open_save_file(read_save_file_bytes, io, &io->reader, err);
	pool_stream_close(io->stream);
	io->stream = NULL;
	if (rc < 0)
		return rc == -EINVAL || rc == -EBADMSG || rc == -ENOTSUP || rc == -EISDIR ? -ENOENT : rc;
	const Gantry__ImageHeader *header = image_reader_save_file_header(io->reader);
	return header->task_id == io->unfinished_task && strcmp(header->spec->uuid, io->domain_uuid) == 0 ? 0 : -ENOENT;
}

static int save_file_worker_delete(struct image_io *io, struct err *err)
{
	int rc = pool_fs_open(io->pool, &io->fs, err);

	/* If its directory is missing, so is a plain file. A missing directory of a pool rather means that the pool is
	 * not mounted. */
	if (rc < 0)
		return rc == -ENOENT && is_save_file_outside_pools(io) ? 0 : rc;
	rc = pool_fs_remove_file(io->fs, io->part, err);
	if (rc == 0 || rc == -ENOENT)
		rc = io->unfinished_task ? check_save_file_is_ours(io, err) : 0;
	if (rc == 0)
		rc = pool_fs_remove_file(io->fs, io->file, err);
	close_save_file(io);
	return rc == -ENOENT ? 0 : rc;
}

/* ---- the thread ---- */

static void save_file_worker_main(void *data)
{
	struct image_io *io = data;

	io->rc = io->step(io, &io->err);
	uv_async_send(&io->done);
}

static void start_save_file_worker(struct image_io *io, image_step step, int fd)
{
	io->step = step;
	io->fd = fd;
	io->moved = io->chunks = 0;
	io->running = true;
	/* No thread can be created: the host is out of resources, and a save must not end the agent. */
	if (uv_thread_create(&io->thread, save_file_worker_main, io) < 0) {
		io->thread = 0;
		io->rc = err_set(&io->err, EAGAIN, "no thread can be created for the image");
		uv_async_send(&io->done);
	}
}

static void on_save_file_handle_closed(uv_handle_t *handle)
{
	struct image_io *io = handle->data;

	if (io->header)
		gantry__image_header__free_unpacked(io->header, NULL);
	gantry__pool__free_unpacked(io->pool, NULL);
	free(io->file);
	free(io->part);
	free(io->domain_uuid);
	free(io);
}

static void on_save_file_worker_done(uv_async_t *done)
{
	struct image_io *io = done->data;

	if (!io->running)
		return;
	io->running = false;
	if (io->thread != 0)
		uv_thread_join(&io->thread);
	else
		io->fs = NULL; /* open files stay open: only a thread may close them */
	if (io->fd >= 0)
		close(io->fd);
	io->fd = -1;
	if (io->dropped)
		image_io_free(io);
	else
		io->cb(io->data, io->rc, io->rc < 0 ? &io->err : NULL);
}

/* ---- called from the loop ---- */

static void resolve_save_file_location(struct image_io *io, const Gantry__SavedImage *image, const Gantry__Pool *pool)
{
	const char *slash = strrchr(image->path, '/');

	if (image->pool[0] != '\0') {
		io->pool = pb_clone(pool);
		io->file = str_printf("%s%s", image->name, image->firmware ? "" : FILE_SUFFIX);
	} else {
		/* The directory of a path is treated as a pool. */
		char *directory = slash == image->path ? str_dup("/")
						       : str_printf("%.*s", (int)(slash - image->path), image->path);
		io->pool = PB_NEW(Gantry__Pool, gantry__pool__init);
		io->pool->type = GANTRY__POOL_TYPE__POOL_TYPE_DIR;
		pb_set_string(&io->pool->name, directory);
		pb_set_string(&io->pool->target, directory);
		io->file = str_dup(slash + 1);
		free(directory);
	}
	io->part = str_printf("%s" POOL_FS_PARTIAL_SUFFIX, io->file);
}

struct image_io *image_io_new_for_save_file(uv_loop_t *loop, const Gantry__SavedImage *image, const Gantry__Pool *pool,
					    image_io_cb cb, void *data)
{
	struct image_io *io = mem_alloc(sizeof(*io));

	io->loop = loop;
	io->cb = cb;
	io->data = data;
	io->fd = -1;
	io->done.data = io;
	io->domain_uuid = str_dup(image->domain_uuid);
	io->unfinished_task = image->firmware || image->size_bytes ? 0 : image->task_id;
	resolve_save_file_location(io, image, pool);
	uv_async_init(loop, &io->done, on_save_file_worker_done);
	return io;
}

void image_io_create_save_file(struct image_io *io, const Gantry__ImageHeader *header)
{
	io->header = pb_clone(header);
	start_save_file_worker(io, save_file_worker_create, -1);
}

void image_io_write_save_file(struct image_io *io, int fd)
{
	start_save_file_worker(io, save_file_worker_write, fd);
}

void image_io_finish_save_file(struct image_io *io)
{
	start_save_file_worker(io, save_file_worker_finish, -1);
}

void image_io_open_save_file(struct image_io *io)
{
	start_save_file_worker(io, save_file_worker_open, -1);
}

const Gantry__ImageHeader *image_io_save_file_header(const struct image_io *io)
{
	return image_reader_save_file_header(io->reader);
}

void image_io_stream_save_file_to_fd(struct image_io *io, int fd)
{
	start_save_file_worker(io, save_file_worker_read, fd);
}

void image_io_remove_save_file(struct image_io *io)
{
	start_save_file_worker(io, save_file_worker_delete, -1);
}

void image_io_cancel(struct image_io *io)
{
	io->stop = true;
	if (io->running && io->fd >= 0)
		shutdown(io->fd, SHUT_RDWR);
}

uint64_t image_io_bytes_done(const struct image_io *io)
{
	return io->moved;
}

uint64_t image_io_chunks_done(const struct image_io *io)
{
	return io->chunks;
}

uint64_t image_io_save_file_size(const struct image_io *io)
{
	return io->file_bytes;
}

void image_io_free(struct image_io *io)
{
	if (!io)
		return;
	io->dropped = true;
	if (io->running)
		image_io_cancel(io);
	else if (io->fs)
		start_save_file_worker(io, io->writer ? save_file_worker_abort : save_file_worker_close, -1);
	else
		uv_close((uv_handle_t *)&io->done, on_save_file_handle_closed);
}
