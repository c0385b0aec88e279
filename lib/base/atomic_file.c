#include "lib/base/atomic_file.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/write_all.h"

/* Returns the directory of a path ("." if it has none). Owner: caller. */
static char *parent_directory(const char *path)
{
	const char *slash = strrchr(path, '/');

	if (!slash)
		return str_dup(".");
	return slash == path ? str_dup("/") : str_printf("%.*s", (int)(slash - path), path);
}

/* Writes and syncs the new contents under a temporary name. */
static int write_and_fsync_temp_file(int fd, const void *data, size_t len, mode_t mode)
{
	int rc = write_all(fd, data, len);

	if (rc < 0)
		return rc;
	/* mkostemp() created the file with mode 0600; the caller's mode applies regardless of the umask. */
	if (fchmod(fd, mode) < 0 || fsync(fd) < 0)
		return -errno;
	return 0;
}

int atomic_file_write(const char *path, const void *data, size_t len, mode_t mode, struct err *err)
{
	return atomic_file_write_checked(path, data, len, mode, NULL, err);
}

int atomic_file_write_checked(const char *path, const void *data, size_t len, mode_t mode,
			      int (*check)(const char *temporary, struct err *err), struct err *err)
{
	_cleanup_free_ char *directory = parent_directory(path);
	const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
	/* The temporary name is hidden, so that programs that read all files of a directory ignore leftovers of a
	 * crash. */
	_cleanup_free_ char *temporary = str_printf("%s/.%s.%s-XXXXXX", directory, name, program_invocation_short_name);
	_cleanup_close_ int directory_fd = -1;
	_cleanup_close_ int fd = -1;
	int rc;

	directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory_fd < 0)
		return err_set(err, errno, "cannot write %s: %s", path, strerror(errno));
	fd = mkostemp(temporary, O_CLOEXEC);
	if (fd < 0)
		return err_set(err, errno, "cannot write %s: %s", path, strerror(errno));
	rc = write_and_fsync_temp_file(fd, data, len, mode);
	if (rc == 0 && check && (rc = check(temporary, err)) < 0) {
		unlink(temporary);
		return rc;
	}
	if (rc == 0 && rename(temporary, path) < 0)
		rc = -errno;
	if (rc < 0) {
		unlink(temporary);
		return err_set(err, -rc, "cannot write %s: %s", path, strerror(-rc));
	}
	/* The new name is durable only after the directory is synced. */
	if (fsync(directory_fd) < 0)
		return err_set(err, errno, "cannot write %s: %s", path, strerror(errno));
	return 0;
}

void atomic_file_delete_leftovers(const char *directories)
{
	_cleanup_free_ char *pattern = str_printf("{%s}/.*.%s-??????", directories, program_invocation_short_name);
	glob_t found = {0};

	if (glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found) == 0)
		for (size_t i = 0; i < found.gl_pathc; i++)
			unlink(found.gl_pathv[i]);
	globfree(&found);
}

bool path_is_missing(const char *path)
{
	struct stat st;

	return lstat(path, &st) < 0 && errno == ENOENT;
}

int atomic_file_delete(const char *path, struct err *err)
{
	_cleanup_free_ char *directory = parent_directory(path);
	_cleanup_close_ int directory_fd = -1;

	/* On a read-only file system unlink(2) fails with EROFS even for a missing file. */
	if (path_is_missing(path))
		return 0;
	if (unlink(path) < 0)
		return errno == ENOENT ? 0 : err_set(err, errno, "cannot delete %s: %s", path, strerror(errno));
	directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory_fd < 0 || fsync(directory_fd) < 0)
		return err_set(err, errno, "cannot sync %s: %s", directory, strerror(errno));
	return 0;
}

int atomic_file_read(const char *path, size_t max, struct buf *ret, struct err *err)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	size_t before = ret->len, got = 0;

	if (fd < 0)
		return err_set(err, errno, "cannot read %s: %s", path, strerror(errno));
	for (;;) {
		/* Reads one more byte than allowed, to notice that the file is too large. */
		size_t want = max + 1 - got < 65536 ? max + 1 - got : 65536;
		ssize_t n = read(fd, buf_reserve(ret, want), want);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0) {
			ret->len = before;
			return err_set(err, errno, "cannot read %s: %s", path, strerror(errno));
		}
		if (n == 0)
			return 0;
		got += (size_t)n;
		ret->len += (size_t)n;
		if (got > max) {
			ret->len = before;
			return err_set(err, EFBIG, "%s is larger than %zu bytes", path, max);
		}
	}
}

bool atomic_file_has_content(const char *path, const char *text)
{
	struct buf is = {0};
	bool same = atomic_file_read(path, strlen(text) + 1, &is, NULL) == 0 && strcmp(buf_str(&is), text) == 0;

	buf_free(&is);
	return same;
}

int path_make_dirs(const char *path, mode_t mode, struct err *err)
{
	_cleanup_free_ char *copy = str_dup(path);
	struct stat st;

	for (char *slash = copy; (slash = strchr(slash + 1, '/'));) {
		*slash = '\0';
		if (mkdir(copy, 0755) < 0 && errno != EEXIST)
			return err_set(err, errno, "cannot create the directory %s: %s", copy, strerror(errno));
		*slash = '/';
	}
	if (mkdir(path, mode) < 0 && errno != EEXIST)
		return err_set(err, errno, "cannot create the directory %s: %s", path, strerror(errno));
	if (stat(path, &st) < 0)
		return err_set(err, errno, "cannot create the directory %s: %s", path, strerror(errno));
	if (!S_ISDIR(st.st_mode))
		return err_set(err, ENOTDIR, "cannot create the directory %s: a file has this name", path);
	return 0;
}
