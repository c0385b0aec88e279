/* A pool on an NFS export, by calls to its server (nfs_server.h). */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "lib/base/cleanup.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/drivers/nfs_leases.h"
#include "storage/drivers/nfs_server.h"

#define NFS_READ_CHUNK 65536
#define NFS_STREAM_SYNC_MS 60000 /* the server may have much to write by then */

struct nfs_fs {
	struct pool_fs fs;
	struct nfs_server server;
};

static struct nfs_server *get_pool_nfs_server(struct pool_fs *fs)
{
	return &((struct nfs_fs *)fs)->server;
}

static int open_nfs_file(struct nfs_server *n, const char *path, int flags, struct err *err)
{
	struct nfs_call c = {.take = nfs_call_store_pointer, .into = &n->fh};

	return nfs_server_wait_for_call(n, &c, nfs_open_async(n->ctx, path, flags, nfs_call_done, &c), "open", err);
}

static int close_nfs_file(struct nfs_server *n, int rc, struct err *err)
{
	struct nfs_call c = {0};
	struct err ignored;
	struct nfsfh *fh = n->fh;
	int closed;

	if (rc == -EAGAIN || !fh)
		return rc; /* closed with the connection */
	n->fh = NULL;
	closed = nfs_server_wait_for_call(n, &c, nfs_close_async(n->ctx, fh, nfs_call_done, &c), "close",
					  rc < 0 ? &ignored : err);
	return rc < 0 ? rc : closed;
}

struct file_args {
	char *path;
	uint64_t offset;
	const void *data;
	size_t len;
	struct buf *into;
	uint64_t *size;
	unsigned mode_bits;
};

/* Small files are opened with O_SYNC: each write is durable when it is answered, without a commit of its own. */
static int write_nfs_file(struct nfs_server *n, struct file_args *a, struct err *err)
{
	for (size_t done = 0; done < a->len;) {
		struct nfs_call c = {0};
		int rc = nfs_server_wait_for_call(n, &c,
						  nfs_pwrite_async(n->ctx, n->fh, a->offset + done, a->len - done,
								   (const char *)a->data + done, nfs_call_done, &c),
						  "write", err);

		if (rc < 0)
			return rc;
		if (c.status == 0)
			return err_set(err, EIO, "cannot write: no progress");
		done += (size_t)c.status;
	}
	return 0;
}

static void copy_nfs_read_result(struct nfs_call *c, void *data)
{
	buf_append(c->into, data, (size_t)c->status);
}

static int read_nfs_file(struct nfs_server *n, struct file_args *a, struct err *err)
{
	struct buf got = {0};
	int rc = 0;

	while (rc == 0 && got.len < a->len) {
		size_t part = a->len - got.len < NFS_READ_CHUNK ? a->len - got.len : NFS_READ_CHUNK;
		struct nfs_call c = {.take = copy_nfs_read_result, .into = &got};

		rc = nfs_server_wait_for_call(n, &c, nfs_pread_async(n->ctx, n->fh, got.len, part, nfs_call_done, &c),
					      "read", err);
		if (c.status == 0)
			break;
	}
	if (rc == 0)
		buf_append(a->into, got.data, got.len);
	buf_free(&got);
	return rc;
}

static int try_nfs_read(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	int rc = nfs_leases_read(n, a->path, a->len, a->into, err);

	if (rc != -ENOTSUP)
		return rc;
	return close_nfs_file(n, open_nfs_file(n, a->path, O_RDONLY, err) ?: read_nfs_file(n, a, err), err);
}

static int try_nfs_overwrite(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	int rc = nfs_leases_write(n, a->path, a->data, a->len, err);

	if (rc != -ENOTSUP)
		return rc;
	nfs_leases_forget(n);
	return close_nfs_file(n, open_nfs_file(n, a->path, O_RDWR | O_SYNC, err) ?: write_nfs_file(n, a, err), err);
}

static int try_nfs_create(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {.take = nfs_call_store_pointer, .into = &n->fh};
	int rc = nfs_leases_create(n, a->path, err);

	if (rc != -ENOTSUP)
		return rc < 0 ? rc : try_nfs_overwrite(n, a, err);
	rc = nfs_server_wait_for_call(
		n, &c, nfs_create_async(n->ctx, a->path, O_EXCL | O_RDWR | O_SYNC, 0600, nfs_call_done, &c), "create",
		err);
	return close_nfs_file(n, rc ?: write_nfs_file(n, a, err), err);
}

static int try_nfs_fsync(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {0};
	int rc = open_nfs_file(n, a->path, O_WRONLY, err);

	if (rc == 0)
		rc = nfs_server_wait_for_call(n, &c, nfs_fsync_async(n->ctx, n->fh, nfs_call_done, &c), "commit", err);
	return close_nfs_file(n, rc, err);
}

static int try_nfs_unlink(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {0};

	nfs_leases_forget(n);
	return nfs_server_wait_for_call(n, &c, nfs_unlink_async(n->ctx, a->path, nfs_call_done, &c), "remove", err);
}

static int try_nfs_rmdir(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {0};
	int rc = nfs_server_wait_for_call(n, &c, nfs_rmdir_async(n->ctx, a->path, nfs_call_done, &c),
					  "remove the directory", err);

	/* Servers on some file systems return EEXIST for a directory that is not empty. */
	return rc == -EEXIST ? err_set(err, ENOTEMPTY, "cannot remove the directory: %s", strerror(ENOTEMPTY)) : rc;
}

static int try_nfs_mkdir(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {0};

	return nfs_server_wait_for_call(n, &c, nfs_mkdir2_async(n->ctx, a->path, 0700, nfs_call_done, &c),
					"create the directory", err);
}

static int run_nfs_file_operation(struct pool_fs *fs, nfs_attempt attempt, const char *name, struct file_args *a,
				  struct err *err)
{
	_cleanup_free_ char *path = str_printf("/%s", name);

	a->path = path;
	return nfs_server_run_with_retry(get_pool_nfs_server(fs), attempt, a, err);
}

static int nfs_fs_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_read, name, &(struct file_args){.len = max, .into = ret}, err);
}

static int create_nfs_pool_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_create, name, &(struct file_args){.data = data, .len = len}, err);
}

static int nfs_fs_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_overwrite, name, &(struct file_args){.data = data, .len = len}, err);
}

static int remove_nfs_pool_file(struct pool_fs *fs, const char *name, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_unlink, name, &(struct file_args){0}, err);
}

static int nfs_fs_rmdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_rmdir, name, &(struct file_args){0}, err);
}

static int nfs_fs_mkdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_mkdir, name, &(struct file_args){0}, err);
}

static int fsync_nfs_pool_file(struct pool_fs *fs, const char *name, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_fsync, name, &(struct file_args){0}, err);
}

static void copy_nfs_size_result(struct nfs_call *c, void *data)
{
	*(uint64_t *)c->into = ((struct nfs_stat_64 *)data)->nfs_size;
}

static int try_nfs_get_file_size(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {.take = copy_nfs_size_result, .into = a->size};

	return nfs_server_wait_for_call(n, &c, nfs_stat64_async(n->ctx, a->path, nfs_call_done, &c), "look at it", err);
}

static int get_nfs_pool_file_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_get_file_size, name, &(struct file_args){.size = ret}, err);
}

static int try_nfs_extend_file(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {0};

	return nfs_server_wait_for_call(n, &c, nfs_truncate_async(n->ctx, a->path, a->offset, nfs_call_done, &c),
					"extend it", err);
}

static int extend_nfs_pool_file(struct pool_fs *fs, const char *name, uint64_t length, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_extend_file, name, &(struct file_args){.offset = length}, err);
}

static void copy_nfs_mode_result(struct nfs_call *c, void *data)
{
	*(unsigned *)c->into = (unsigned)((struct nfs_stat_64 *)data)->nfs_mode;
}

static int try_nfs_clear_mode(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	unsigned mode = 0;
	struct nfs_call c = {.take = copy_nfs_mode_result, .into = &mode};
	int rc = nfs_server_wait_for_call(n, &c, nfs_lstat64_async(n->ctx, a->path, nfs_call_done, &c), "look at it",
					  err);

	if (rc < 0 || !pool_fs__should_clear_mode(mode, a->mode_bits))
		return rc;
	c = (struct nfs_call){0};
	mode &= ALLPERMS & ~a->mode_bits;
	return nfs_server_wait_for_call(n, &c, nfs_lchmod_async(n->ctx, a->path, (int)mode, nfs_call_done, &c),
					"change its mode", err);
}

static int nfs_fs_clear_mode(struct pool_fs *fs, const char *name, unsigned bits, struct err *err)
{
	return run_nfs_file_operation(fs, try_nfs_clear_mode, name, &(struct file_args){.mode_bits = bits}, err);
}

/* Appends names only after the whole directory was read, so a retry cannot report one twice. */
static int try_nfs_list_directory(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfsdir *dir = NULL;
	struct nfs_call c = {.take = nfs_call_store_pointer, .into = &dir};
	int rc = nfs_leases_list(n, a->path, a->into, err);

	if (rc != -ENOTSUP)
		return rc;
	rc = nfs_server_wait_for_call(n, &c, nfs_opendir_async(n->ctx, a->path, nfs_call_done, &c),
				      "read the directory", err);
	if (rc < 0)
		return rc;
	for (struct nfsdirent *e; (e = nfs_readdir(n->ctx, dir));)
		buf_append(a->into, e->name, strlen(e->name) + 1);
	nfs_closedir(n->ctx, dir);
	return 0;
}

static int nfs_fs_list(struct pool_fs *fs, const char *directory, int (*add)(void *data, const char *name), void *data,
		       struct err *err)
{
	struct buf names = {0};
	int rc =
		run_nfs_file_operation(fs, try_nfs_list_directory, directory, &(struct file_args){.into = &names}, err);

	for (size_t at = 0; rc == 0 && at < names.len;) {
		const char *name = (char *)names.data + at;

		if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
			rc = add(data, name);
		at += strlen(name) + 1;
	}
	buf_free(&names);
	return rc;
}

static void copy_nfs_statvfs_result(struct nfs_call *c, void *data)
{
	*(struct statvfs *)c->into = *(struct statvfs *)data;
}

static int try_nfs_statvfs(struct nfs_server *n, void *data, struct err *err)
{
	struct nfs_call c = {.take = copy_nfs_statvfs_result, .into = data};

	return nfs_server_wait_for_call(n, &c, nfs_statvfs_async(n->ctx, "/", nfs_call_done, &c), "look at its space",
					err);
}

static int get_nfs_pool_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	struct statvfs vfs = {0};
	int rc = nfs_server_run_with_retry(get_pool_nfs_server(fs), try_nfs_statvfs, &vfs, err);

	if (rc < 0)
		return rc;
	*ret_total = (uint64_t)vfs.f_blocks * vfs.f_frsize;
	*ret_free = (uint64_t)vfs.f_bavail * vfs.f_frsize;
	return 0;
}

struct rename_args {
	char *from, *to;
	bool tried;
};

static int try_nfs_rename(struct nfs_server *n, void *data, struct err *err)
{
	struct rename_args *a = data;
	struct nfs_call c = {0};
	uint64_t size;
	int rc;

	nfs_leases_forget(n);
	rc = nfs_server_wait_for_call(n, &c, nfs_rename_async(n->ctx, a->from, a->to, nfs_call_done, &c), "rename",
				      err);

	/* The first try may have succeeded, and only its answer was lost. */
	if (rc == -ENOENT && a->tried)
		return try_nfs_get_file_size(n, &(struct file_args){.path = a->to, .size = &size}, err);
	a->tried = true;
	return rc;
}

static int nfs_fs_rename(struct pool_fs *fs, const char *from, const char *to, struct err *err)
{
	_cleanup_free_ char *path_from = str_printf("/%s", from), *path_to = str_printf("/%s", to);

	return nfs_server_run_with_retry(get_pool_nfs_server(fs), try_nfs_rename,
					 &(struct rename_args){.from = path_from, .to = path_to}, err);
}

/* ---- one large file ---- */

static int reopen_nfs_stream(struct nfs_server *n, void *nothing, struct err *err)
{
	return n->fh ? 0 : open_nfs_file(n, n->stream, n->stream_flags, err);
}

static int try_nfs_stream_create(struct nfs_server *n, void *data, struct err *err)
{
	struct nfs_call c = {.take = nfs_call_store_pointer, .into = &n->fh};

	return nfs_server_wait_for_call(
		n, &c, nfs_create_async(n->ctx, n->stream, O_EXCL | O_WRONLY, 0600, nfs_call_done, &c), "create", err);
}

static void nfs_fs_stream_close(struct pool_fs *fs)
{
	struct nfs_server *n = get_pool_nfs_server(fs);

	nfs_server_set_timeout(n, 0);
	if (n->fh)
		close_nfs_file(n, 0, NULL);
	free(n->stream);
	n->stream = NULL;
}

static int nfs_fs_stream_open(struct pool_fs *fs, const char *name, bool create, struct err *err)
{
	struct nfs_server *n = get_pool_nfs_server(fs);
	int rc;

	n->stream = str_printf("/%s", name);
	n->stream_flags = create ? O_WRONLY : O_RDONLY;
	rc = nfs_server_run_with_retry(n, create ? try_nfs_stream_create : reopen_nfs_stream, NULL, err);
	if (rc < 0)
		nfs_fs_stream_close(fs);
	return rc;
}

static int try_nfs_stream_write(struct nfs_server *n, void *data, struct err *err)
{
	int rc = reopen_nfs_stream(n, NULL, err);

	return rc < 0 ? rc : write_nfs_file(n, data, err);
}

static int nfs_fs_stream_write(struct pool_fs *fs, uint64_t offset, const void *data, size_t len, struct err *err)
{
	return nfs_server_run_with_retry(get_pool_nfs_server(fs), try_nfs_stream_write,
					 &(struct file_args){.offset = offset, .data = data, .len = len}, err);
}

static int try_nfs_stream_read(struct nfs_server *n, void *data, struct err *err)
{
	struct file_args *a = data;
	struct nfs_call c = {.take = copy_nfs_read_result, .into = a->into};
	int rc = reopen_nfs_stream(n, NULL, err);

	a->into->len = 0;
	return rc < 0 ? rc
		      : nfs_server_wait_for_call(n, &c,
						 nfs_pread_async(n->ctx, n->fh, a->offset, a->len, nfs_call_done, &c),
						 "read", err);
}

static int nfs_fs_stream_read(struct pool_fs *fs, uint64_t offset, void *into, size_t max, size_t *ret_got,
			      struct err *err)
{
	struct buf got = {0};
	int rc = nfs_server_run_with_retry(get_pool_nfs_server(fs), try_nfs_stream_read,
					   &(struct file_args){.offset = offset, .len = max, .into = &got}, err);

	if (rc == 0 && got.len)
		memcpy(into, got.data, got.len);
	*ret_got = rc == 0 ? got.len : 0;
	buf_free(&got);
	return rc;
}

static int try_nfs_stream_fsync(struct nfs_server *n, void *data, struct err *err)
{
	struct nfs_call c = {0};
	int rc = reopen_nfs_stream(n, NULL, err);

	nfs_server_set_timeout(n, NFS_STREAM_SYNC_MS);
	return rc < 0 ? rc
		      : nfs_server_wait_for_call(n, &c, nfs_fsync_async(n->ctx, n->fh, nfs_call_done, &c), "commit",
						 err);
}

/* A server that restarted may have lost what it had not written: read the file again to be sure (migrate/image.h). */
static int nfs_fs_stream_sync(struct pool_fs *fs, struct err *err)
{
	return nfs_server_run_with_retry(get_pool_nfs_server(fs), try_nfs_stream_fsync, NULL, err);
}

static bool nfs_fs_allows_insecure_port(struct pool_fs *fs)
{
	return nfs_server_allows_insecure_port(get_pool_nfs_server(fs));
}

static void nfs_fs_close(struct pool_fs *fs)
{
	struct nfs_server *n = get_pool_nfs_server(fs);

	nfs_server_close(n);
	nfs_leases_forget(n);
	free(n->address);
	free(n->export);
	free(fs);
}

static const struct pool_fs_ops nfs_ops = {
	.close = nfs_fs_close,
	.read = nfs_fs_read,
	.create = create_nfs_pool_file,
	.overwrite = nfs_fs_overwrite,
	.remove = remove_nfs_pool_file,
	.size = get_nfs_pool_file_size,
	.extend = extend_nfs_pool_file,
	.list = nfs_fs_list,
	.mkdir = nfs_fs_mkdir,
	.rmdir = nfs_fs_rmdir,
	.sync = fsync_nfs_pool_file,
	.space = get_nfs_pool_space,
	.takes_any_port = nfs_fs_allows_insecure_port,
	.rename = nfs_fs_rename,
	.clear_mode = nfs_fs_clear_mode,
	.stream_open = nfs_fs_stream_open,
	.stream_write = nfs_fs_stream_write,
	.stream_read = nfs_fs_stream_read,
	.stream_sync = nfs_fs_stream_sync,
	.stream_close = nfs_fs_stream_close,
};

static int try_nfs_open_root(struct nfs_server *n, void *args, struct err *err)
{
	return nfs_leases_open_root(n, err) == -EAGAIN ? -EAGAIN : 0;
}

int nfs__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	const char *address = strncmp(pool->target, "nfs://", 6) == 0 ? pool->target + 6 : NULL;
	const char *slash = address ? strchr(address, '/') : NULL;
	struct nfs_fs *n;
	int rc;

	if (!slash || slash == address || !slash[1] || strpbrk(address, "?#"))
		return err_set(err, EINVAL,
			       "its target '%s' is not of the form nfs://ADDRESS/EXPORT[/PATH] without options",
			       pool->target);
	/* qemu-img 7.2 passes the brackets on to the resolver. */
	if (*address == '[')
		return err_set(err, EINVAL,
			       "nfs:// takes no IPv6 address: give the server a name in /etc/hosts of each host, and "
			       "use that");
	n = mem_alloc(sizeof(*n));
	n->fs.ops = &nfs_ops;
	n->fs.concurrency = POOL_PER_THREAD;
	n->server.address = str_printf("%.*s", (int)(slash - address), address);
	n->server.export = str_dup(slash);
	rc = nfs_server_run_with_retry(&n->server, try_nfs_open_root, NULL, err);
	if (rc < 0) {
		nfs_fs_close(&n->fs);
		return rc;
	}
	*ret = &n->fs;
	return 0;
}
