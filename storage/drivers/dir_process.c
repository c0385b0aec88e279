/* A pool in a directory that may hang. A helper process runs the operations of dir.c, and the caller waits for each
 * with a timeout. A thread would not do: while a process has a file with unwritten data on a dead NFS mount, it can
 * neither exit nor start a program, because both close the file.
 *
 * The helper is a program of its own, gantry-pool: a copy of the caller would inherit the locks of its threads. */
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/spawn.h"
#include "lib/sandbox/sandbox.h"
#include "storage/drivers/drivers_internal.h"

#define BULK_TIMEOUT_FACTOR 6

enum operation {
	OP_OPEN,
	OP_READ,
	OP_CREATE,
	OP_OVERWRITE,
	OP_REMOVE,
	OP_SIZE,
	OP_LIST,
	OP_MKDIR,
	OP_RMDIR,
	OP_SPACE,
	OP_RENAME,
	OP_CLEAR_MODE,
	OP_STREAM_OPEN,
	/* For the following ones the server may have much to transfer. */
	OP_SYNC,
	OP_STREAM_WRITE,
	OP_STREAM_READ,
	OP_STREAM_SYNC,
	OP_STREAM_CLOSE,
};

/* A request, which the name and the data follow; or its reply, which only data follow. */
struct message {
	enum operation operation;
	unsigned timeout_s;
	uint64_t numbers[2];
	size_t name_len, data_len;
	int rc;
	struct err err;
};

struct dir_process {
	struct pool_fs fs;
	int socket;
	unsigned timeout_s;
	bool failed; /* replies may be out of step */
};

static bool send_exactly(int socket, const void *data, size_t len)
{
	for (ssize_t n; len > 0; data = (const char *)data + n, len -= (size_t)n)
		if ((n = TEMP_FAILURE_RETRY(send(socket, data, len, MSG_NOSIGNAL))) <= 0)
			return false;
	return true;
}

static bool receive_exactly(int socket, void *into, size_t len)
{
	for (ssize_t n; len > 0; into = (char *)into + n, len -= (size_t)n)
		if ((n = TEMP_FAILURE_RETRY(recv(socket, into, len, 0))) <= 0)
			return false;
	return true;
}

static bool receive_into_buffer(int socket, struct buf *into, size_t len)
{
	if (len == 0)
		return true;
	if (!into || !receive_exactly(socket, buf_reserve(into, len), len))
		return false;
	into->len += len;
	return true;
}

/* ---- the helper ---- */

static int open_directory(const char *path, bool shared, struct pool_fs **ret, struct err *err)
{
	Gantry__Pool pool = GANTRY__POOL__INIT;

	pool.target = (char *)path;
	pool.shared = shared;
	return dir__open_pool(&pool, ret, err);
}

static int append_listed_name(void *names, const char *name)
{
	buf_append(names, name, strlen(name) + 1);
	return 0;
}

/* Another host may delete a lease record between open() and read(). The second attempt then finds it missing. */
static int read_with_stale_retry(struct pool_fs *fs, const char *name, size_t max, struct buf *out, struct err *err)
{
	int rc = fs->ops->read(fs, name, max, out, err);

	if (rc != -ESTALE)
		return rc;
	out->len = 0;
	return fs->ops->read(fs, name, max, out, err);
}

static int run_requested_operation(struct pool_fs **opened, struct message *m, const char *name, struct buf *in,
				   struct buf *out)
{
	struct pool_fs *fs = *opened;
	struct err *err = &m->err;
	uint64_t *n = m->numbers;

	if (!fs)
		return open_directory(name, n[0], opened, err);
	switch (m->operation) {
	case OP_READ:
		return read_with_stale_retry(fs, name, n[0], out, err);
	case OP_CREATE:
		return fs->ops->create(fs, name, in->data, in->len, err);
	case OP_OVERWRITE:
		return fs->ops->overwrite(fs, name, in->data, in->len, err);
	case OP_REMOVE:
		return fs->ops->remove(fs, name, err);
	case OP_SIZE:
		return fs->ops->size(fs, name, &n[0], err);
	case OP_LIST:
		return fs->ops->list(fs, name, append_listed_name, out, err);
	case OP_MKDIR:
		return fs->ops->mkdir(fs, name, err);
	case OP_RMDIR:
		return fs->ops->rmdir(fs, name, err);
	case OP_SPACE:
		return fs->ops->space(fs, &n[0], &n[1], err);
	case OP_RENAME:
		return fs->ops->rename(fs, name, buf_str(in), err);
	case OP_CLEAR_MODE:
		return fs->ops->clear_mode(fs, name, (unsigned)n[0], err);
	case OP_STREAM_OPEN:
		return fs->ops->stream_open(fs, name, n[0], err);
	case OP_SYNC:
		return fs->ops->sync(fs, name, err);
	case OP_STREAM_WRITE:
		return fs->ops->stream_write(fs, n[0], in->data, in->len, err);
	case OP_STREAM_READ:
		return fs->ops->stream_read(fs, n[0], buf_reserve(out, n[1]), n[1], &out->len, err);
	case OP_STREAM_SYNC:
		return fs->ops->stream_sync(fs, err);
	case OP_STREAM_CLOSE:
		fs->ops->stream_close(fs);
		break;
	case OP_OPEN:
		break;
	}
	return 0;
}

void dir_process__serve(int socket)
{
	struct pool_fs *fs = NULL;
	struct buf name = {0}, in = {0}, out = {0};
	struct message m;

	while (receive_exactly(socket, &m, sizeof(m)) && receive_into_buffer(socket, &name, m.name_len) &&
	       receive_into_buffer(socket, &in, m.data_len)) {
		alarm(m.timeout_s); /* ends this process when nobody waits for it any more */
		m.rc = run_requested_operation(&fs, &m, buf_str(&name), &in, &out);
		alarm(0);
		m.data_len = out.len;
		if (!send_exactly(socket, &m, sizeof(m)) || !send_exactly(socket, out.data, out.len))
			break;
		name.len = in.len = out.len = 0;
	}
	buf_free(&name);
	buf_free(&in);
	buf_free(&out);
	if (fs)
		fs->ops->close(fs);
}

/* ---- the caller ---- */

/* The reply replaces *m, and its data are appended to ret. */
static int call_pool_helper(struct pool_fs *fs, struct message *m, const char *name, const void *data, struct buf *ret,
			    struct err *err)
{
	struct dir_process *p = (struct dir_process *)fs;
	const unsigned seconds = p->timeout_s * (m->operation >= OP_SYNC ? BULK_TIMEOUT_FACTOR : 1);
	const struct timeval timeout = {.tv_sec = seconds};

	m->timeout_s = seconds;
	m->name_len = strlen(name);
	setsockopt(p->socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	p->failed = p->failed || !send_exactly(p->socket, m, sizeof(*m)) ||
		    !send_exactly(p->socket, name, m->name_len) || !send_exactly(p->socket, data, m->data_len) ||
		    !receive_exactly(p->socket, m, sizeof(*m)) || !receive_into_buffer(p->socket, ret, m->data_len);
	if (p->failed)
		return err_set(err, ETIMEDOUT,
			       "its server gave no answer for %u s; is it up and reachable from this host?", seconds);
	/* After -EIO the pool is opened again. */
	if (m->rc == -ESTALE && m->operation != OP_OPEN)
		m->rc = -EIO;
	return m->rc < 0 ? err_set(err, -m->rc, "%s", m->err.text) : 0;
}

#define REQUEST(...) (&(struct message){.operation = __VA_ARGS__})

static int forward_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_READ, .numbers = {max}), name, NULL, ret, err);
}

static int forward_create(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_CREATE, .data_len = len), name, data, NULL, err);
}

static int forward_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_OVERWRITE, .data_len = len), name, data, NULL, err);
}

static int forward_remove(struct pool_fs *fs, const char *name, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_REMOVE), name, NULL, NULL, err);
}

static int forward_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	struct message *m = REQUEST(OP_SIZE);
	int rc = call_pool_helper(fs, m, name, NULL, NULL, err);

	*ret = m->numbers[0];
	return rc;
}

static int forward_list(struct pool_fs *fs, const char *directory, int (*add)(void *data, const char *name), void *data,
			struct err *err)
{
	struct buf names = {0};
	int rc = call_pool_helper(fs, REQUEST(OP_LIST), directory, NULL, &names, err);

	for (size_t at = 0; rc == 0 && at < names.len; at += strlen((char *)names.data + at) + 1)
		rc = add(data, (char *)names.data + at);
	buf_free(&names);
	return rc;
}

static int forward_mkdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_MKDIR), name, NULL, NULL, err);
}

static int forward_rmdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_RMDIR), name, NULL, NULL, err);
}

static int forward_sync(struct pool_fs *fs, const char *name, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_SYNC), name, NULL, NULL, err);
}

static int forward_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	struct message *m = REQUEST(OP_SPACE);
	int rc = call_pool_helper(fs, m, "", NULL, NULL, err);

	*ret_total = m->numbers[0];
	*ret_free = m->numbers[1];
	return rc;
}

static int forward_rename(struct pool_fs *fs, const char *from, const char *to, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_RENAME, .data_len = strlen(to)), from, to, NULL, err);
}

static int forward_clear_mode(struct pool_fs *fs, const char *name, unsigned bits, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_CLEAR_MODE, .numbers = {bits}), name, NULL, NULL, err);
}

static int forward_stream_open(struct pool_fs *fs, const char *name, bool create, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_STREAM_OPEN, .numbers = {create}), name, NULL, NULL, err);
}

static int forward_stream_write(struct pool_fs *fs, uint64_t offset, const void *data, size_t len, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_STREAM_WRITE, .numbers = {offset}, .data_len = len), "", data, NULL,
				err);
}

static int forward_stream_read(struct pool_fs *fs, uint64_t offset, void *into, size_t max, size_t *ret_got,
			       struct err *err)
{
	struct buf got = {0};
	int rc = call_pool_helper(fs, REQUEST(OP_STREAM_READ, .numbers = {offset, max}), "", NULL, &got, err);

	if (got.len)
		memcpy(into, got.data, got.len);
	*ret_got = got.len;
	buf_free(&got);
	return rc;
}

static int forward_stream_sync(struct pool_fs *fs, struct err *err)
{
	return call_pool_helper(fs, REQUEST(OP_STREAM_SYNC), "", NULL, NULL, err);
}

static void forward_stream_close(struct pool_fs *fs)
{
	call_pool_helper(fs, REQUEST(OP_STREAM_CLOSE), "", NULL, NULL, NULL);
}

static void dir_process_close(struct pool_fs *fs)
{
	close(((struct dir_process *)fs)->socket);
	free(fs);
}

static const struct pool_fs_ops dir_process_ops = {
	.close = dir_process_close,
	.read = forward_read,
	.create = forward_create,
	.overwrite = forward_overwrite,
	.remove = forward_remove,
	.size = forward_size,
	.list = forward_list,
	.mkdir = forward_mkdir,
	.rmdir = forward_rmdir,
	.sync = forward_sync,
	.space = forward_space,
	.rename = forward_rename,
	.clear_mode = forward_clear_mode,
	.stream_open = forward_stream_open,
	.stream_write = forward_stream_write,
	.stream_read = forward_stream_read,
	.stream_sync = forward_stream_sync,
	.stream_close = forward_stream_close,
};

int dir_process__open_pool(const Gantry__Pool *pool, unsigned timeout_s, struct pool_fs **ret, struct err *err)
{
	_cleanup_free_ char *program = sandbox_find_program("storage/gantry-pool");
	struct dir_process *p;
	int pair[2], rc;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return dir__error_from_errno(err, "create a socket");
	/* A daemon, so that nobody has to wait for its end. */
	rc = spawn_start(
		&(struct spawn_options){.argv = (const char *[]){program, NULL}, SPAWN_FDS(pair[1]), .daemon = true},
		NULL, err);
	close(pair[1]);
	p = mem_alloc(sizeof(*p));
	*p = (struct dir_process){.fs.ops = &dir_process_ops, .socket = pair[0], .timeout_s = timeout_s};
	p->fs.concurrency = POOL_PER_THREAD;
	if (rc == 0)
		rc = call_pool_helper(&p->fs, REQUEST(OP_OPEN, .numbers = {pool->shared}), pool->target, NULL, NULL,
				      err);
	if (rc < 0)
		dir_process_close(&p->fs);
	else
		*ret = &p->fs;
	return rc;
}
