/* Small files of the cluster beside the volumes of a pool: the firmware stores of domains. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/cluster/firmware_store.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/pool_kind.h"
#include "lib/pb/pb.h"
#include "storage/driver.h"
#include "storage/lease.h"
#include "storage/replica_volume.h"
#include "storage/storage_internal.h"

/* A read or a write of one file. */
struct file_request {
	struct storage *storage;
	struct pool_handle *pool;
	char *name, *like;
	bool in_use;
	char *socket;	    /* of the NVRAM slots that have the file; NULL: the pool has it */
	Gantry__Pool *spec; /* a copy for the thread pool */
	struct buf content;
	uv_work_t work;		   /* with socket */
	struct file_request *then; /* writes what this one reads */
	storage_read_cb read;
	storage_cb cb;
	void *data;
};

/* ---- in the thread pool; fs is NULL for NVRAM slots ---- */

/* Does not use the pool's functions: they would deactivate the file for the whole host. */
static int read_file_at_path(const char *path, struct buf *ret, struct err *err)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : pread(fd, buf_reserve(ret, FIRMWARE_STORE_BYTES), FIRMWARE_STORE_BYTES, 0);

	if (n < 0)
		return err_set(err, errno, "%s: %s", path, strerror(errno));
	ret->len += (size_t)n;
	return 0;
}

/* Before there were slots, a replicated pool had the file on one of its hosts. */
static int read_file(struct pool_fs *fs, const struct file_request *r, const char *name, struct buf *ret,
		     struct err *err)
{
	_cleanup_free_ char *uri = pool_driver(r->spec)->volumes->address(r->spec, name);
	int rc = fs ? -ENOENT : replica_volume_read_store(r->socket, name, ret, err);

	if (rc == -ENOENT)
		rc = !fs || (r->in_use && name == r->name && *uri == '/')
			     ? read_file_at_path(uri, ret, err)
			     : pool_fs_read(fs, name, FIRMWARE_STORE_BYTES, ret, err);
	return rc;
}

/* The file gets its name when it is complete. What a killed agent left is replaced. If QEMU will open it, the domain's
 * leases were taken before the file existed, so its lock is taken here. */
static int write_file(struct pool_fs *fs, const struct file_request *r, const void *content, size_t len,
		      struct err *err)
{
	_cleanup_free_ char *half = str_printf("%s" POOL_FS_PARTIAL_SUFFIX, r->name);
	const struct volume_lock lock = {.id = &(struct lease_id){.volume = r->name}, .file = r->name, .beside = true};
	int rc;

	if (!fs)
		return replica_volume_write_store(r->socket, r->name, content, len, err);
	pool_fs_remove_file(fs, half, NULL);
	rc = pool_fs_create_file(fs, half, content, len, err);
	if (rc < 0)
		return rc;
	pool_fs_remove_file(fs, r->name, NULL);
	rc = pool_fs_rename(fs, half, r->name, err);
	return rc < 0 || !r->in_use ? rc : fs->driver->locks->take(fs, &lock, err);
}

static int create_missing_file(struct pool_fs *fs, const struct file_request *r, struct buf *found, struct err *err)
{
	if (!fs && read_file(NULL, r, r->name, found, NULL) == 0 && firmware_nvram_size_is_valid(found->len))
		return write_file(NULL, r, found->data, found->len, err);
	found->len = 0;
	if (!r->content.len)
		return -ENOENT;
	if (r->like && read_file(fs, r, r->like, found, NULL) == 0 && found->len >= r->content.len)
		return write_file(fs, r, found->data, r->content.len, err);
	return write_file(fs, r, r->content.data, r->content.len, err);
}

static int ensure_file_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	const struct file_request *r = op->data;
	struct buf found = {0};
	int rc = fs ? pool_fs_file_exists(fs, r->name, NULL, &op->err)
		    : replica_volume_read_store(r->socket, r->name, &found, &op->err);

	if (rc == -ENOENT)
		rc = create_missing_file(fs, r, &found, &op->err);
	buf_free(&found);
	return rc;
}

static int write_file_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	const struct file_request *r = op->data;

	return write_file(fs, r, r->content.data, r->content.len, &op->err);
}

static int read_file_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	struct file_request *r = op->data;
	int rc = read_file(fs, r, r->name, &r->content, &op->err);

	if (rc == 0 && !firmware_nvram_size_is_valid(r->content.len))
		return err_set(&op->err, EBADMSG, "%s has %zu bytes instead of %d", r->name, r->content.len,
			       FIRMWARE_STORE_BYTES);
	return rc;
}

static void run_slot_op_in_thread(uv_work_t *work)
{
	struct storage_op *op = work->data;

	op->rc = op->work(NULL, op);
}

/* ---- on the loop ---- */

static void file_request_free(struct file_request *r)
{
	if (!r)
		return;
	file_request_free(r->then);
	storage__pool_unref(r->pool);
	gantry__pool__free_unpacked(r->spec, NULL);
	buf_free(&r->content);
	free(r->name);
	free(r->like);
	free(r->socket);
	free(r);
}

/* Returns NULL if the pool is unknown. */
static struct file_request *file_request_new(struct storage *st, const struct storage_file *file, storage_cb cb,
					     void *data, struct err *err)
{
	struct file_request *r = mem_alloc(sizeof(*r));

	*r = (struct file_request){
		.storage = st, .name = str_dup(file->name), .in_use = file->in_use, .cb = cb, .data = data};
	if (storage__pool_ref(st, file->pool, &r->pool, err) < 0) {
		file_request_free(r);
		return NULL;
	}
	r->spec = pb_clone(storage__pool_spec(r->pool));
	if (file->volume && pool_is_replicated(r->spec))
		r->socket = replica_volume_socket(file->pool, file->volume, "nvram");
	return r;
}

static void on_file_request_done(struct storage_op *op);

static void on_slot_op_done(uv_work_t *work, int status)
{
	struct storage_op *op = work->data;

	on_file_request_done(op);
	free(op);
}

/* Takes ownership of r, which may be NULL. Slots do not wait in the pool's queue: they work when the pool has failed.
 */
static int submit_file_request(struct file_request *r, storage_work work, struct err *err)
{
	struct storage_op *op;
	int rc;

	if (!r)
		return -ENOENT;
	r->work.data = op = storage__op_new(work, on_file_request_done, r);
	if (r->socket)
		return uv_queue_work(storage__event_loop(r->storage), &r->work, run_slot_op_in_thread, on_slot_op_done);
	rc = storage__enqueue_op(r->pool, op, err);
	if (rc < 0)
		file_request_free(r);
	return rc;
}

static void on_file_request_done(struct storage_op *op)
{
	struct file_request *r = op->data;
	bool continues = r->then && op->rc == 0;

	if (continues) {
		buf_append(&r->then->content, r->content.data, r->content.len);
		op->rc = submit_file_request(TAKE_PTR(r->then), write_file_in_thread, &op->err);
	}
	if (r->read)
		r->read(r->data, op->rc, &r->content, op->rc < 0 ? &op->err : NULL);
	else if (!continues || op->rc < 0)
		r->cb(r->data, op->rc, op->rc < 0 ? &op->err : NULL);
	file_request_free(r);
}

int storage_file_create_if_missing(struct storage *st, const struct storage_file *file, const char *like,
				   const void *content, size_t len, storage_cb cb, void *data, struct err *err)
{
	struct file_request *r = file_request_new(st, file, cb, data, err);

	if (r && len) {
		buf_append(&r->content, content, len);
		str_set(&r->like, like);
	}
	return submit_file_request(r, ensure_file_in_thread, err);
}

int storage_file_put(struct storage *st, const struct storage_file *file, const void *content, size_t len,
		     storage_cb cb, void *data, struct err *err)
{
	struct file_request *r = file_request_new(st, file, cb, data, err);

	if (r && len)
		buf_append(&r->content, content, len);
	return submit_file_request(r, write_file_in_thread, err);
}

int storage_file_read(struct storage *st, const struct storage_file *file, storage_read_cb cb, void *data,
		      struct err *err)
{
	struct file_request *r = file_request_new(st, file, NULL, data, err);

	if (r)
		r->read = cb;
	return submit_file_request(r, read_file_in_thread, err);
}

int storage_file_copy(struct storage *st, const struct storage_file *from, const struct storage_file *to, storage_cb cb,
		      void *data, struct err *err)
{
	struct file_request *r = file_request_new(st, from, cb, data, err);

	if (r && !(r->then = file_request_new(st, to, cb, data, err)))
		file_request_free(TAKE_PTR(r));
	return submit_file_request(r, read_file_in_thread, err);
}

char *storage_file_uri(const struct storage *st, const struct storage_file *file)
{
	const Gantry__Pool *p = storage_find_pool(st, file->pool);

	if (file->volume && pool_is_replicated(p))
		return replica_volume_uri(file->pool, file->volume, "nvram");
	return p ? pool_driver(p)->volumes->address(p, file->name) : NULL;
}
