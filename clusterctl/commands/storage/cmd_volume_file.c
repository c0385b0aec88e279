/* vol import, vol export: copy volumes from and to files of this host. clusterctl opens the files with the rights of
 * its user; the agent of this host accesses them through /proc. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/cluster/image_location.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/task_wait.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

static int check_volume_file_arguments(struct invocation *inv, const char *format)
{
	if (format && !image_file_format_is_valid(format))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid format '%.40s': use " IMAGE_FILE_FORMATS, format);
	if (inv->host)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "the file is on this host: omit --host");
	if (inv->no_wait)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--no-wait is not possible: the file has to stay open until the end");
	return 0;
}

/* ---- import ---- */

/* qemu-img needs to seek, so input from a pipe is first written to a file. */
static int open_seekable_stdin(struct invocation *inv, int *ret)
{
	struct stat st;
	int fd, rc;

	if (fstat(STDIN_FILENO, &st) == 0 && S_ISREG(st.st_mode) && lseek(STDIN_FILENO, 0, SEEK_CUR) == 0) {
		*ret = dup(STDIN_FILENO);
		return *ret < 0 ? file_target_set_errno_error(inv, "read", "stdin") : 0;
	}
	if (isatty(STDIN_FILENO) == 1)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "stdin is a terminal: redirect an image with '<' or '|'");
	rc = file_target_open_temporary(inv, &fd);
	if (rc < 0)
		return rc;
	rc = file_target_copy(inv, STDIN_FILENO, fd, true);
	if (rc < 0)
		close(fd);
	else
		*ret = fd;
	return rc;
}

int cmd_open_disk_image_file(struct invocation *inv, const char *path, int *ret)
{
	struct stat st;

	if (strcmp(path, "-") == 0)
		return open_seekable_stdin(inv, ret);
	*ret = open(path, O_RDONLY | O_CLOEXEC);
	if (*ret < 0)
		return file_target_set_errno_error(inv, "open", path);
	if (fstat(*ret, &st) == 0 && (S_ISREG(st.st_mode) || S_ISBLK(st.st_mode)))
		return 0;
	close(*ret);
	return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "%s is neither a file nor a block device", path);
}

int cmd_volume_from_file(struct invocation *inv, Gantry__Volume *volume, int fd, const char *format)
{
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__ImageFile file = GANTRY__IMAGE_FILE__INIT;
	_cleanup_free_ char *path = str_printf("/proc/%d/fd/%d", (int)getpid(), fd),
			    *done = str_printf("%s/%s is imported", volume->pool, volume->name);
	int rc = check_volume_file_arguments(inv, format);

	if (rc < 0)
		return rc;
	file.path = path;
	file.format = (char *)(format ? format : "");
	volume->file = &file;
	body.volume = volume;
	return task_run(inv, &body.base, done);
}

int cmd_vol_import(struct invocation *inv)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL;
	const char *format = invocation_option(inv, "format");
	_cleanup_close_ int fd = -1;
	int rc = check_volume_file_arguments(inv, format);

	if (rc == 0)
		rc = cmd_parse_new_volume(inv, invocation_option(inv, "to"), &pool, &name, &volume);
	if (rc == 0)
		rc = cmd_open_disk_image_file(inv, inv->args[1], &fd);
	return rc < 0 ? rc : cmd_volume_from_file(inv, &volume, fd, format);
}

/* ---- export ---- */

int cmd_volume_to_file(struct invocation *inv, const char *pool, const char *name, const struct file_target *t,
		       const char *path, Gantry__ImageFile *file)
{
	Gantry__CmdVolumeExport body = GANTRY__CMD_VOLUME_EXPORT__INIT;
	_cleanup_free_ char *open_path = str_printf("/proc/%d/fd/%d%s", (int)getpid(), t->fd, strrchr(path, '/'));

	file->path = open_path;
	body.file = file;
	body.pool = (char *)pool;
	body.name = (char *)name;
	return task_run(inv, &body.base, NULL);
}

int cmd_vol_export(struct invocation *inv)
{
	Gantry__ImageFile file = GANTRY__IMAGE_FILE__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL;
	const char *format = invocation_option(inv, "format");
	struct file_target t = {.fd = -1};
	int rc = check_volume_file_arguments(inv, format);

	file.format = (char *)(format ? format : "qcow2");
	file.compress = invocation_option(inv, "compress") != NULL;
	if (rc == 0 && file.compress && strcmp(file.format, "qcow2") != 0 && strcmp(file.format, "vmdk") != 0)
		rc = err_set_status(&inv->err, EINVAL, STATUS(USAGE), "only qcow2 and vmdk can be compressed");
	if (rc == 0)
		rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);
	if (rc == 0)
		rc = file_target_open(inv, inv->args[1], invocation_option(inv, "force") != NULL, &t);
	/* Reports success only once the file has its name, which is after the end of the task. */
	bool to_stdout = strcmp(inv->args[1], "-") == 0, table = inv->format == OUTPUT_TABLE;
	inv->quiet |= table || to_stdout;
	if (rc == 0)
		rc = cmd_volume_to_file(inv, pool, name, &t, t.file, &file);
	if (rc == 0)
		rc = file_target_sync_and_rename(inv, &t);
	if (rc == 0 && table && !to_stdout && inv->progress != PROGRESS_JSON)
		printf("%s is exported\n", inv->args[0]);
	file_target_clear(&t);
	return rc;
}
