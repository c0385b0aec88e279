/* A pool in a directory of this host, or of a cluster file system that is mounted at the same path everywhere. All
 * access is relative to the open directory, and follows no symbolic link out of it. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/write_all.h"
#include "storage/drivers/drivers_internal.h"

struct dir_fs {
	struct pool_fs fs;
	char *path;
	int root;   /* keeps the file system mounted */
	int stream; /* -1: closed */
	bool shared;
};

int dir__error_from_errno(struct err *err, const char *what)
{
	int errnum = errno;

	return err_set(err, errnum, "cannot %s: %s", what, strerror(errnum));
}

int dir__write_at(int fd, uint64_t offset, const void *data, size_t len, struct err *err)
{
	return write_all_at(fd, data, len, offset) < 0 ? dir__error_from_errno(err, "write") : 0;
}

static int dir_pool_root_fd(struct pool_fs *fs)
{
	return ((struct dir_fs *)fs)->root;
}

/* RESOLVE_BENEATH: a symbolic link in the pool cannot make us write elsewhere. */
static int open_beneath_pool_root(struct pool_fs *fs, const char *name, int flags, mode_t mode)
{
	struct open_how how = {.flags = (uint64_t)(flags | O_CLOEXEC), .mode = mode, .resolve = RESOLVE_BENEATH};

	return (int)syscall(SYS_openat2, dir_pool_root_fd(fs), name, &how, sizeof(how));
}

/* An NFS client notices changes by timestamps, and so misses one that another host has made in the same clock tick. */
static int open_for_uncached_read(struct pool_fs *fs, const char *name, int flags)
{
	int fd = open_beneath_pool_root(fs, name, O_RDONLY | flags, 0);

	if (fd >= 0 && ((struct dir_fs *)fs)->shared)
		(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	return fd;
}

/* Opens the directory of the file; *ret_last: the last part of its name. */
static int open_parent_dir_in_pool(struct pool_fs *fs, const char *name, const char **ret_last)
{
	const char *slash = strrchr(name, '/');
	_cleanup_free_ char *parent = slash ? str_printf("%.*s", (int)(slash - name), name) : str_dup(".");

	*ret_last = slash ? slash + 1 : name;
	return open_beneath_pool_root(fs, parent, O_RDONLY | O_DIRECTORY, 0);
}

static int write_and_fsync_pool_file(int fd, const void *data, size_t len, struct err *err)
{
	int rc = dir__write_at(fd, 0, data, len, err);

	return rc == 0 && fsync(fd) < 0 ? dir__error_from_errno(err, "fsync") : rc;
}

static int dir_pool_read_file(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err)
{
	_cleanup_close_ int fd = open_for_uncached_read(fs, name, 0);

	if (fd < 0)
		return dir__error_from_errno(err, "open");
	for (size_t left = max; left > 0;) {
		size_t part = left < 65536 ? left : 65536;
		ssize_t n = read(fd, buf_reserve(ret, part), part);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return dir__error_from_errno(err, "read");
		if (n == 0)
			return 0;
		ret->len += (size_t)n;
		left -= (size_t)n;
	}
	return 0;
}

static int dir_pool_create_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	const char *last;
	_cleanup_close_ int parent = open_parent_dir_in_pool(fs, name, &last);
	_cleanup_close_ int fd = -1;
	int rc;

	if (parent < 0)
		return dir__error_from_errno(err, "open the directory");
	fd = openat(parent, last, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return dir__error_from_errno(err, "create");
	rc = write_and_fsync_pool_file(fd, data, len, err);
	if (rc < 0)
		return rc;
	return fsync(parent) < 0 ? dir__error_from_errno(err, "fsync the directory") : 0;
}

static int dir_pool_overwrite_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err)
{
	_cleanup_close_ int fd = open_beneath_pool_root(fs, name, O_WRONLY, 0);

	return fd < 0 ? dir__error_from_errno(err, "open") : write_and_fsync_pool_file(fd, data, len, err);
}

static int dir_pool_unlinkat(struct pool_fs *fs, const char *name, int flags, struct err *err)
{
	const char *last;
	_cleanup_close_ int parent = open_parent_dir_in_pool(fs, name, &last);

	if (parent < 0)
		return dir__error_from_errno(err, "open the directory");
	if (unlinkat(parent, last, flags) < 0) {
		if (errno == EEXIST)
			errno = ENOTEMPTY;
		return dir__error_from_errno(err, "remove");
	}
	return fsync(parent) < 0 ? dir__error_from_errno(err, "fsync the directory") : 0;
}

static int dir_pool_remove_file(struct pool_fs *fs, const char *name, struct err *err)
{
	return dir_pool_unlinkat(fs, name, 0, err);
}

static int dir_pool_rmdir(struct pool_fs *fs, const char *name, struct err *err)
{
	return dir_pool_unlinkat(fs, name, AT_REMOVEDIR, err);
}

static int dir_pool_mkdir(struct pool_fs *fs, const char *name, struct err *err)
{
	const char *last;
	_cleanup_close_ int parent = open_parent_dir_in_pool(fs, name, &last);

	if (parent < 0)
		return dir__error_from_errno(err, "open the directory");
	if (mkdirat(parent, last, 0700) < 0)
		return dir__error_from_errno(err, "create the directory");
	return fsync(parent) < 0 ? dir__error_from_errno(err, "fsync the directory") : 0;
}

static int dir_pool_file_size(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err)
{
	_cleanup_close_ int fd = open_beneath_pool_root(fs, name, O_PATH, 0);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return dir__error_from_errno(err, "look at it");
	*ret = (uint64_t)st.st_size;
	return 0;
}

static int dir_pool_clear_mode(struct pool_fs *fs, const char *name, unsigned bits, struct err *err)
{
	_cleanup_close_ int fd = open_beneath_pool_root(fs, name, O_PATH | O_NOFOLLOW, 0);
	char path[32];
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return dir__error_from_errno(err, "look at it");
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	if (pool_fs__should_clear_mode(st.st_mode, bits) && chmod(path, st.st_mode & ALLPERMS & ~bits) < 0)
		return dir__error_from_errno(err, "change its mode");
	return 0;
}

static int dir_pool_list_files(struct pool_fs *fs, const char *directory, int (*add)(void *data, const char *name),
			       void *data, struct err *err)
{
	int fd = open_for_uncached_read(fs, directory, O_DIRECTORY);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	struct dirent *entry;
	int rc = 0;

	if (!dir) {
		rc = dir__error_from_errno(err, "open the directory");
		if (fd >= 0)
			close(fd);
		return rc;
	}
	while (rc == 0) {
		errno = 0;
		entry = readdir(dir);
		if (!entry) {
			if (errno)
				rc = dir__error_from_errno(err, "read the directory");
			break;
		}
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			rc = add(data, entry->d_name);
	}
	closedir(dir);
	return rc;
}

static int dir_pool_fsync_file(struct pool_fs *fs, const char *name, struct err *err)
{
	const char *last;
	_cleanup_close_ int parent = open_parent_dir_in_pool(fs, name, &last);
	_cleanup_close_ int fd = parent < 0 ? -1 : open_beneath_pool_root(fs, name, O_RDONLY, 0);

	if (fd < 0)
		return dir__error_from_errno(err, "open");
	return fsync(fd) < 0 || fsync(parent) < 0 ? dir__error_from_errno(err, "fsync") : 0;
}

/* The kernel makes a file system read-only after errors. A shared one may be so on purpose, for ISO images. */
static bool is_local_pool_read_only(struct pool_fs *fs)
{
	return !((struct dir_fs *)fs)->shared && faccessat(dir_pool_root_fd(fs), ".", W_OK, 0) < 0;
}

static int dir_pool_get_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err)
{
	const char *path = ((struct dir_fs *)fs)->path;
	struct stat held, now;
	struct statvfs vfs;

	/* If something was mounted there since we opened the directory, QEMU would open other files than those we
	 * lease.
	 */
	if (fstat(dir_pool_root_fd(fs), &held) < 0 || stat(path, &now) < 0)
		return dir__error_from_errno(err, "look at its directory");
	if (held.st_dev != now.st_dev || held.st_ino != now.st_ino)
		return err_set(err, ENXIO, "directory '%s' is another one than before: was something mounted there?",
			       path);
	if (fstatvfs(dir_pool_root_fd(fs), &vfs) < 0)
		return dir__error_from_errno(err, "look at its space");
	*ret_total = (uint64_t)vfs.f_blocks * vfs.f_frsize;
	*ret_free = (uint64_t)vfs.f_bavail * vfs.f_frsize;
	fs->warning = is_local_pool_read_only(fs) ? "its directory is read-only" : NULL;
	return 0;
}

static int dir_pool_rename_file(struct pool_fs *fs, const char *from, const char *to, struct err *err)
{
	const char *last_from, *last_to;
	_cleanup_close_ int parent_from = open_parent_dir_in_pool(fs, from, &last_from);
	_cleanup_close_ int parent_to = parent_from < 0 ? -1 : open_parent_dir_in_pool(fs, to, &last_to);

	if (parent_to < 0)
		return dir__error_from_errno(err, "open the directory");
	if (renameat(parent_from, last_from, parent_to, last_to) < 0)
		return dir__error_from_errno(err, "rename");
	return fsync(parent_to) < 0 || fsync(parent_from) < 0 ? dir__error_from_errno(err, "fsync the directory") : 0;
}

static int dir_pool_stream_open(struct pool_fs *fs, const char *name, bool create, struct err *err)
{
	struct dir_fs *d = (struct dir_fs *)fs;
	const char *last;
	_cleanup_close_ int parent = open_parent_dir_in_pool(fs, name, &last);

	if (parent < 0)
		return dir__error_from_errno(err, "open the directory");
	if (create)
		d->stream = openat(parent, last, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
	else
		d->stream = open_beneath_pool_root(fs, name, O_RDONLY, 0);
	if (d->stream < 0)
		return dir__error_from_errno(err, create ? "create" : "open");
	/* Drops the page cache, so that the disk is read. */
	if (!create)
		(void)posix_fadvise(d->stream, 0, 0, POSIX_FADV_DONTNEED);
	return 0;
}

static int dir_pool_stream_write(struct pool_fs *fs, uint64_t offset, const void *data, size_t len, struct err *err)
{
	int fd = ((struct dir_fs *)fs)->stream, rc = dir__write_at(fd, offset, data, len, err);

	/* Starts to write to the disk now, not only at the sync. */
	if (rc == 0)
		(void)sync_file_range(fd, (off_t)offset, (off_t)len, SYNC_FILE_RANGE_WRITE);
	return rc;
}

static int dir_pool_stream_read(struct pool_fs *fs, uint64_t offset, void *into, size_t max, size_t *ret_got,
				struct err *err)
{
	ssize_t n;

	do
		n = pread(((struct dir_fs *)fs)->stream, into, max, (off_t)offset);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return dir__error_from_errno(err, "read");
	*ret_got = (size_t)n;
	return 0;
}

static int dir_pool_stream_fsync(struct pool_fs *fs, struct err *err)
{
	return fsync(((struct dir_fs *)fs)->stream) < 0 ? dir__error_from_errno(err, "fsync") : 0;
}

static void dir_pool_stream_close(struct pool_fs *fs)
{
	struct dir_fs *d = (struct dir_fs *)fs;

	close(d->stream);
	d->stream = -1;
}

static void dir_pool_close(struct pool_fs *fs)
{
	close(dir_pool_root_fd(fs));
	free(((struct dir_fs *)fs)->path);
	free(fs);
}

static const struct pool_fs_ops dir_ops = {
	.close = dir_pool_close,
	.read = dir_pool_read_file,
	.create = dir_pool_create_file,
	.overwrite = dir_pool_overwrite_file,
	.remove = dir_pool_remove_file,
	.size = dir_pool_file_size,
	.list = dir_pool_list_files,
	.mkdir = dir_pool_mkdir,
	.rmdir = dir_pool_rmdir,
	.sync = dir_pool_fsync_file,
	.space = dir_pool_get_space,
	.rename = dir_pool_rename_file,
	.clear_mode = dir_pool_clear_mode,
	.stream_open = dir_pool_stream_open,
	.stream_write = dir_pool_stream_write,
	.stream_read = dir_pool_stream_read,
	.stream_sync = dir_pool_stream_fsync,
	.stream_close = dir_pool_stream_close,
};

int dir__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	struct dir_fs *d;
	int fd;

	if (pool->target[0] != '/')
		return err_set(err, EINVAL, "its target '%s' is not an absolute path", pool->target);
	fd = open(pool->target, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0) {
		int errnum = errno;

		return err_set(err, errnum, "cannot open directory '%s' on this host: %s; make or mount it",
			       pool->target, strerror(errnum));
	}
	d = mem_alloc(sizeof(*d));
	d->fs.ops = &dir_ops;
	d->fs.concurrency = POOL_THREAD_SAFE;
	d->root = fd;
	d->shared = pool->shared;
	d->stream = -1;
	d->path = str_dup(pool->target);
	*ret = &d->fs;
	return 0;
}
