/* A request has passwords and names files of this host, so it stays in this process, and its task fails when that ends.
 * gantry-import reads what users have written: it is trusted no more than its user. */
#include "clusterd/daemon/api/api_import.h"

#include <errno.h>
#include <string.h>

#include "clusterd/core/model/model_internal.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/image_location.h"
#include "lib/pb/pb.h"
#include "lib/rpc/frame.h"

#define PROGRAM "gantry-import"
#define REPORT_RETRY_MS 1000
#define REQUEST(x) GANTRY__CTL_MESSAGE__BODY_##x
#define BODY(x) GANTRY__COMMAND__BODY_##x

struct api_import {
	struct api_import *next;
	struct api *api;
	char id[CREDENTIAL_HEX + 1];  /* Import.job: the hash of its credential */
	Gantry__ImportJob *input;     /* task_id 0: it has no task yet */
	char *user;		      /* "": root */
	struct api_request *proposed; /* until its command has a result */
	struct subprocess *process;
	struct err outcome; /* when the process has ended */
	uint64_t report_ms; /* when to report that (again) */
	Gantry__MigrationProgress progress;
	char note[64];
	uint64_t copy_began_ms, copy_began_bytes;
};

static struct api_import *find_import(const struct api *api, const char *id)
{
	struct api_import *job = api->imports;

	while (job && strcmp(job->id, id) != 0)
		job = job->next;
	return job;
}

static struct api_import *new_import(struct api *api, const char *id)
{
	struct api_import *job = mem_alloc(sizeof(*job));

	*job = (struct api_import){.next = api->imports, .api = api, .progress = GANTRY__MIGRATION_PROGRESS__INIT};
	snprintf(job->id, sizeof(job->id), "%s", id);
	job->input = PB_NEW(Gantry__ImportJob, gantry__import_job__init);
	api->imports = job;
	return job;
}

static void free_import(struct api_import *job)
{
	struct api_import **at = &job->api->imports;

	while (*at != job)
		at = &(*at)->next;
	*at = job->next;
	if (job->proposed)
		job->proposed->then = NULL;
	gantry__import_job__free_unpacked(job->input, NULL);
	free(job->user);
	free(job);
}

/* Returns NULL if the task no longer waits for the program. */
static const Gantry__Task *task_of_import(const struct api_import *job)
{
	const Gantry__Task *task = model_task(api__model(job->api), job->input->task_id);

	return task && task->import && task->state == TASK(RUNNING) && !task->import->exited ? task : NULL;
}

/* ---- the program */

/* The program prints its error, and exits with the status. */
static void on_importer_exit(void *data, const struct subprocess_result *result)
{
	struct api_import *job = data;
	struct api *api = job->api;

	job->process = NULL;
	if (*result->err_out)
		log_warning(PROGRAM ": %s", result->err_out);
	if (result->rc == 0 && result->exit_status != 0 && *result->out &&
	    protobuf_c_enum_descriptor_get_value(&gantry__status__descriptor, result->exit_status))
		err_set_status(&job->outcome, EIO, result->exit_status, "%s", result->out);
	else if (subprocess_check_exit(result, PROGRAM, &job->outcome) < 0)
		job->outcome.status = STATUS(UNAVAILABLE);
	api__delete_uploads_of_import(job->api, job->input->task_id);
	if (api->closing)
		free_import(job);
	api__imports_poll(api);
	api->pending--;
	api__finish_close_if_idle(api);
}

static uint64_t storage_left_in_quota(const struct model *m, uint32_t project_id)
{
	const Gantry__Project *p = project_by_id(m->state, project_id);
	uint64_t limit = p ? quota_limit(p, QUOTA_STORAGE) : QUOTA_UNLIMITED;

	if (limit == QUOTA_UNLIMITED)
		return UINT64_MAX;
	uint64_t used = model_project_usage(m, project_id).of[QUOTA_STORAGE];
	return limit > used ? limit - used : 0;
}

static void start_importer(struct api_import *job, const Gantry__Task *task)
{
	struct subprocess_options options = {.argv = (const char *const[]){PROGRAM, NULL}, .stdin_stays = true};
	const Gantry__CmdImportStart *c = job->input->request;
	struct buf payload = {0}, frame = {0};
	int rc = 0;

	job->input->task_id = job->progress.task_id = task->id;
	job->input->quota_bytes = storage_left_in_quota(api__model(job->api), task->project_id);
	for (size_t i = 0; i < c->n_uploads; i++)
		rc = api__add_upload_to_import(job->api, c->uploads[i], job->user, job->input, &job->outcome) ?: rc;
	pb_pack(job->input, &payload);
	frame_append_to_buffer(&frame, FRAME_CTL, payload.data, payload.len);
	options.stdin_text = (const char *)frame.data;
	options.stdin_bytes = frame.len;
	rc = rc ?: subprocess_run(job->api->loop, &options, on_importer_exit, job, &job->process, &job->outcome);
	buf_free(&payload);
	buf_free(&frame);
	if (rc == 0)
		job->api->pending++;
	else
		job->outcome.status = job->outcome.status ?: STATUS(FAILED);
	if (rc < 0)
		api__delete_uploads_of_import(job->api, job->input->task_id);
}

/* Only the model tells whether a report has arrived. */
static void on_import_report_result(void *data, const Gantry__CommandResult *result)
{
	if (result->status != STATUS(OK))
		log_debug("reporting on an import: %s", result->text);
}

static void propose_import_report(const struct api_import *job, Gantry__CmdImportReport *body, proposal_cb cb,
				  void *data)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;

	body->task_id = job->input->task_id;
	command.body_case = BODY(IMPORT_REPORT);
	command.import_report = body;
	job->api->ops.propose(job->api->data, &command, cb, data);
}

static void report_importer_exit(struct api_import *job)
{
	Gantry__CmdImportReport body = GANTRY__CMD_IMPORT_REPORT__INIT;

	job->report_ms = uv_now(job->api->loop) + REPORT_RETRY_MS;
	body.exited = true;
	body.status = (Gantry__Status)job->outcome.status;
	body.reason = job->outcome.text;
	pb_repair_utf8(body.reason); /* it may quote a user's file */
	propose_import_report(job, &body, on_import_report_result, NULL);
}

static void take_up_import_task(struct api *api, const Gantry__Task *task)
{
	struct api_import *job = find_import(api, task->import->job);

	if (job && !job->input->task_id) {
		start_importer(job, task);
	} else if (!job && api->ops.is_current(api->data)) {
		job = new_import(api, task->import->job);
		job->input->task_id = task->id;
		err_set_status(&job->outcome, EIO, STATUS(UNAVAILABLE),
			       "clusterd of %s was restarted, or has lost the request: import it again",
			       api->config.host);
	}
}

void api__imports_poll(struct api *api)
{
	const struct model *m = api->closing ? NULL : api__model(api);
	struct api_import *exited = NULL;

	if (!m)
		return;
	MODEL_EACH (i, m, MODEL_SET_RUNNING) {
		const Gantry__Task *task = m->state->tasks[i];

		if (task->import && !task->import->exited && strcmp(task->destination, api->config.host) == 0)
			take_up_import_task(api, task);
	}
	for (struct api_import *job = api->imports, *next; job; job = next) {
		const Gantry__Task *task = task_of_import(job);

		next = job->next;
		if (job->process && task && task->cancel_requested)
			subprocess_send_byte(job->process, 0); /* it keeps nothing for another attempt */
		if (job->process && (!task || task->cancel_requested))
			subprocess_stop_gracefully(job->process);
		else if (!task && !job->proposed)
			free_import(job);
		else if (task && !job->process && uv_now(api->loop) >= job->report_ms)
			exited = job;
	}
	/* Last, and only one: the report changes the model, which leads here again. */
	if (exited)
		report_importer_exit(exited);
}

void api__imports_close(struct api *api)
{
	for (struct api_import *job = api->imports, *next; job; job = next) {
		next = job->next;
		if (job->process)
			subprocess_stop_gracefully(job->process);
		else
			free_import(job);
	}
}

void api_import_progress(const struct api *api, Gantry__HostSoft *soft)
{
	for (struct api_import *job = api->imports; job; job = job->next)
		if (job->process && *job->note)
			PB_APPEND(soft, progress, &job->progress);
}

/* ---- the user's request */

/* An imported machine brings its own specification, so it only takes labels. */
static bool domain_fits_import_target(const Gantry__CmdImportStart *c)
{
	Gantry__CmdDomainCreate rest = *c->domain;

	if (c->target == GANTRY__IMPORT_TARGET__IMPORT_TARGET_VOLUME)
		return !c->esxi;
	rest.n_labels = 0;
	return c->target == GANTRY__IMPORT_TARGET__IMPORT_TARGET_DOMAIN &&
	       protobuf_c_message_get_packed_size(&rest.base) == 0;
}

static int check_import_request(const struct api_client *client, const Gantry__CmdImportStart *c, struct err *err)
{
	const char *worker = api__forwarding_worker(client, client->message);
	const Gantry__Pool *pool = model_pool(api__model(client->api), c->pool);

	if ((*c->path || c->n_uploads) + !!c->url + !!c->esxi != 1)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "an import needs one source: path or uploads, url, or esxi");
	if (c->domain && !domain_fits_import_target(c))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "'domain' is made of an imported image: set 'target' to \"volume\"; a machine "
				      "takes only its 'labels'");
	if (c->esxi && strncmp(c->esxi->url, "esxi://", strlen("esxi://")) != 0)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid address: use esxi://[USER@]HOST[:PORT]/MACHINE");
	if (*c->format && !image_file_format_is_valid(c->format))
		return err_set_status(err, EINVAL, STATUS(USAGE), "invalid format '%.40s': use " IMAGE_FILE_FORMATS,
				      c->format);
	if (worker && (*c->path || (pool && !pool->shared)))
		return err_set_status(err, ENOTSUP, STATUS(CONSTRAINT),
				      "%s is a worker, so its member %s runs the import: upload the files, and use a "
				      "shared pool",
				      worker, client->api->config.host);
	return 0;
}

/* Owner: caller. */
static char *describe_import_source(const Gantry__CmdImportStart *c)
{
	const char *user_end = c->esxi ? strrchr(c->esxi->url, '@') : NULL;

	if (user_end)
		return str_printf("esxi://%s", user_end + 1);
	return str_dup(c->esxi ? c->esxi->url : c->url ? c->url->shown : *c->path ? c->path : "an upload");
}

/* A job has no task now if its command was refused, only tried, or a repetition. */
static void on_import_start_result(struct api_request *r, const Gantry__CommandResult *result)
{
	for (struct api_import *job = r->api->imports; job; job = job->next)
		if (job->proposed == r)
			job->proposed = NULL;
	if (r->client)
		api__send_command_result(r, result);
	api__imports_poll(r->api);
}

void api__propose_import(struct api_request *r, Gantry__Command *command)
{
	Gantry__CmdImportStart *c = command->import_start, summary = GANTRY__CMD_IMPORT_START__INIT;
	char credential[CREDENTIAL_HEX + 1], id[CREDENTIAL_HEX + 1];
	Gantry__Command logged = *command;
	struct api_import *job;
	struct err err = {0};

	if (check_import_request(r->client, c, &err) < 0 || credential_generate(credential, &err) < 0) {
		api__end_request_with_status(r, (Gantry__Status)err.status ?: STATUS(FAILED), err.text);
		return;
	}
	_cleanup_free_ char *source = describe_import_source(c);
	credential_hash(credential, id);
	job = new_import(r->api, id);
	job->input->request = pb_clone(c);
	pb_set_string(&job->input->credential, credential);
	job->user = str_dup(r->user ?: "");
	job->proposed = r;
	r->then = on_import_start_result;
	summary.target = c->target;
	summary.name = c->name;
	summary.pool = c->pool;
	summary.plan_only = c->plan_only || (c->esxi && c->esxi->list);
	summary.source = source;
	summary.job = id;
	logged.import_start = &summary;
	api__propose(r, &logged);
}

/* ---- the program's requests */

bool api__identify_importer(struct api_client *client, const Gantry__CtlMessage *m)
{
	char id[CREDENTIAL_HEX + 1];

	if (!client->import_task && client->api->imports && *m->credential && !client->remote &&
	    !client->unprivileged) {
		credential_hash(m->credential, id);
		const struct api_import *job = find_import(client->api, id);
		client->import_task = job ? job->input->task_id : 0;
	}
	return client->import_task != 0;
}

static void store_import_progress(struct api_import *job, const Gantry__ImportProgress *now)
{
	Gantry__MigrationProgress *p = &job->progress;

	if (strlen(now->note) >= sizeof(job->note))
		return;
	if (strcmp(job->note, now->note) != 0 || now->done_bytes < p->transferred_bytes) {
		job->copy_began_ms = uv_now(job->api->loop);
		job->copy_began_bytes = now->done_bytes;
	}
	p->note = strcpy(job->note, now->note);
	p->total_bytes = now->total_bytes;
	p->transferred_bytes = now->done_bytes;
	p->remaining_bytes = now->total_bytes > now->done_bytes ? now->total_bytes - now->done_bytes : 0;
	p->elapsed_ms = uv_now(job->api->loop) - job->copy_began_ms;
	p->throughput_bytes_per_s = (now->done_bytes - job->copy_began_bytes) * 1000 / (p->elapsed_ms + 1);
}

static void on_importer_report(struct api_client *client, struct api_import *job, Gantry__CtlMessage *m)
{
	struct api_request *r = api__request_new(client, m->id);

	*job->note = '\0';
	m->import_report->exited = false;
	if (r)
		propose_import_report(job, m->import_report, api__on_proposal_result, r);
}

/* The agent opens the file as root, so it has to be one that the program has open. */
static bool is_descriptor_of_importer(const struct api_import *job, const char *path)
{
	_cleanup_free_ char *prefix = str_printf("/proc/%d/fd/", subprocess_pid(job->process));

	return strncmp(path, prefix, strlen(prefix)) == 0 && !strchr(path + strlen(prefix), '/');
}

static bool may_importer_send(const struct api_import *job, const Gantry__CtlMessage *m)
{
	const Gantry__Command *c = m->body_case == REQUEST(PROPOSE) ? m->propose->command : NULL;
	const Gantry__Volume *v = c && c->body_case == BODY(VOLUME_CREATE) ? c->volume_create->volume : NULL;

	if (m->body_case == REQUEST(MODEL_REQUEST))
		return access_right_for_query(m, &(struct access_object){0}) == RIGHT_NONE;
	if (!c)
		return m->body_case == REQUEST(WATCH_TASK);
	if (v)
		return !*v->host && (!v->file || is_descriptor_of_importer(job, v->file->path));
	return c->body_case == BODY(DOMAIN_CREATE) ||
	       (c->body_case == BODY(TEMPLATE_CREATE) && c->template_create->spec) ||
	       (c->body_case == BODY(VOLUME_ADOPT) && job->input->request->esxi);
}

bool api__admit_importer_request(struct api_client *client, Gantry__CtlMessage *m)
{
	const struct model *model = api__model(client->api);
	const Gantry__Task *task = model_task(model, client->import_task);
	struct api_import *job = task && task->import ? find_import(client->api, task->import->job) : NULL;

	if (m->body_case == REQUEST(PRESENT))
		return false;
	if (!job || !job->process) {
		api__send_error(client, m->id, STATUS(PERMISSION), "the import has ended");
	} else if (*job->user && !(client->user = access_find_user(model, job->user))) {
		api__send_error(client, m->id, STATUS(PERMISSION), "user '%s' was deleted", job->user);
	} else if (m->body_case == REQUEST(IMPORT_PROGRESS)) {
		store_import_progress(job, m->import_progress);
	} else if (m->body_case == REQUEST(IMPORT_REPORT)) {
		on_importer_report(client, job, m);
	} else if (!may_importer_send(job, m)) {
		api__send_error(client, m->id, STATUS(PERMISSION), "an import may not send this request");
	} else {
		pb_set_string(&m->project, project_name(model->state, task->project_id));
		if (m->body_case == REQUEST(PROPOSE) && !m->dry_run)
			m->propose->command->import_task = task->id;
		return true;
	}
	return false;
}
