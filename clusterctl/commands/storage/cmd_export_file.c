/* vol export, export --format ova. For root on a host its agent writes the file, and needs this process no more. All
 * others download the file when the task has ended. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "clusterctl/cmd.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/remote/transfer.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/image_location.h"

static bool agent_can_write_for_user(const struct invocation *inv)
{
	return invocation_is_on_host(inv) && geteuid() == 0;
}

/* Root may have the token of a user without the right on the files of hosts. */
static bool needs_download(const struct invocation *inv, int rc)
{
	return !agent_can_write_for_user(inv) || (rc < 0 && inv->err.status == STATUS(PERMISSION));
}

static int export_by_agent(struct invocation *inv, const Gantry__CtlExportBegin *what, char *path, bool replace)
{
	Gantry__CmdVolumeExport body = GANTRY__CMD_VOLUME_EXPORT__INIT;
	Gantry__ImageFile file = GANTRY__IMAGE_FILE__INIT;

	file.path = path;
	file.format = what->format;
	file.compress = what->compress;
	file.replace = replace;
	body.file = &file;
	body.pool = what->pool;
	body.name = what->name;
	body.domain = what->domain;
	return task_run(inv, &body.base, NULL);
}

static int download_export(struct invocation *inv, Gantry__CtlExportBegin *what, int fd)
{
	Gantry__CtlMessage request = GANTRY__CTL_MESSAGE__INIT;
	Gantry__Transfer *transfer = NULL;
	Gantry__CtlTask *end = NULL;
	int rc;

	request.body_case = GANTRY__CTL_MESSAGE__BODY_EXPORT_BEGIN;
	request.export_begin = what;
	rc = transfer_begin(inv, &request, &transfer);
	if (rc < 0)
		return rc;
	rc = task_wait(inv, transfer->task, &end) ?: transfer_download(inv, transfer->id, fd);
	if (rc > 0)
		fprintf(stderr, "clusterctl: the file will be in the console of %s, and at /api/v1/transfers/%s/data\n",
			transfer->host, transfer->id);
	else
		transfer_delete(inv, transfer->id);
	rc = rc ?: task_print_outcome(inv, end, NULL);
	gantry__ctl_task__free_unpacked(end, NULL);
	gantry__transfer__free_unpacked(transfer, NULL);
	return rc;
}

int cmd_export_to_target(struct invocation *inv, Gantry__CtlExportBegin *what, const struct file_target *t)
{
	_cleanup_free_ char *path = str_printf("/proc/%d/fd/%d%s", (int)getpid(), t->fd, strrchr(t->file, '/'));
	_cleanup_close_ int fd = open(t->file, O_WRONLY | O_CLOEXEC);
	int rc;

	if (fd < 0)
		return file_target_set_errno_error(inv, "write", t->file);
	if (inv->no_wait)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--no-wait is only possible for root on a host, with a file of that host");
	rc = agent_can_write_for_user(inv) && !t->final ? export_by_agent(inv, what, path, false) : 0;
	return t->final || needs_download(inv, rc) ? download_export(inv, what, fd) : rc;
}

static int export_through_client(struct invocation *inv, Gantry__CtlExportBegin *what, const char *path, bool force)
{
	const bool to_stdout = strcmp(path, "-") == 0, table = inv->format == OUTPUT_TABLE;
	struct file_target t = {.fd = -1};
	int rc = file_target_open(inv, path, force, &t);

	/* Reports success only once the file has its name. */
	inv->quiet |= table || to_stdout;
	rc = rc ?: cmd_export_to_target(inv, what, &t);
	rc = rc ?: file_target_sync_and_rename(inv, &t);
	if (rc == 0 && table && !to_stdout && inv->progress != PROGRESS_JSON)
		printf("%s is exported\n", inv->args[0]);
	file_target_clear(&t);
	return rc;
}

static int export_to_host_path(struct invocation *inv, Gantry__CtlExportBegin *what, const char *path, bool force)
{
	const char *name = basename(path);
	_cleanup_free_ char *given = str_printf("%.*s.", (int)(name - path), path), *directory = realpath(given, NULL);

	if (!directory)
		return file_target_set_errno_error(inv, "create", path);
	_cleanup_free_ char *absolute = str_printf("%s/%s", directory, name);
	return file_target_check_path(inv, path, force) ?: export_by_agent(inv, what, absolute, force);
}

static int export_to_path(struct invocation *inv, Gantry__CtlExportBegin *what, const char *path)
{
	const bool force = invocation_option(inv, "force"), to_stdout = strcmp(path, "-") == 0;
	int rc = agent_can_write_for_user(inv) && !to_stdout ? export_to_host_path(inv, what, path, force) : 0;

	return to_stdout || needs_download(inv, rc) ? export_through_client(inv, what, path, force) : rc;
}

static const char *format_by_suffix(const char *path)
{
	const char *dot = strrchr(path, '.'), *suffix = dot ? dot + 1 : "";

	if (image_is_iso_name(path))
		return "raw";
	return strcmp(suffix, "vhd") == 0 ? "vpc" : image_file_format_is_valid(suffix) ? suffix : "qcow2";
}

int cmd_vol_export(struct invocation *inv)
{
	Gantry__CtlExportBegin what = GANTRY__CTL_EXPORT_BEGIN__INIT;
	_cleanup_free_ char *pool = NULL, *name = NULL;
	int rc;

	what.format = (char *)(invocation_option(inv, "format") ?: format_by_suffix(inv->args[1]));
	what.compress = invocation_option(inv, "compress") != NULL;
	if (!image_file_format_is_valid(what.format))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid format '%.40s': use " IMAGE_FILE_FORMATS, what.format);
	if (what.compress && strcmp(what.format, "qcow2") != 0 && strcmp(what.format, "vmdk") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "only qcow2 and vmdk can be compressed");
	rc = cmd_split_pool_and_volume(inv, inv->args[0], &pool, &name);
	what.pool = pool;
	what.name = name;
	return rc ?: export_to_path(inv, &what, inv->args[1]);
}

int cmd_export_ova(struct invocation *inv)
{
	Gantry__CtlExportBegin what = GANTRY__CTL_EXPORT_BEGIN__INIT;
	const char *path = invocation_option(inv, "to");

	if (cmd_argument_is_file(inv->args[0]))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "an OVA contains disks: export a domain, not a file");
	if (!path)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--to is missing: an OVA is written to a file, such as --to FILE.ova");
	what.domain = (char *)inv->args[0];
	what.format = (char *)"ova";
	return export_to_path(inv, &what, path);
}
