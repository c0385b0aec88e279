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
#include "storage/driver.h"
#include "storage/lease.h"
#include "storage/storage_internal.h"

struct file_write {
	struct pool_handle *pool;
	char *like;
	void *content;
	size_t len;
	storage_cb cb;
	void *data;
};

/* The file gets its name when it is complete. What a killed agent left is replaced. in_use: the domain's leases were
 * taken before the file existed, so its lock is taken here. */
static int write_pool_file_atomically(struct pool_fs *fs, struct storage_op *op, const void *content, size_t len,
				      bool in_use)
{
	_cleanup_free_ char *half = str_printf("%s.new", op->text);
	int rc;

	pool_fs_remove_file(fs, half, NULL);
	rc = pool_fs_create_file(fs, half, content, len, &op->err);
	if (rc == 0)
		rc = pool_fs_rename(fs, half, op->text, &op->err);
	if (rc < 0 || !in_use)
		return rc;
	return fs->driver->locks->take(
		fs,
		&(struct volume_lock){.id = &(struct lease_id){.volume = op->text}, .file = op->text, .beside = true},
		&op->err);
}

static int ensure_pool_file_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	const struct file_write *p = op->data;
	struct buf copied = {0};
	uint64_t size;
	int rc = pool_fs_file_exists(fs, op->text, &size, &op->err);

	if (rc != -ENOENT)
		return rc;
	if (p->like && pool_fs_read(fs, p->like, p->len, &copied, NULL) == 0 && copied.len == p->len)
		rc = write_pool_file_atomically(fs, op, copied.data, copied.len, true);
	else
		rc = write_pool_file_atomically(fs, op, p->content, p->len, true);
	buf_free(&copied);
	return rc;
}

static int write_pool_file_in_thread(struct pool_fs *fs, struct storage_op *op)
{
	const struct file_write *p = op->data;

	pool_fs_remove_file(fs, op->text, NULL);
	return write_pool_file_atomically(fs, op, p->content, p->len, false);
}

static void free_pool_file_write_request(struct file_write *p)
{
	storage__pool_unref(p->pool);
	free(p->like);
	free(p->content);
	free(p);
}

static void on_pool_file_written(struct storage_op *op)
{
	struct file_write *p = op->data;

	p->cb(p->data, op->rc, op->rc < 0 ? &op->err : NULL);
	free_pool_file_write_request(p);
}

static int queue_pool_file_write(struct storage *st, storage_work work, const char *pool, const char *name,
				 const char *like, const void *content, size_t len, storage_cb cb, void *data,
				 struct err *err)
{
	struct file_write *p = mem_alloc(sizeof(*p));
	struct storage_op *op;
	int rc = storage__pool_ref(st, pool, &p->pool, err);

	if (rc == 0) {
		p->like = like ? str_dup(like) : NULL;
		p->content = mem_dup(content, len);
		p->len = len;
		p->cb = cb;
		p->data = data;
		op = storage__op_new(work, on_pool_file_written, p);
		op->text = str_dup(name);
		rc = storage__enqueue_op(p->pool, op, err);
	}
	if (rc < 0)
		free_pool_file_write_request(p);
	return rc;
}

int storage_file_create_if_missing(struct storage *st, const char *pool, const char *name, const char *like,
				   const void *content, size_t len, storage_cb cb, void *data, struct err *err)
{
	return queue_pool_file_write(st, ensure_pool_file_in_thread, pool, name, like, content, len, cb, data, err);
}

int storage_file_put(struct storage *st, const char *pool, const char *name, const void *content, size_t len,
		     storage_cb cb, void *data, struct err *err)
{
	return queue_pool_file_write(st, write_pool_file_in_thread, pool, name, NULL, content, len, cb, data, err);
}

char *storage_file_uri(const struct storage *st, const char *pool, const char *name)
{
	const Gantry__Pool *p = storage_find_pool(st, pool);

	return p ? pool_driver(p)->volumes->address(p, name) : NULL;
}

/* ---- read, or copied to another pool ---- */

struct copy {
	struct pool_handle *from, *to;
	storage_read_cb read; /* without `to` */
	char *to_name;
	bool in_use; /* the copy is for a QEMU */
	char *path;  /* its path, if QEMU has it open and it is in a directory of this host; else NULL */
	size_t len;
	struct buf content;
	storage_cb cb;
	void *data;
};

static void pool_file_copy_free(struct copy *c)
{
	storage__pool_unref(c->from);
	storage__pool_unref(c->to);
	buf_free(&c->content);
	free(c->path);
	free(c->to_name);
	free(c);
}

static void finish_pool_file_copy(struct copy *c, int rc, const struct err *err)
{
	c->cb(c->data, rc, err);
	pool_file_copy_free(c);
}

/* Does not use the pool's functions: they would deactivate the file for the whole host. */
static int read_pool_file_in_use(const struct copy *c, struct buf *ret, struct err *err)
{
	_cleanup_close_ int fd = open(c->path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : pread(fd, buf_reserve(ret, c->len), c->len, 0);

	if (n < 0)
		return err_set(err, errno, "%s: %s", c->path, strerror(errno));
	ret->len += (size_t)n;
	return 0;
}

static int read_pool_file_copy_source(struct pool_fs *fs, struct storage_op *op)
{
	struct copy *c = op->data;
	int rc = c->path ? read_pool_file_in_use(c, &c->content, &op->err)
			 : pool_fs_read(fs, op->text, c->len, &c->content, &op->err);

	return rc == 0 && c->content.len != c->len && !firmware_nvram_size_is_valid(c->content.len)
		       ? err_set(&op->err, EBADMSG, "%s has %zu bytes instead of %zu", op->text, c->content.len, c->len)
		       : rc;
}

static int write_pool_file_copy_target(struct pool_fs *fs, struct storage_op *op)
{
	const struct copy *c = op->data;

	pool_fs_remove_file(fs, op->text, NULL);
	return write_pool_file_atomically(fs, op, c->content.data, c->content.len, c->in_use);
}

static void on_pool_file_copy_written(struct storage_op *op)
{
	finish_pool_file_copy(op->data, op->rc, op->rc < 0 ? &op->err : NULL);
}

static int queue_pool_file_copy_op(struct copy *c, struct pool_handle *pool, storage_work work, storage_after after,
				   const char *name, struct err *err)
{
	struct storage_op *op = storage__op_new(work, after, c);

	op->text = str_dup(name);
	return storage__enqueue_op(pool, op, err);
}

static void on_pool_file_copy_source_read(struct storage_op *op)
{
	struct copy *c = op->data;
	int rc;

	if (!c->to) {
		c->read(c->data, op->rc, &c->content, op->rc < 0 ? &op->err : NULL);
		pool_file_copy_free(c);
		return;
	}
	rc = op->rc < 0 ? op->rc
			: queue_pool_file_copy_op(c, c->to, write_pool_file_copy_target, on_pool_file_copy_written,
						  c->to_name, &op->err);

	if (rc < 0)
		finish_pool_file_copy(c, rc, &op->err);
}

static struct copy *pool_file_copy_new(struct storage *st, const char *from, const char *name, size_t len, bool in_use)
{
	struct copy *c = mem_alloc(sizeof(*c));
	char *uri = in_use ? storage_file_uri(st, from, name) : NULL;

	if (uri && *uri == '/')
		c->path = TAKE_PTR(uri);
	free(uri);
	c->len = len;
	return c;
}

static int start_pool_file_copy(struct copy *c, const char *name, int rc, struct err *err)
{
	if (rc == 0)
		rc = queue_pool_file_copy_op(c, c->from, read_pool_file_copy_source, on_pool_file_copy_source_read,
					     name, err);
	if (rc < 0)
		pool_file_copy_free(c);
	return rc;
}

int storage_file_read(struct storage *st, const char *pool, const char *name, size_t len, bool in_use,
		      storage_read_cb cb, void *data, struct err *err)
{
	struct copy *c = pool_file_copy_new(st, pool, name, len, in_use);

	c->read = cb;
	c->data = data;
	return start_pool_file_copy(c, name, storage__pool_ref(st, pool, &c->from, err), err);
}

int storage_file_copy(struct storage *st, const struct storage_file *from, const struct storage_file *to, size_t len,
		      storage_cb cb, void *data, struct err *err)
{
	struct copy *c = pool_file_copy_new(st, from->pool, from->name, len, from->in_use);
	int rc = storage__pool_ref(st, from->pool, &c->from, err);

	c->to_name = str_dup(to->name);
	c->in_use = to->in_use;
	c->cb = cb;
	c->data = data;
	if (rc == 0)
		rc = storage__pool_ref(st, to->pool, &c->to, err);
	return start_pool_file_copy(c, from->name, rc, err);
}
