#include "clusterctl/import/file_target.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/write_all.h"
#include "proto/model.pb-c.h"

#define SPOOL_DEFAULT "/var/tmp" /* on a disk, because /tmp may be in memory */
#define STEP_BYTES (256u << 10)

int file_target_set_errno_error(struct invocation *inv, const char *what, const char *path)
{
	int rc = errno;

	return err_set(&inv->err, rc, "cannot %s %s: %s%s", what, path, strerror(rc),
		       rc == ENOSPC ? "; TMPDIR can name a directory with more space for stdin and stdout" : "");
}

const char *file_target_temp_directory(void)
{
	const char *directory = getenv("TMPDIR");

	return directory && directory[0] != '\0' ? directory : SPOOL_DEFAULT;
}

int file_target_copy(struct invocation *inv, int from, int to, bool holes)
{
	_cleanup_free_ char *block = mem_alloc(STEP_BYTES);
	static const char zeros[STEP_BYTES];
	ssize_t n;

	while ((n = read(from, block, STEP_BYTES)) > 0) {
		if (holes && memcmp(block, zeros, (size_t)n) == 0) {
			if (lseek(to, n, SEEK_CUR) < 0)
				return file_target_set_errno_error(inv, "write to", file_target_temp_directory());
			continue;
		}
		if (write_all(to, block, (size_t)n) < 0)
			return file_target_set_errno_error(inv, "write to",
							   holes ? file_target_temp_directory() : "stdout");
	}
	if (n < 0)
		return file_target_set_errno_error(inv, "read", holes ? "stdin" : file_target_temp_directory());
	if (holes && ftruncate(to, lseek(to, 0, SEEK_CUR)) < 0)
		return file_target_set_errno_error(inv, "write to", file_target_temp_directory());
	return 0;
}

int file_target_open_temporary(struct invocation *inv, int *ret)
{
	_cleanup_free_ char *name = str_printf("%s/gantry-import-XXXXXX", file_target_temp_directory());

	/* Other imports see the directory. Not every file system has O_TMPFILE. */
	*ret = open(file_target_temp_directory(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	if (*ret >= 0)
		return 0;
	*ret = mkostemp(name, O_CLOEXEC);
	if (*ret < 0)
		return file_target_set_errno_error(inv, "create a file in", file_target_temp_directory());
	unlink(name);
	return 0;
}

void file_target_clear(struct file_target *t)
{
	if (t->file)
		unlink(t->file);
	if (t->directory)
		rmdir(t->directory);
	if (t->fd >= 0)
		close(t->fd);
	free(t->directory);
	free(t->file);
	free(t->final);
}

static int file_target_create_empty(struct invocation *inv, const char *path)
{
	int fd = open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0666);

	if (fd < 0)
		return file_target_set_errno_error(inv, "make", path);
	close(fd);
	return 0;
}

int file_target_check_path(struct invocation *inv, const char *path, bool force)
{
	if (*basename(path) == '\0' || *basename(path) == '.')
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "'%s' is not a valid file name", path);
	if (!force && access(path, F_OK) == 0)
		return err_set_status(&inv->err, EEXIST, STATUS(EXISTS), "%s already exists: --force replaces it",
				      path);
	return 0;
}

int file_target_open(struct invocation *inv, const char *path, bool force, struct file_target *t)
{
	const char *given = path ? path : "-", *slash = strrchr(given, '/'), *base = slash ? slash + 1 : given;
	bool out = strcmp(given, "-") == 0;
	_cleanup_free_ char *beside = slash ? str_printf("%.*s", (int)(slash - path + 1), path) : str_dup("./");
	_cleanup_free_ char *directory = out ? str_printf("%s/gantry-export-XXXXXX", file_target_temp_directory())
					     : str_printf("%s.gantry-export-XXXXXX", beside);
	int rc = out ? 0 : file_target_check_path(inv, path, force);

	if (rc < 0)
		return rc;
	if (out && path && isatty(STDOUT_FILENO) == 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "stdout is a terminal: redirect it with '>' or '|'");
	if (!mkdtemp(directory))
		return file_target_set_errno_error(inv, "create a directory in",
						   out ? file_target_temp_directory() : beside);
	t->directory = TAKE_PTR(directory);
	t->file = str_printf("%s/%s", t->directory, out ? "image" : base);
	t->final = out ? NULL : str_dup(path);
	t->force = force;
	t->fd = open(t->directory, O_DIRECTORY | O_RDONLY | O_CLOEXEC);
	if (t->fd < 0)
		return file_target_set_errno_error(inv, "open", t->directory);
	return file_target_create_empty(inv, t->file);
}

int file_target_sync_and_rename(struct invocation *inv, const struct file_target *t)
{
	_cleanup_close_ int fd = open(t->file, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || fsync(fd) < 0)
		return file_target_set_errno_error(inv, "write", t->file);
	if (!t->final)
		return file_target_copy(inv, fd, STDOUT_FILENO, false);
	if ((t->force ? rename(t->file, t->final) : link(t->file, t->final)) < 0)
		return file_target_set_errno_error(inv, "make", t->final);
	return 0;
}
