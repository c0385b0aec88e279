/* vol import: creates volumes from URLs and from files of this host. clusterctl opens the files with the rights of
 * its user; the agent of this host accesses them through /proc. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/import/import_client.h"
#include "clusterctl/remote/transfer.h"
#include "lib/base/clock.h"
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
	if (inv->host && !inv->remote)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "the file is on this host: omit --host");
	return 0;
}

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

/* Begins the upload, or finds the one that was interrupted. Owner of *ret: caller. */
static int begin_volume_upload(struct invocation *inv, const Gantry__Volume *volume, int fd, Gantry__Transfer **ret)
{
	Gantry__CtlUploadBegin body = GANTRY__CTL_UPLOAD_BEGIN__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	off_t size = lseek(fd, 0, SEEK_END);
	struct stat st;

	if (size < 0 || fstat(fd, &st) < 0)
		return file_target_set_errno_error(inv, "read", "the image");
	body.pool = volume->pool;
	body.name = volume->name;
	body.sha256 = volume->sha256;
	body.size_bytes = (uint64_t)size;
	/* The time of a block device says nothing about its data. */
	body.modified_ms = S_ISREG(st.st_mode)
				   ? (uint64_t)st.st_ctim.tv_sec * 1000 + (uint64_t)st.st_ctim.tv_nsec / 1000000
				   : clock_wall_ms();
	request.body_case = GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN;
	request.upload_begin = &body;
	return transfer_begin(inv, &request, ret);
}

static int upload_volume(struct invocation *inv, const Gantry__Volume *volume, int fd, const char *format,
			 const char *done)
{
	Gantry__CtlTransferRequest finish = GANTRY__CTL_TRANSFER_REQUEST__INIT;
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CommandResult *result = NULL;
	Gantry__Transfer *upload = NULL;
	int rc = begin_volume_upload(inv, volume, fd, &upload);

	if (rc < 0)
		return rc;
	finish.verb = GANTRY__TRANSFER_VERB__TRANSFER_VERB_FINISH;
	finish.id = upload->id;
	finish.format = (char *)(format ?: "");
	finish.to_raw = volume->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	request.body_case = GANTRY__CTL_MESSAGE__BODY_TRANSFER_REQUEST;
	request.transfer_request = &finish;
	rc = transfer_upload(inv, upload, fd) ?: cmd_call_for_result(inv, &request, &result);
	if (rc == 0)
		rc = task_finish(inv, result, done);
	if (rc == -EREMOTEIO || rc == -EINTR) /* after a lost connection the same command continues */
		transfer_delete(inv, upload->id);
	gantry__command_result__free_unpacked(result, NULL);
	gantry__transfer__free_unpacked(upload, NULL);
	return rc;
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
	if (inv->remote)
		return upload_volume(inv, volume, fd, format, done);
	file.path = path;
	file.format = (char *)(format ? format : "");
	volume->file = &file;
	body.volume = volume;
	return task_run(inv, &body.base, done);
}

static int run_volume_import_task(struct invocation *inv, const Gantry__Volume *volume, const char *format)
{
	Gantry__CmdImportStart request = GANTRY__CMD_IMPORT_START__INIT;

	request.target = GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME;
	request.pool = volume->pool;
	request.name = volume->name;
	request.format = (char *)(format ?: "");
	request.to_raw = volume->format == GANTRY__DISK_FORMAT__DISK_FORMAT_RAW;
	return import_run_image(inv, inv->args[1], &request);
}

int cmd_vol_import(struct invocation *inv)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL;
	const char *format = invocation_option(inv, "format");
	_cleanup_close_ int fd = -1;
	const bool as_task = inv->no_wait || import_is_from_url(inv, inv->args[1]);
	int rc = as_task ? 0 : check_volume_file_arguments(inv, format);

	if (rc == 0)
		rc = cmd_parse_new_volume(inv, invocation_option(inv, "to"), &pool, &name, &volume);
	if (rc == 0 && as_task)
		return run_volume_import_task(inv, &volume, format);
	if (rc == 0)
		rc = cmd_open_disk_image_file(inv, inv->args[1], &fd);
	return rc < 0 ? rc : cmd_volume_from_file(inv, &volume, fd, format);
}
