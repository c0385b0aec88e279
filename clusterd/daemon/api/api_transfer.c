/* Uploads and exports of volumes, for clients that have no files on a host. The image passes through a file of this
 * clusterd (spool.h), which takes the place of clusterctl in `vol import` and `vol export`: the same commands name the
 * file, and the agent checks and converts it in the same way for all kinds of pools.
 *
 * A transfer outlives its connections, but not this process. It belongs to its user, whose rights are checked again
 * with each request. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>

#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/daemon/api/api_import.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/image_location.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/api/spool.h"
#include "clusterd/daemon/api/upload_check.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/pb/pb.h"

#define STATE(x) GANTRY__TRANSFER_STATE__TRANSFER_STATE_##x
#define VERB(x) GANTRY__TRANSFER_VERB__TRANSFER_VERB_##x
#define CHECKS_PER_IDLE 100
#define REFUSED "the cluster has refused to import it"

struct transfer {
	struct transfer *next;
	Gantry__Transfer *shown;
	Gantry__CtlUploadBegin *upload; /* NULL: it is an export */
	Gantry__CtlExportBegin *export; /* NULL: it is an upload */
	Gantry__ImageFile *image;	/* for its command */
	Gantry__Actor *by;		/* who has begun it */
	uint32_t project_id;		/* of the volume */
	uint32_t charged_project;	/* whose share of the host's transfers it uses; 0: none */
	struct spool_file *file;
	char sha256[SPOOL_SHA256_CHARS + 1]; /* of a complete upload */
	bool is_iso, was_read;
	struct api_request *proposed; /* its command, until that has a result */
	bool deleted;		      /* nobody wants it, but a task still uses the file */
	uint64_t used_ms;
	uint64_t import_task; /* that reads the upload, and deletes it */
};

/* A request that waits for the spool. */
struct transfer_io {
	struct transfer_io *next;
	struct api *api;
	struct api_client *client; /* NULL: it is gone, or there was none */
	uint64_t id;
	char transfer[UUID_CHARS + 1];
	void (*then)(const struct transfer_io *s, struct transfer *t, const struct spool_result *result);
};

struct api_transfers {
	struct spool *spool;
	struct transfer *all;
	struct transfer_io *steps;
	uv_timer_t timer;
};

/* ---- transfers */

static struct transfer *find_volume_transfer(const struct api *api, const char *id)
{
	struct transfer *t = api->transfers->all;

	while (t && strcmp(t->shown->id, id) != 0)
		t = t->next;
	return t;
}

/* The arguments of "%s%s%s" for the domain or volume of a transfer. */
#define OBJECT(t)                                                                                                      \
	*(t)->shown->domain ? (t)->shown->domain : (t)->shown->pool, *(t)->shown->domain ? "" : "/", (t)->shown->name

static const char *client_user_name(const struct api_client *client)
{
	return client->user ? client->user->name : "";
}

static bool client_owns_volume_transfer(const struct api_client *client, const struct transfer *t)
{
	return strcmp(t->shown->user, client_user_name(client)) == 0;
}

static void free_volume_transfer(struct api *api, struct transfer *t)
{
	struct transfer **at = &api->transfers->all;

	while (*at != t)
		at = &(*at)->next;
	*at = t->next;
	if (t->proposed) /* its result may come after the end of the API */
		t->proposed->then = NULL;
	spool_remove_file(t->file);
	gantry__transfer__free_unpacked(t->shown, NULL);
	gantry__ctl_upload_begin__free_unpacked(t->upload, NULL);
	gantry__ctl_export_begin__free_unpacked(t->export, NULL);
	gantry__image_file__free_unpacked(t->image, NULL);
	gantry__actor__free_unpacked(t->by, NULL);
	free(t);
	if (!api->transfers->all)
		uv_timer_stop(&api->transfers->timer);
}

static bool is_volume_transfer_busy(const struct transfer *t)
{
	return t->proposed || t->shown->task || t->import_task;
}

static void on_volume_transfer_expiry_timer(uv_timer_t *timer)
{
	struct api *api = timer->data;

	for (struct transfer *t = api->transfers->all, *next; t; t = next) {
		next = t->next;
		if (is_volume_transfer_busy(t) || uv_now(api->loop) - t->used_ms < api->config.transfer_idle_ms)
			continue;
		log_info("the abandoned transfer of %s%s%s is deleted", OBJECT(t));
		free_volume_transfer(api, t);
	}
}

/* ---- answers */

static void send_volume_transfer_status(struct api_client *client, uint64_t id, const struct transfer *t)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;

	m.body_case = GANTRY__CTL_MESSAGE__BODY_TRANSFER;
	m.transfer = t->shown;
	if (client)
		api__send(client, id, &m);
}

static void refuse_volume_transfer_request(struct api_client *client, uint64_t id, const struct transfer *t,
					   const struct err *why)
{
	if (client)
		api__send_error(client, id, (Gantry__Status)why->status, "%s of '%s%s%s' on %s: %s",
				t->upload ? "upload" : "export", OBJECT(t), t->shown->host, why->text);
}

static void refuse_unknown_volume_transfer(struct api_client *client, uint64_t id, const char *transfer)
{
	api__send_error(client, id, STATUS(NO_SUCH),
			"%s has no transfer '%.40s': it has ended, or belongs to another host; begin it again",
			client->api->config.host, transfer);
}

/* Records the current request in the audit log. refusal NULL: it is allowed. */
static void audit_volume_transfer_request(struct api_client *client, const char *action, const struct transfer *t,
					  const struct err *refusal)
{
	_cleanup_free_ char *volume = str_printf("%s%s%s", OBJECT(t));

	api__audit_action(client, action, volume, refusal ? STATUS(PERMISSION) : STATUS(OK),
			  refusal ? refusal->text : "");
}

/* ---- steps */

static void on_volume_transfer_io_done(void *data, const struct spool_result *result)
{
	struct transfer_io *s = data, **at = &s->api->transfers->steps;
	struct transfer *t = find_volume_transfer(s->api, s->transfer);

	if (t)
		s->then(s, t, result);
	else if (s->client)
		refuse_unknown_volume_transfer(s->client, s->id, s->transfer);
	while (*at != s)
		at = &(*at)->next;
	*at = s->next;
	free(s);
}

/* Returns the data for on_volume_transfer_io_done(). */
static struct transfer_io *
volume_transfer_io_new(struct api *api, struct api_client *client, uint64_t id, const struct transfer *t,
		       void (*then)(const struct transfer_io *, struct transfer *, const struct spool_result *))
{
	struct transfer_io *s = mem_alloc(sizeof(*s));

	*s = (struct transfer_io){.next = api->transfers->steps, .api = api, .client = client, .id = id, .then = then};
	strcpy(s->transfer, t->shown->id);
	api->transfers->steps = s;
	return s;
}

static int check_volume_transfer_io_limit(const struct api *api, struct err *err)
{
	size_t n = 0;

	for (const struct transfer_io *s = api->transfers->steps; s; s = s->next)
		n++;
	return n < LIMIT_TRANSFER_PARTS
		       ? 0
		       : err_set_status(err, EAGAIN, STATUS(RETRY), "the disk of %s is busy with transfers: try again",
					api->config.host);
}

/* ---- commands and their tasks */

static void on_volume_download_size_known(const struct transfer_io *s, struct transfer *t,
					  const struct spool_result *result)
{
	t->shown->size_bytes = t->shown->done_bytes = result->bytes;
	if (result->rc == 0)
		return;
	log_error("export of %s%s%s: %s", OBJECT(t), result->err.text);
	free_volume_transfer(s->api, t);
}

/* An upload keeps its data, so that its user can try again, perhaps with another format. */
static void fail_volume_upload_or_download(struct api *api, struct transfer *t, const char *reason)
{
	if (!t->upload || t->deleted) {
		free_volume_transfer(api, t);
		return;
	}
	t->shown->state = STATE(UPLOADING);
	pb_set_string(&t->shown->reason, reason);
}

static void poll_volume_transfer_task(struct api *api, struct transfer *t)
{
	const Gantry__Task *task = model_task(api->ops.model(api->data), t->shown->task);
	_cleanup_free_ char *failure = NULL;

	if (task && task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
		return;
	if (!task || task->state != GANTRY__TASK_STATE__TASK_STATE_DONE)
		failure =
			str_printf("task %" PRIu64 " has not imported it; see 'clusterctl task list'", t->shown->task);
	t->shown->task = 0;
	t->used_ms = uv_now(api->loop);
	if (failure) {
		fail_volume_upload_or_download(api, t, failure);
	} else if (t->upload || t->deleted) {
		free_volume_transfer(api, t);
	} else {
		t->shown->state = STATE(READY);
		spool_update_file_size(t->file, on_volume_transfer_io_done,
				       volume_transfer_io_new(api, NULL, 0, t, on_volume_download_size_known));
	}
}

void api__volume_transfers_poll(struct api *api)
{
	for (struct transfer *t = api->transfers->all, *next; t; t = next) {
		next = t->next;
		/* Another person may get the user's name. */
		t->deleted |= *t->shown->user && !access_find_user(api__model(api), t->shown->user);
		if (t->shown->task)
			poll_volume_transfer_task(api, t);
		else if (t->deleted && !is_volume_transfer_busy(t))
			free_volume_transfer(api, t);
	}
}

static void on_volume_transfer_cmd_result(struct api_request *r, const Gantry__CommandResult *result)
{
	struct transfer *t = r->api->transfers->all;
	bool begun = result->status == STATUS(OK);

	while (t->proposed != r)
		t = t->next;
	t->proposed = NULL;
	t->shown->task = begun ? result->task_id : 0;
	if (begun && !t->upload)
		send_volume_transfer_status(r->client, r->id, t);
	else if (r->client)
		api__send_command_result(r, result);
	if (!begun)
		fail_volume_upload_or_download(r->api, t, REFUSED);
}

void api__bind_cmd_to_volume_transfer(struct api_request *r, const Gantry__Command *command)
{
	const Gantry__ImageFile *image = NULL;

	if (command->body_case == GANTRY__COMMAND__BODY_VOLUME_EXPORT)
		image = command->volume_export->file;
	else if (command->body_case == GANTRY__COMMAND__BODY_VOLUME_CREATE && command->volume_create->volume)
		image = command->volume_create->volume->file;
	for (struct transfer *t = r->api->transfers->all; image && *image->path && t; t = t->next) {
		if (is_volume_transfer_busy(t) || strcmp(t->image->path, image->path) != 0)
			continue;
		t->proposed = r;
		r->then = on_volume_transfer_cmd_result;
	}
}

/* The client gets the answer, and t may be gone afterwards. */
static void propose_volume_transfer_command(struct api_client *client, uint64_t id, struct transfer *t,
					    const Gantry__Command *like)
{
	_cleanup_free_ char *name = str_dup(t->shown->id);
	Gantry__Command *command = pb_clone(like);
	/* An export is proposed when its file exists, which is after its request. */
	struct api_request *r = api__prepare_proposal(client, id, t->upload ? NULL : t->by, command);

	if (r) {
		api__bind_cmd_to_volume_transfer(r, command);
		api__propose(r, command);
	}
	gantry__command__free_unpacked(command, NULL);
	t = find_volume_transfer(client->api, name);
	if (t && !is_volume_transfer_busy(t))
		fail_volume_upload_or_download(client->api, t, REFUSED);
}

/* ---- the beginning */

static int refuse_excess_transfer(const struct api *api, size_t n, const char *whose, struct err *err)
{
	return err_set_status(err, ENOSPC, STATUS(CONSTRAINT),
			      "%s has %zu uploads and exports%s, which is the limit: delete some, or use another host",
			      api->config.host, n, whose);
}

static int check_volume_transfer_limit(const struct api_client *client, uint32_t charged_project, struct err *err)
{
	size_t all = 0, own = 0, of_project = 0;

	for (const struct transfer *t = client->api->transfers->all; t; t = t->next, all++) {
		own += client_owns_volume_transfer(client, t);
		of_project += charged_project && t->charged_project == charged_project;
	}
	if (all >= LIMIT_TRANSFERS)
		return refuse_excess_transfer(client->api, all, "", err);
	if (own >= LIMIT_USER_TRANSFERS)
		return refuse_excess_transfer(client->api, own, " of yours", err);
	if (of_project >= LIMIT_TRANSFERS / 2)
		return refuse_excess_transfer(client->api, of_project, " of your project", err);
	return check_volume_transfer_io_limit(client->api, err);
}

static void on_spool_file_created(const struct transfer_io *s, struct transfer *t, const struct spool_result *result);

/* Returns NULL after it has sent the client an error, or the result of a dry run. */
static struct transfer *begin_volume_upload_or_download(struct api_client *client, uint64_t id, const char *pool,
							const char *name, uint32_t project_id, uint64_t size_bytes)
{
	struct api *api = client->api;
	uint32_t charged_project = access_charged_project(api__model(api), client->user, RIGHT_STORAGE, project_id);
	uint64_t check_ms = api->config.transfer_idle_ms / CHECKS_PER_IDLE;
	char uuid[UUID_CHARS + 1];
	struct err err = {0};
	uint8_t random[16];
	struct transfer *t;
	int rc = check_volume_transfer_limit(client, charged_project, &err);

	if (rc == 0 && getrandom(random, sizeof(random), 0) != sizeof(random))
		rc = err_set_status(&err, EIO, STATUS(FAILED), "no random numbers for the ID of a transfer");
	if (rc < 0) {
		api__send_error(client, id, (Gantry__Status)err.status, "%s", err.text);
		return NULL;
	}
	if (client->message->dry_run) {
		api__send_dry_run_passed(client, id);
		return NULL;
	}
	uuid_make(random, uuid);
	t = mem_alloc(sizeof(*t));
	t->project_id = project_id;
	t->charged_project = charged_project;
	t->by = api__request_actor(client);
	t->image = PB_NEW(Gantry__ImageFile, gantry__image_file__init);
	t->shown = PB_NEW(Gantry__Transfer, gantry__transfer__init);
	pb_set_string(&t->shown->id, uuid);
	pb_set_string(&t->shown->host, api->config.host);
	pb_set_string(&t->shown->user, client_user_name(client));
	pb_set_string(&t->shown->pool, pool);
	pb_set_string(&t->shown->name, name);
	t->shown->size_bytes = size_bytes;
	t->used_ms = uv_now(api->loop);
	t->file = spool_create_file(api->transfers->spool, uuid, size_bytes, on_volume_transfer_io_done,
				    volume_transfer_io_new(api, client, id, t, on_spool_file_created));
	if (!api->transfers->all)
		uv_timer_start(&api->transfers->timer, on_volume_transfer_expiry_timer, check_ms, check_ms);
	t->next = api->transfers->all;
	api->transfers->all = t;
	return t;
}

static void propose_volume_export(struct api_client *client, uint64_t id, struct transfer *t)
{
	Gantry__CmdVolumeExport body = GANTRY__CMD_VOLUME_EXPORT__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	body.pool = t->shown->pool;
	body.name = t->shown->name;
	body.domain = t->export->domain;
	body.file = t->image;
	command.body_case = GANTRY__COMMAND__BODY_VOLUME_EXPORT;
	command.volume_export = &body;
	command.project_id = t->project_id;
	propose_volume_transfer_command(client, id, t, &command);
}

static void on_spool_file_created(const struct transfer_io *s, struct transfer *t, const struct spool_result *result)
{
	const Gantry__User *user = access_find_user(s->api->ops.model(s->api->data), t->shown->user);

	pb_set_string(&t->image->path, result->path);
	if (result->rc < 0) {
		refuse_volume_transfer_request(s->client, s->id, t, &result->err);
		free_volume_transfer(s->api, t);
	} else if (t->upload) {
		send_volume_transfer_status(s->client, s->id, t);
	} else if (!s->client || (*t->shown->user && !user)) {
		refuse_volume_transfer_request(s->client, s->id, t,
					       &(struct err){STATUS(PERMISSION), "your user was deleted"});
		free_volume_transfer(s->api, t);
	} else {
		s->client->user = user; /* the model may have changed since the request */
		propose_volume_export(s->client, s->id, t);
	}
}

/* ---- uploads */

/* The file counts with its whole size. The agent checks again when it knows the size of the disk in it. */
static int check_pool_space_for_upload(const struct api *api, const Gantry__CtlUploadBegin *c, struct err *err)
{
	const Gantry__Pool *p = model_pool(api__model(api), c->pool);
	const Gantry__Host *h = model_host(api->ops.model(api->data), api->config.host);
	const Gantry__HostSoft *soft = h ? soft_state_host_report(api->ops.soft(api->data), h->node_id) : NULL;
	const Gantry__PoolReport *report = soft ? derived_host_pool_report(soft, p) : NULL;
	uint64_t need = c->size_bytes, available;

	if (!report || !report->ok)
		return 0;
	available = report->free_bytes;
	for (const struct transfer *t = api->transfers->all; t; t = t->next)
		if (t->upload && strcmp(t->shown->pool, p->name) == 0)
			available -= t->shown->size_bytes < available ? t->shown->size_bytes : available;
	return need <= available ? 0
				 : err_set_status(err, ENOSPC, STATUS(CONSTRAINT),
						  "the file has %" PRIu64 " MiB, pool '%s' has space for %" PRIu64
						  " MiB: free some space there, or choose another pool",
						  need >> 20, p->name, available >> 20);
}

/* The file would lie on this member, and so would the volume. */
static int check_forwarded_upload(const struct api_client *client, const Gantry__CtlUploadBegin *c, struct err *err)
{
	const char *worker = api__forwarding_worker(client, client->message);

	if (!worker || model_pool(api__model(client->api), c->pool)->shared)
		return 0;
	return err_set_status(err, ENOTSUP, STATUS(CONSTRAINT),
			      "pool '%s' is not shared, and %s is a worker: upload to a shared pool, or run "
			      "'clusterctl vol import' there",
			      c->pool, worker);
}

static bool is_same_import_upload(const struct api_client *client, const struct transfer *t,
				  const Gantry__CtlUploadBegin *c)
{
	return t->upload && client_owns_volume_transfer(client, t) && pb_equal(t->upload, c) &&
	       t->shown->state == STATE(UPLOADING);
}

static void on_volume_upload_request(struct api_client *client, uint64_t id, const Gantry__CtlUploadBegin *c)
{
	struct transfer *t = client->api->transfers->all;
	struct err err = {0};

	while (t && !(t->upload && !t->deleted && client_owns_volume_transfer(client, t) &&
		      strcmp(t->shown->pool, c->pool) == 0 && strcmp(t->shown->name, c->name) == 0))
		t = t->next;
	/* The user has repaired a file that could not be imported. */
	if (t && *t->sha256 && *t->shown->reason && t->shown->state == STATE(UPLOADING) &&
	    !upload_is_same_file(t->upload, c)) {
		if (!client->message->dry_run)
			free_volume_transfer(client->api, t);
		t = NULL;
	}
	/* Many machines have a file of the same name. */
	while (t && c->for_import && !is_same_import_upload(client, t, c))
		t = t->next;
	if (t && upload_is_same_file(t->upload, c)) {
		t->used_ms = uv_now(client->api->loop);
		send_volume_transfer_status(client, id, t);
	} else if (t) {
		err_set_status(&err, EEXIST, STATUS(EXISTS),
			       "you have begun it with another file or checksum: delete the transfer %s first",
			       t->shown->id);
		refuse_volume_transfer_request(client, id, t, &err);
	} else if (upload_check_request(api__model(client->api), c, &err) < 0 ||
		   check_forwarded_upload(client, c, &err) < 0 ||
		   check_pool_space_for_upload(client->api, c, &err) < 0) {
		api__send_error(client, id, (Gantry__Status)err.status, "%s", err.text);
	} else if ((t = begin_volume_upload_or_download(client, id, c->pool, c->name, c->project_id, c->size_bytes))) {
		t->upload = pb_clone(c);
	}
}

static void on_upload_chunk_written(const struct transfer_io *s, struct transfer *t, const struct spool_result *result)
{
	t->shown->done_bytes = result->bytes;
	pb_set_string(&t->shown->reason, result->err.text);
	if (*result->sha256) {
		strcpy(t->sha256, result->sha256);
		t->is_iso = result->is_iso;
	}
	if (result->rc < 0)
		refuse_volume_transfer_request(s->client, s->id, t, &result->err);
	else
		send_volume_transfer_status(s->client, s->id, t);
}

/* -EBADMSG: the data are of no use. */
static int check_upload_complete(const struct transfer *t, const char *format, struct err *err)
{
	if (!*t->sha256)
		return err_set_status(err, EAGAIN, STATUS(CONSTRAINT),
				      "it has %" PRIu64 " of %" PRIu64 " bytes: send the rest first",
				      t->shown->done_bytes, t->shown->size_bytes);
	if (*format && !image_file_format_is_valid(format))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "invalid format '%.40s': use " IMAGE_FILE_FORMATS,
				      format);
	if (*t->upload->sha256 && strcasecmp(t->upload->sha256, t->sha256) != 0)
		return err_set_status(err, EBADMSG, STATUS(BAD_DATA),
				      "the file's SHA-256 is %s instead of %s: check the file and upload it again",
				      t->sha256, t->upload->sha256);
	if (image_is_iso_name(t->shown->name) && !t->is_iso && !t->upload->for_import)
		return err_set_status(err, EBADMSG, STATUS(BAD_DATA),
				      "the file is not an ISO image (ISO 9660, UDF): upload a disk image under a name "
				      "without " IMAGE_ISO_SUFFIX);
	return 0;
}

static void propose_volume_import(struct api_client *client, uint64_t id, struct transfer *t,
				  const Gantry__CtlTransferRequest *c)
{
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	bool is_iso = image_is_iso_name(t->shown->name);

	pb_set_string(&t->image->format, is_iso ? "raw" : c->format);
	volume.pool = t->shown->pool;
	volume.name = t->shown->name;
	volume.host = t->shown->host;
	volume.file = t->image;
	volume.format =
		is_iso || c->to_raw ? GANTRY__DISK_FORMAT__DISK_FORMAT_RAW : GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	if (is_iso) {
		volume.sha256 = t->sha256;
		volume.sha256_bytes = t->shown->size_bytes;
	}
	body.volume = &volume;
	command.body_case = GANTRY__COMMAND__BODY_VOLUME_CREATE;
	command.volume_create = &body;
	command.project_id = t->project_id;
	t->shown->state = STATE(IMPORTING);
	pb_set_string(&t->shown->reason, NULL);
	propose_volume_transfer_command(client, id, t, &command);
}

static void finish_volume_upload(struct api_client *client, uint64_t id, struct transfer *t,
				 const Gantry__CtlTransferRequest *c)
{
	struct err err = {0};
	int rc = check_upload_complete(t, c->format, &err);

	if (rc == 0)
		propose_volume_import(client, id, t, c);
	else
		refuse_volume_transfer_request(client, id, t, &err);
	if (rc == -EBADMSG)
		free_volume_transfer(client->api, t);
}

int api__add_upload_to_import(struct api *api, const char *id, const char *user, Gantry__ImportJob *job,
			      struct err *err)
{
	struct transfer *t = find_volume_transfer(api, id);

	if (!t || !t->upload || !t->upload->for_import || strcmp(t->shown->user, user) != 0 ||
	    is_volume_transfer_busy(t))
		return err_set_status(err, ENOENT, STATUS(NO_SUCH),
				      "%s has no unused upload '%.40s' of yours with for_import: upload the file again",
				      api->config.host, id);
	if (!job->request->plan_only) {
		t->import_task = job->task_id;
		t->shown->state = STATE(IMPORTING);
	}
	pb_string_append(&job->upload_names, &job->n_upload_names, t->shown->name);
	pb_string_append(&job->upload_paths, &job->n_upload_paths, t->image->path);
	int rc = check_upload_complete(t, "", err);
	return rc < 0 ? err_prefix(err, rc, "upload of %.100s", t->shown->name) : 0;
}

void api__delete_uploads_of_import(struct api *api, uint64_t task_id)
{
	for (struct transfer *t = api->transfers->all, *next; t; t = next) {
		next = t->next;
		if (t->import_task == task_id)
			free_volume_transfer(api, t);
	}
}

/* ---- exports */

/* Returns the most that a file of this disk can have. For each 64 KiB qcow2 adds 10 bytes, and a compressed VMDK
 * a sector; VHDX has large headers. */
static uint64_t max_exported_image_bytes(const Gantry__Volume *v, const char *format)
{
	const uint64_t most = INT64_MAX / LIMIT_OVA_DISKS, bytes = v->size_bytes < most ? v->size_bytes : most;

	if (strcmp(format, "qcow2") == 0 || strcmp(format, "raw") == 0)
		return bytes + bytes / 4096 + (1u << 20);
	return bytes + bytes / 100 + (32u << 20);
}

/* Takes ownership of `file`, the name of the download. */
static void describe_export(struct transfer *t, const Gantry__CtlExportBegin *c, const char *format, char *file)
{
	t->export = pb_clone(c);
	t->shown->state = STATE(EXPORTING);
	t->shown->file = file;
	pb_set_string(&t->image->name, file);
	pb_set_string(&t->image->format, format);
	t->image->compress = c->compress;
}

static void on_domain_download_request(struct api_client *client, uint64_t id, const Gantry__CtlExportBegin *c)
{
	const struct model *m = api__model(client->api);
	const Gantry__Domain *d = model_domain(m, c->domain);
	uint64_t bytes = 0;
	struct transfer *t;

	for (size_t i = 0; d && i < d->spec->n_disks; i++) {
		const Gantry__Volume *v = model_volume(m, d->spec->disks[i]->pool, d->spec->disks[i]->volume);

		bytes += v && !d->spec->disks[i]->cdrom ? max_exported_image_bytes(v, "vmdk") : 0;
	}
	if (!d) {
		api__send_error(client, id, STATUS(NO_SUCH), "no domain '%.60s'; see 'clusterctl list'", c->domain);
	} else if (*c->format && strcmp(c->format, "ova") != 0) {
		api__send_error(client, id, STATUS(BAD_DATA), "invalid format '%.40s': use ova", c->format);
	} else if ((t = begin_volume_upload_or_download(client, id, "", "", d->project_id, bytes))) {
		describe_export(t, c, "ova", str_printf("%s.ova", d->spec->name));
		pb_set_string(&t->export->domain, d->spec->uuid);
		pb_set_string(&t->shown->domain, d->spec->name);
	}
}

static void on_volume_download_request(struct api_client *client, uint64_t id, const Gantry__CtlExportBegin *c)
{
	const Gantry__Volume *v = model_volume(client->api->ops.model(client->api->data), c->pool, c->name);
	bool is_iso = image_is_iso_name(c->name);
	const char *format = *c->format ? c->format : is_iso ? "raw" : "qcow2";
	bool raw = strcmp(format, "raw") == 0;
	struct transfer *t;

	if (!v) {
		api__send_error(client, id, STATUS(NO_SUCH), "no volume '%.60s/%.200s'; see 'clusterctl vol list'",
				c->pool, c->name);
	} else if (!image_file_format_is_valid(format)) {
		api__send_error(client, id, STATUS(BAD_DATA), "invalid format '%.40s': use " IMAGE_FILE_FORMATS,
				format);
	} else if (c->compress && strcmp(format, "qcow2") != 0 && strcmp(format, "vmdk") != 0) {
		api__send_error(client, id, STATUS(BAD_DATA), "only qcow2 and vmdk can be compressed");
	} else if ((t = begin_volume_upload_or_download(client, id, c->pool, c->name, v->project_id,
							max_exported_image_bytes(v, format)))) {
		describe_export(t, c, format, is_iso && raw ? str_dup(v->name) : str_printf("%s.%s", v->name, format));
	}
}

static void on_download_chunk_read(const struct transfer_io *s, struct transfer *t, const struct spool_result *result)
{
	Gantry__CtlTransferPart part = GANTRY__CTL_TRANSFER_PART__INIT;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;

	part.transfer = t->shown;
	part.data = (ProtobufCBinaryData){.data = result->data.data, .len = result->data.len};
	m.body_case = GANTRY__CTL_MESSAGE__BODY_TRANSFER_PART;
	m.transfer_part = &part;
	if (result->rc < 0)
		refuse_volume_transfer_request(s->client, s->id, t, &result->err);
	else if (s->client)
		api__send(s->client, s->id, &m);
}

/* ---- requests about a transfer */

/* Those who administer the cluster can see and delete all transfers, as these take capacity on a host. */
static bool user_can_see_volume_transfer(const struct api_client *client, const struct transfer *t)
{
	const struct model *m = client->api->ops.model(client->api->data);

	return !t->deleted && (client_owns_volume_transfer(client, t) || !client->user ||
			       access_check(m, client->user, RIGHT_CLUSTER, &(struct access_object){0}, NULL) == 0);
}

/* Data need the rights that began the transfer. */
static int check_volume_transfer_rights(const struct api_client *client, const struct transfer *t, struct err *err)
{
	Gantry__CtlMessage first = GANTRY__CTL_MESSAGE__INIT;

	if (!client_owns_volume_transfer(client, t))
		return err_set_status(err, EACCES, STATUS(PERMISSION), "it is another user's: begin one of your own");
	first.body_case = t->upload ? GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN : GANTRY__CTL_MESSAGE__BODY_EXPORT_BEGIN;
	if (t->upload)
		first.upload_begin = t->upload;
	else
		first.export_begin = t->export;
	return client->user ? access_check_query(client->api->ops.model(client->api->data), client->user, &first, err)
			    : 0;
}

static int check_volume_transfer_state(const struct transfer *t, Gantry__TransferState needed, struct err *err)
{
	static const char *const reasons[] = {[STATE(UPLOADING)] = "it cannot be downloaded",
					      [STATE(IMPORTING)] = "it is being imported: wait for its task",
					      [STATE(EXPORTING)] = "it is being written: wait for its task",
					      [STATE(READY)] = "it can only be downloaded"};

	return t->shown->state == needed
		       ? 0
		       : err_set_status(err, EBUSY, STATUS(CONSTRAINT), "%s", reasons[t->shown->state]);
}

static int check_volume_transfer_io_allowed(struct api_client *client, const struct transfer *t,
					    const Gantry__CtlTransferRequest *c, struct err *err)
{
	int rc = check_volume_transfer_rights(client, t, err);

	if (rc < 0)
		audit_volume_transfer_request(client, t->upload ? "volume_upload" : "volume_download", t, err);
	else
		rc = check_volume_transfer_state(t, c->verb == VERB(READ) ? STATE(READY) : STATE(UPLOADING), err);
	if (rc == 0 && c->data.len > LIMIT_TRANSFER_PART_BYTES)
		rc = err_set_status(err, EMSGSIZE, STATUS(BAD_DATA), "a part has at most %u bytes",
				    LIMIT_TRANSFER_PART_BYTES);
	return rc == 0 ? check_volume_transfer_io_limit(client->api, err) : rc;
}

static void handle_upload_or_download_io(struct api_client *client, uint64_t id, struct transfer *t,
					 const Gantry__CtlTransferRequest *c)
{
	struct api *api = client->api;
	struct err err = {0};

	if (check_volume_transfer_io_allowed(client, t, c, &err) < 0) {
		refuse_volume_transfer_request(client, id, t, &err);
		return;
	}
	t->used_ms = uv_now(api->loop);
	/* One entry for each download, not for each of its parts. */
	if (c->verb == VERB(READ) && (c->offset == 0 || !t->was_read))
		audit_volume_transfer_request(client, "volume_download", t, NULL);
	t->was_read |= c->verb == VERB(READ);
	if (c->verb == VERB(FINISH))
		finish_volume_upload(client, id, t, c);
	else if (c->verb == VERB(READ))
		spool_read(t->file, c->offset, on_volume_transfer_io_done,
			   volume_transfer_io_new(api, client, id, t, on_download_chunk_read));
	else
		spool_write(t->file, c->offset, c->data.data, c->data.len, on_volume_transfer_io_done,
			    volume_transfer_io_new(api, client, id, t, on_upload_chunk_written));
}

static void delete_volume_upload_or_download(struct api_client *client, uint64_t id, struct transfer *t)
{
	struct err err = {0};

	if (t->upload && check_volume_transfer_state(t, STATE(UPLOADING), &err) < 0) {
		refuse_volume_transfer_request(client, id, t, &err);
		return;
	}
	audit_volume_transfer_request(client, "transfer_delete", t, NULL);
	send_volume_transfer_status(client, id, t);
	t->deleted = true;
	if (!is_volume_transfer_busy(t))
		free_volume_transfer(client->api, t);
}

static void list_uploads_and_downloads(struct api_client *client, uint64_t id)
{
	Gantry__CtlTransfers body = GANTRY__CTL_TRANSFERS__INIT;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__Transfer *shown[LIMIT_TRANSFERS];

	for (const struct transfer *t = client->api->transfers->all; t; t = t->next)
		if (user_can_see_volume_transfer(client, t))
			shown[body.n_transfers++] = t->shown;
	body.transfers = shown;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_TRANSFERS;
	m.transfers = &body;
	api__send(client, id, &m);
}

static void on_volume_transfer_request(struct api_client *client, uint64_t id, const Gantry__CtlTransferRequest *c)
{
	struct transfer *t = find_volume_transfer(client->api, c->id);

	if (c->verb == VERB(LIST))
		list_uploads_and_downloads(client, id);
	else if (!t || !user_can_see_volume_transfer(client, t))
		refuse_unknown_volume_transfer(client, id, c->id);
	else if (c->verb == VERB(SHOW))
		send_volume_transfer_status(client, id, t);
	else if (c->verb == VERB(DELETE))
		delete_volume_upload_or_download(client, id, t);
	else if (c->verb == VERB(WRITE) || c->verb == VERB(FINISH) || c->verb == VERB(READ))
		handle_upload_or_download_io(client, id, t, c);
	else
		api__send_error(client, id, STATUS(USAGE), "clusterd %s cannot do this with a transfer",
				GANTRY_VERSION);
}

bool api__on_upload_or_download(struct api_client *client, const Gantry__CtlMessage *m)
{
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_UPLOAD_BEGIN)
		on_volume_upload_request(client, m->id, m->upload_begin);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_EXPORT_BEGIN && *m->export_begin->domain)
		on_domain_download_request(client, m->id, m->export_begin);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_EXPORT_BEGIN)
		on_volume_download_request(client, m->id, m->export_begin);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_TRANSFER_REQUEST)
		on_volume_transfer_request(client, m->id, m->transfer_request);
	else
		return false;
	return true;
}

/* ---- beginning and end */

void api__volume_transfers_client_gone(struct api_client *client)
{
	for (struct transfer_io *s = client->api->transfers->steps; s; s = s->next)
		if (s->client == client)
			s->client = NULL;
}

void api__volume_transfers_init(struct api *api)
{
	api->transfers = mem_alloc(sizeof(*api->transfers));
	api->transfers->spool = spool_new(api->loop, api->config.transfers);
	uv_timer_init(api->loop, &api->transfers->timer);
	api->transfers->timer.data = api;
	api->pending++;
}

static void on_spool_closed(void *data)
{
	struct api *api = data;

	api->pending--;
	api__finish_close_if_idle(api);
}

static void on_volume_transfer_timer_closed(uv_handle_t *handle)
{
	struct api *api = handle->data;

	spool_close(api->transfers->spool, on_spool_closed, api);
}

void api__volume_transfers_close(struct api *api)
{
	while (api->transfers->all)
		free_volume_transfer(api, api->transfers->all);
	uv_close((uv_handle_t *)&api->transfers->timer, on_volume_transfer_timer_closed);
}
