#include "clusterctl/import/import_client.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/import_files.h"
#include "clusterctl/import/import_view.h"
#include "clusterctl/remote/transfer.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/cluster/image_location.h"
#include "lib/formats/vsphere.h"
#include "lib/pb/pb.h"
#include "lib/view/image_url.h"
#include "lib/view/secret_source.h"

static bool is_root_of_import_host(const struct invocation *inv)
{
	return invocation_is_on_host(inv) && !*(getenv("GANTRY_TOKEN") ?: "");
}

/* clusterd has its own /tmp (PrivateTmp in clusterd.service). */
static bool does_host_see_path(const struct invocation *inv, const char *path)
{
	static const char *const own[] = {"/tmp/", "/var/tmp/", "/proc/", "/dev/fd/", "/dev/stdin"};
	_cleanup_free_ char *real = realpath(path, NULL), *directory = str_printf("%s/", real ?: "");

	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (strncmp(directory, own[i], strlen(own[i])) == 0 || strncmp(path, own[i], strlen(own[i])) == 0)
			return false;
	/* A relative path needs its directory, too. */
	return real && is_root_of_import_host(inv) &&
	       (*path == '/' || strcmp(path, ".") == 0 || does_host_see_path(inv, "."));
}

static int propose_import(struct invocation *inv, const Gantry__CmdImportStart *request, Gantry__CommandResult **ret)
{
	_cleanup_free_ char *directory = does_host_see_path(inv, ".") ? getcwd(NULL, 0) : NULL;
	Gantry__CmdImportStart body = *request;
	struct ctl_client *c;

	body.directory = directory ?: body.directory;
	if (getenv("TMPDIR") && does_host_see_path(inv, getenv("TMPDIR")))
		body.temp_directory = getenv("TMPDIR");
	return invocation_get_ctl_client(inv, &c) ?: ctl_propose_command(c, &body.base, ret, &inv->err);
}

int import_run_task(struct invocation *inv, Gantry__CmdImportStart *request, const char *done)
{
	Gantry__CommandResult *result = NULL;
	int rc = propose_import(inv, request, &result);

	/* A task deletes its uploads. */
	for (size_t i = 0; rc == -EREMOTEIO && i < request->n_uploads; i++)
		transfer_delete(inv, request->uploads[i]);
	rc = rc ?: task_finish(inv, result, done);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

Gantry__Volume import_requested_volume(const Gantry__CmdImportStart *c)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;

	volume.pool = c->pool;
	volume.name = c->name;
	volume.format = c->to_raw || image_is_iso_name(c->name) ? GANTRY__DISK_FORMAT__DISK_FORMAT_RAW
								: GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	return volume;
}

int import_dry_run_volume(struct ctl_client *client, const Gantry__CmdImportStart *request, uint64_t size_bytes,
			  struct err *err)
{
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__Volume volume = import_requested_volume(request);

	volume.size_bytes = size_bytes;
	body.volume = &volume;
	int rc = ctl_dry_run_command(client, &body.base, NULL, err);
	if (rc < 0 && request->domain && err->status == STATUS(EXISTS))
		return err_set_status(err, -rc, STATUS(EXISTS),
				      "volume '%s/%s' exists already: if it is this image, use it (--%s %s/%s); "
				      "otherwise import the new one under another name first ('clusterctl vol import')",
				      volume.pool, volume.name, image_is_iso_name(volume.name) ? "iso" : "image",
				      volume.pool, volume.name);
	return rc;
}

/* ---- files */

int import_begin_files(struct invocation *inv, const char *path)
{
	_cleanup_close_ int fd = strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC),
			    copy = -1;
	int rc = 0;

	import_files_clear();
	if (fd < 0)
		return err_set_status(&inv->err, errno, STATUS(BAD_DATA), "cannot read %s: %s", path, strerror(errno));
	if (lseek(fd, 0, SEEK_CUR) != 0)
		rc = file_target_open_temporary(inv, &copy) ?: file_target_copy(inv, fd, copy, true);
	if (rc == 0)
		import_files_add(path, copy >= 0 ? TAKE_FD(copy) : TAKE_FD(fd));
	return rc;
}

/* An upload that is interrupted stays, so that the same command continues it. */
static int upload_import_file(struct invocation *inv, const struct import_file *file, const struct stat *st,
			      Gantry__CmdImportStart *request)
{
	Gantry__CtlUploadBegin begin = GANTRY__CTL_UPLOAD_BEGIN__INIT;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__Transfer *transfer = NULL;

	begin.for_import = true;
	begin.pool = request->pool;
	begin.name = file->name;
	begin.size_bytes = (uint64_t)lseek(file->fd, 0, SEEK_END);
	/* A device changes without a trace. */
	begin.modified_ms =
		S_ISREG(st->st_mode) ? st->st_ctim.tv_sec * 1000ull + st->st_ctim.tv_nsec / 1000000 : clock_wall_ms();
	message.body_case = GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN;
	message.upload_begin = &begin;
	int rc = transfer_begin(inv, &message, &transfer);
	if (rc < 0)
		return rc;
	pb_string_append(&request->uploads, &request->n_uploads, transfer->id);
	rc = transfer_upload(inv, transfer, file->fd);
	gantry__transfer__free_unpacked(transfer, NULL);
	return rc;
}

int import_run_files(struct invocation *inv, const Gantry__CmdImportStart *request, const char *done)
{
	Gantry__CmdImportStart body = *request;
	const struct import_file *file;
	struct stat st;
	int rc = 0;

	for (size_t i = 0; rc == 0 && (file = import_files_get(i)); i++) {
		if (fstat(file->fd, &st) < 0)
			rc = file_target_set_errno_error(inv, "read", file->name);
		else if (st.st_nlink > 0 && does_host_see_path(inv, file->name))
			body.path = import_files_get(0)->name;
		else
			rc = upload_import_file(inv, file, &st, &body);
	}
	for (size_t i = 0; rc == -EREMOTEIO && i < body.n_uploads; i++)
		transfer_delete(inv, body.uploads[i]);
	rc = rc ?: import_run_task(inv, &body, done);
	pb_set_string_array(&body.uploads, &body.n_uploads, NULL, 0);
	return rc;
}

/* ---- URLs */

bool import_is_from_url(const struct invocation *inv, const char *source)
{
	return image_url_has_scheme(source) || invocation_option(inv, "sha256") || invocation_option(inv, "sha512");
}

static int print_url_import_plan(struct invocation *inv, const Gantry__CmdImportStart *request)
{
	Gantry__CommandResult *result = NULL;
	Gantry__CtlTask *end = NULL;
	int rc = propose_import(inv, request, &result) ?: task_wait(inv, result->task_id, &end);

	if (rc == 0 && end->task->import->plan) {
		_cleanup_free_ char *pool = str_printf("%.*s", (int)strcspn(end->task->volume, "/"), end->task->volume);

		import_view_print_plan(inv, end->task->import->source, pool, end->task->import->plan, NULL);
	}
	gantry__ctl_task__free_unpacked(end, NULL);
	gantry__command_result__free_unpacked(result, NULL);
	return rc;
}

static int send_url_import(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request,
			   bool dry_run)
{
	const char *sha256 = invocation_option(inv, "sha256"), *sha512 = invocation_option(inv, "sha512");
	const char *ca_file = invocation_option(inv, "ca-file");
	Gantry__ImportUrl url = GANTRY__IMPORT_URL__INIT;
	Gantry__CmdImportStart body = *request;
	struct buf ca = {0};
	struct ctl_client *c;

	if (!image_url_has_scheme(source))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "a checksum is only for a URL: check a file with sha256sum");
	/* A script's variable may be empty. */
	if ((sha256 && !*sha256) || (sha512 && !*sha512))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "the checksum is empty: give its digits");
	int rc = ca_file ? cmd_read_file(ca_file, LIMIT_XLCFG_BYTES, &ca, &inv->err) : 0;
	url.url = (char *)source;
	url.sha256 = (char *)(sha256 ?: "");
	url.sha512 = (char *)(sha512 ?: "");
	url.ca = (ProtobufCBinaryData){.data = ca.data, .len = ca.len};
	body.url = &url;
	if (rc == 0 && dry_run)
		rc = invocation_get_ctl_client(inv, &c) ?: ctl_dry_run_command(c, &body.base, NULL, &inv->err);
	else if (rc == 0)
		rc = body.plan_only ? print_url_import_plan(inv, &body) : import_run_task(inv, &body, NULL);
	buf_free(&ca);
	return rc;
}

int import_run_url(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request)
{
	return send_url_import(inv, source, request, false);
}

int import_dry_run_url(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request)
{
	return send_url_import(inv, source, request, true);
}

int import_run_image(struct invocation *inv, const char *source, const Gantry__CmdImportStart *request)
{
	if (import_is_from_url(inv, source))
		return import_run_url(inv, source, request);
	int rc = import_begin_files(inv, source) ?: import_run_files(inv, request, NULL);
	import_files_clear();
	return rc;
}

/* ---- ESXi */

bool import_is_esxi_url(const char *text)
{
	return strncmp(text, ESXI_SCHEME, strlen(ESXI_SCHEME)) == 0;
}

const char *import_find_esxi_option(const struct invocation *inv)
{
	static const char *const own[] = {"list",	"warm",	   "copy-only",	 "trial", "no-convert", "password-file",
					  "thumbprint", "ca-file", "virtio-win", "vddk",  "datastore",	"force"};

	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (invocation_option(inv, own[i]) &&
		    !(strcmp(own[i], "ca-file") == 0 && image_url_has_scheme(inv->args[0])))
			return own[i];
	return NULL;
}

static int read_esxi_options(struct invocation *inv, Gantry__ImportEsxi *e)
{
	const char *file = invocation_option(inv, "password-file"), *ca_file = invocation_option(inv, "ca-file");
	const char *host = inv->args[0] + strlen(ESXI_SCHEME);
	_cleanup_free_ char *how = file ? str_printf(CLUSTER_FILE_FILE "%s", file) : str_dup(CLUSTER_FILE_PROMPT),
			    *who = str_printf("%.*s", (int)strcspn(host, "/"), host);
	struct buf ca = {0};
	int rc = ca_file ? cmd_read_file(ca_file, LIMIT_XLCFG_BYTES, &ca, &inv->err) : 0;

	pb_set_bytes(&e->ca, ca.data, ca.len);
	buf_free(&ca);
	pb_set_string(&e->url, inv->args[0]);
	pb_set_string(&e->thumbprint, invocation_option(inv, "thumbprint"));
	pb_set_string(&e->virtio_win, invocation_option(inv, "virtio-win"));
	pb_set_string(&e->vddk, invocation_option(inv, "vddk"));
	pb_set_string(&e->datastores, invocation_option(inv, "datastore"));
	e->list = invocation_option(inv, "list") != NULL;
	e->warm = invocation_option(inv, "warm") != NULL;
	e->copy_only = invocation_option(inv, "copy-only") != NULL;
	e->trial = invocation_option(inv, "trial") != NULL;
	e->no_convert = invocation_option(inv, "no-convert") != NULL;
	e->force = invocation_option(inv, "force") != NULL;
	e->shutdown_timeout_s = inv->timeout_s;
	inv->timeout_s = 0;
	return rc ?: cmd_prompt_or_read_password(NULL, who, how, &e->password, &inv->err);
}

static int print_esxi_plan(struct invocation *inv, const Gantry__CmdImportStart *request, const Gantry__Task *task)
{
	const Gantry__ImportPlan *plan = task->import->plan;
	int rc = 0;

	if (plan && plan->spec) {
		struct findings findings = import_view_findings(plan);

		import_view_print_plan(inv, request->esxi->url, request->pool, plan, NULL);
		rc = cmd_print_health_report(inv, &findings);
		findings_free_health_report(&findings);
	} else if (plan && task->state == GANTRY__TASK_STATE__TASK_STATE_DONE) {
		rc = import_view_print_esxi_machines(inv, plan);
	}
	if (rc == 0 && task->state != GANTRY__TASK_STATE__TASK_STATE_DONE)
		rc = err_set_status(&inv->err, EREMOTEIO, task->import->status, "%s", task->reason);
	return rc;
}

int import_run_esxi(struct invocation *inv, const Gantry__CmdImportStart *request)
{
	Gantry__CmdImportStart body = *request;
	Gantry__CommandResult *result = NULL;
	Gantry__CtlTask *end = NULL;

	body.esxi = PB_NEW(Gantry__ImportEsxi, gantry__import_esxi__init);
	int rc = read_esxi_options(inv, body.esxi);
	if (rc == 0 && (body.plan_only || body.esxi->list)) {
		rc = propose_import(inv, &body, &result) ?: task_follow(inv, result->task_id, &end);
		rc = rc ?: print_esxi_plan(inv, &body, end->task);
	} else if (rc == 0) {
		rc = import_run_task(inv, &body, NULL);
	}
	gantry__ctl_task__free_unpacked(end, NULL);
	gantry__command_result__free_unpacked(result, NULL);
	gantry__import_esxi__free_unpacked(body.esxi, NULL);
	return rc;
}
