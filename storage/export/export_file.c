#include "storage/export/export_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/image_location.h"

#define MODE 0600 /* it has the data of a guest */

static int fail_export_file(const struct export_file *f, const char *what, struct err *err)
{
	if (errno == EEXIST)
		return err_set(err, EEXIST, "%s already exists: --force replaces it", f->target->path);
	if (errno == ENOENT && image_is_proc_fd_path(f->target->path))
		return err_set(err, ENOENT, "the program that waited for the file has ended: export it again");
	return err_set(err, errno, "cannot %s %s: %s", what, f->target->path, strerror(errno));
}

static char *new_hidden_name(void)
{
	return str_printf(".gantry-export-%08x%08x", arc4random(), arc4random());
}

/* Returns a descriptor like open(2). Sets *ret_hidden if the file needs a name. */
static int create_unnamed_file(int directory, char **ret_hidden)
{
	int fd = openat(directory, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, MODE);

	if (fd >= 0 || errno != EOPNOTSUPP)
		return fd;
	*ret_hidden = new_hidden_name();
	return openat(directory, *ret_hidden, O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, MODE);
}

static int check_target_is_free(const struct export_file *f, struct err *err)
{
	struct stat st;

	if (lstat(f->target->path, &st) < 0)
		return errno == ENOENT ? 0 : fail_export_file(f, "create", err);
	if (!S_ISREG(st.st_mode) && !S_ISLNK(st.st_mode))
		return err_set(err, EEXIST, "%s is not a regular file: choose another name", f->target->path);
	errno = EEXIST;
	return f->target->replace ? 0 : fail_export_file(f, "create", err);
}

int export_file_open(struct export_file *f, const Gantry__ImageFile *target, struct err *err)
{
	const char *name = basename(target->path);
	_cleanup_free_ char *directory = str_printf("%.*s", (int)(name - target->path), target->path);
	const bool in_place = image_is_proc_fd_path(target->path);
	int rc;

	*f = (struct export_file){.target = target, .directory = open(directory, O_DIRECTORY | O_CLOEXEC), .fd = -1};
	if (f->directory < 0)
		return fail_export_file(f, "create", err);
	rc = in_place ? 0 : check_target_is_free(f, err);
	if (rc < 0)
		return rc;
	f->fd = in_place ? openat(f->directory, name, O_RDWR | O_TRUNC | O_CLOEXEC)
			 : create_unnamed_file(f->directory, &f->hidden);
	return f->fd < 0 ? fail_export_file(f, "create", err) : 0;
}

int export_file_open_scratch(const struct export_file *f, int *ret, struct err *err)
{
	_cleanup_free_ char *hidden = NULL;

	*ret = create_unnamed_file(f->directory, &hidden);
	if (*ret < 0 || (hidden && unlinkat(f->directory, hidden, 0) < 0))
		return fail_export_file(f, "create a file beside", err);
	return 0;
}

static int give_file_its_name(struct export_file *f)
{
	_cleanup_free_ char *self = str_printf("/proc/self/fd/%d", f->fd);
	const char *name = basename(f->target->path);

	if (!f->hidden && !f->target->replace)
		return linkat(AT_FDCWD, self, f->directory, name, AT_SYMLINK_FOLLOW);
	/* Only rename(2) replaces a file. */
	if (!f->hidden && linkat(AT_FDCWD, self, f->directory, f->hidden = new_hidden_name(), AT_SYMLINK_FOLLOW) < 0)
		return -1;
	return renameat(f->directory, f->hidden, f->directory, name);
}

int export_file_publish(struct export_file *f, const char *receipt, struct err *err)
{
	_cleanup_close_ int fd = -1;
	struct stat st;
	int rc;

	if (image_is_proc_fd_path(f->target->path))
		return access(f->target->path, F_OK) < 0 ? fail_export_file(f, "find", err) : 0;
	if (fsync(f->fd) < 0 || fstat(f->fd, &st) < 0)
		return fail_export_file(f, "write", err);
	fd = open(receipt, O_WRONLY | O_CREAT | O_CLOEXEC, MODE);
	if (fd < 0 || write(fd, &st, sizeof(st)) != sizeof(st))
		return err_set(err, errno, "cannot write %s: %s", receipt, strerror(errno));
	rc = check_target_is_free(f, err);
	if (rc < 0)
		return rc;
	if (give_file_its_name(f) < 0)
		return fail_export_file(f, "create", err);
	fsync(f->directory); /* some file systems cannot do that */
	return 0;
}

bool export_file_is_published(const Gantry__ImageFile *target, const char *receipt)
{
	_cleanup_close_ int fd = open(receipt, O_RDONLY | O_CLOEXEC);
	struct stat was, is;

	return fd >= 0 && read(fd, &was, sizeof(was)) == sizeof(was) && lstat(target->path, &is) == 0 &&
	       was.st_dev == is.st_dev && was.st_ino == is.st_ino && was.st_size == is.st_size &&
	       memcmp(&was.st_mtim, &is.st_mtim, sizeof(is.st_mtim)) == 0;
}

void export_file_close(struct export_file *f)
{
	cleanup_close_fd(&f->fd);
	if (f->hidden)
		unlinkat(f->directory, f->hidden, 0);
	cleanup_close_fd(&f->directory);
	free(f->hidden);
}
