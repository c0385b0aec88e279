/* What is in a repository of backups? gantry-backup looks, on this host; the client gets its answers as they come. The
 * keys of the repository stay here. One question a client connection. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access_projects.h"
#include "clusterd/core/model/projects/projects.h"
#include "lib/cluster/backup_owner.h"
#include "lib/cluster/repository_kind.h"
#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/uuid.h"
#include "lib/rpc/backup_program.h"
#include "lib/pb/pb.h"

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x

struct api_repository {
	LIST_ENTRY(api_repository) of_api;
	char *user;		  /* "": root */
	uint32_t charged_project; /* whose share of the host's queries it uses; 0: none */
	Gantry__CtlRepositoryRequest *request;
	struct api *api;
	struct api_client *client; /* NULL: gone */
	uint64_t id;
	struct backup_program *program;
	Gantry__CmdRepositoryReport *report;
	bool whole; /* with the domain's passwords: root, who restores it */
};

static void relay_repo_reply(struct api_repository *q, const Gantry__BackupStep *step)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;
	const struct model *m = q->api->ops.model(q->api->data);
	const Gantry__Repository *r = model_backup_repository(m, q->report->name);
	Gantry__BackupStep shown = *step;
	char *damage = (char *)"damaged: it failed its last verification";

	if (r && q->report->verb == VERB(LIST) && step->backup && !step->n_damage &&
	    repository_backup_is_damaged(r, step->backup->domain_uuid, step->backup->time_ms)) {
		shown.damage = &damage;
		shown.n_damage = 1;
	}
	if (step->backup)
		step->backup->foreign = !backup_is_owned_or_inherited(step->backup, m->state);
	reply.body_case = GANTRY__CTL_MESSAGE__BODY_BACKUP_STEP;
	reply.backup_step = &shown;
	if (!q->whole && q->report->verb == VERB(SHOW) && step->backup)
		api__cache_backup_secrets(q->api, step->backup);
	if (q->whole)
		api__send_with_secrets(q->client, q->id, &reply);
	else
		api__send(q->client, q->id, &reply);
}

/* A list of all backups shows the user of a project only those of the project. */
static bool may_see_step(const struct api_repository *q, const Gantry__BackupStep *step)
{
	const struct model *m = q->api->ops.model(q->api->data);
	bool filters = *q->user && q->report->verb == VERB(LIST) && !*q->report->domain_uuid;
	const Gantry__User *user = filters ? access_find_user(m, q->user) : NULL;
	const struct access_object on = {.backups_of = step->backup ? step->backup->domain_uuid : NULL,
					 .repository = q->report->name};

	return !filters || (user && access_check(m, user, RIGHT_SNAPSHOT, &on, NULL) == 0);
}

static void on_repo_query_output(void *data, const Gantry__BackupStep *step)
{
	struct api_repository *q = data;

	model_repository_report_add_step(q->report, step);
	if (!q->client || !may_see_step(q, step))
		return;
	relay_repo_reply(q, step);
	if (!q->client->closing && rpc_conn_queued_bytes(q->client->conn) > LIMIT_CONSOLE_QUEUE_BYTES)
		backup_program_pause_output(q->program, true);
}

void api__on_repo_client_writable(struct api_client *client)
{
	if (client->repository)
		backup_program_pause_output(client->repository->program, false);
}

static void on_repository_reported(void *data, const Gantry__CommandResult *result)
{
	(void)data;
	(void)result;
}

/* A job that fails is reported only if it is a GC that has found damage: its user may have caused the error. */
static void propose_repository_report(const struct api_repository *q, int rc, const Gantry__BackupStep *last,
				      const struct err *err)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;

	if (q->report->verb != VERB(DELETE) && q->report->verb != VERB(VERIFY) && q->report->verb != VERB(GC))
		return;
	if (rc == 0)
		model_repository_report_add_step(q->report, last);
	else if (q->report->verb == VERB(GC) && q->report->more_damaged)
		pb_set_string(&q->report->error, err->text);
	else
		return;
	command.body_case = GANTRY__COMMAND__BODY_REPOSITORY_REPORT;
	command.repository_report = q->report;
	q->api->ops.propose(q->api->data, &command, on_repository_reported, NULL);
}

static void repo_query_free(struct api_repository *q)
{
	if (q->client)
		q->client->repository = NULL;
	gantry__cmd_repository_report__free_unpacked(q->report, NULL);
	gantry__ctl_repository_request__free_unpacked(q->request, NULL);
	LIST_REMOVE(q, of_api);
	free(q->user);
	free(q);
}

static void on_repo_query_exit(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct api_repository *q = data;
	struct api *api = q->api;

	if (!api->closing)
		propose_repository_report(q, rc, last, err);
	if (q->client && rc < 0)
		api__send_error(q->client, q->id, err->status ?: STATUS(FAILED), "%s", err->text);
	else if (q->client)
		relay_repo_reply(q, last);
	repo_query_free(q);
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__repository_cancel_query(struct api_repository *q)
{
	if (!q)
		return;
	q->client->repository = NULL;
	q->client = NULL;
	backup_program_stop(q->program);
}

void api__repository_recheck_query(struct api_repository *q, const Gantry__User *user, const char *why)
{
	Gantry__CtlMessage first = GANTRY__CTL_MESSAGE__INIT;

	if (!q)
		return;
	first.body_case = GANTRY__CTL_MESSAGE__BODY_REPOSITORY_REQUEST;
	first.repository_request = q->request;
	if (user && access_check_query(q->api->ops.model(q->api->data), user, &first, NULL) == 0)
		return;
	api__send_error(q->client, q->id, STATUS(PERMISSION), "%s", why);
	api__repository_cancel_query(q);
}

static uint32_t charged_project_of_query(const struct api_client *client, const char *uuid)
{
	const struct model *m = api__model(client->api);
	const Gantry__Domain *d = model_domain_of_backups(m, uuid);

	return access_charged_project(m, client->user, RIGHT_SNAPSHOT, d ? d->project_id : 0);
}

static bool refuse_excess_query(struct api_client *client, uint64_t id, bool files, unsigned n, const char *whose)
{
	api__send_error(
		client, id, STATUS(RETRY),
		"host '%s' is working on %u requests%s for %s, which is the limit: try again when one has ended",
		client->api->config.host, n, whose, files ? "files of backups" : "repositories");
	return false;
}

/* Root's queries are counted apart, so that users cannot keep root out. False: answered. */
static bool is_below_query_limits(struct api_client *client, uint64_t id, Gantry__BackupVerb verb, const char *uuid)
{
	const bool files = verb == VERB(FILES);
	const unsigned limit = files ? LIMIT_FILE_RESTORES : LIMIT_REPOSITORY_QUERIES;
	const uint32_t project = charged_project_of_query(client, uuid);
	const struct api_repository *q;
	unsigned all = 0, own = 0, of_project = 0;

	LIST_FOREACH(q, &client->api->repository_queries, of_api)
	{
		if ((files && q->request->verb != verb) || !*q->user != !client->user)
			continue;
		all++;
		own += client->user && strcmp(q->user, client->user->name) == 0;
		of_project += project && q->charged_project == project;
	}
	if (all >= limit)
		return refuse_excess_query(client, id, files, all, "");
	if (own >= (files ? LIMIT_USER_FILE_RESTORES : LIMIT_USER_REPOSITORY_QUERIES))
		return refuse_excess_query(client, id, files, own, " of yours");
	if (of_project >= limit / 2)
		return refuse_excess_query(client, id, files, of_project, " of your project");
	return true;
}

/* Finds the domain's uuid; "": the question is about all domains. False: answered. */
static bool find_backup_domain_uuid(struct api_client *client, uint64_t id, const Gantry__CtlRepositoryRequest *request,
				    const char **ret)
{
	const Gantry__Domain *d = model_domain(client->api->ops.model(client->api->data), request->domain);

	*ret = *request->domain ? d ? d->spec->uuid : NULL : request->uuid;
	if (!*ret)
		api__send_error(client, id, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", request->domain);
	else if (**ret && !uuid_is_valid(*ret))
		api__send_error(client, id, STATUS(BAD_DATA), "'%.60s' is not the UUID of a domain", *ret);
	else if (!**ret &&
		 (request->verb == VERB(SHOW) || request->verb == VERB(DELETE) || request->verb == VERB(FILES)))
		api__send_error(client, id, STATUS(BAD_DATA), "the domain of the backup is missing");
	else
		return true;
	return false;
}

/* A live restore reads its backup until all is there. */
static bool may_delete_backup(struct api_client *client, uint64_t id, const Gantry__CtlRepositoryRequest *request,
			      const char *uuid)
{
	const struct model *m = client->api->ops.model(client->api->data);

	if (request->verb != VERB(DELETE) || !model_backup_is_in_use(m, request->repository, uuid, request->time_ms))
		return true;
	api__send_error(client, id, STATUS(RETRY),
			"a domain is still being restored from this backup: wait for that ('clusterctl task list')");
	return false;
}

void api__on_repository_request(struct api_client *client, uint64_t id, const Gantry__CtlRepositoryRequest *request)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_repo_query_output,
								  .on_end = on_repo_query_exit};
	struct api *api = client->api;
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct api_repository *q;
	const char *uuid = NULL;
	char run[LIMIT_NAME_CHARS];
	struct err err = {0};

	if (client->repository || request->verb <= VERB(PROBE) || request->verb > VERB(RECOVER) ||
	    request->verb == VERB(CREATE) || request->verb == VERB(SERVE) || request->verb == VERB(SYNC)) {
		api__send_error(client, id, STATUS(BAD_DATA),
				"a connection asks one thing at a time about repositories");
		return;
	}
	job.repository = model_backup_repository(api__model(api), request->repository);
	if (!job.repository)
		api__send_error(client, id, STATUS(NO_SUCH), "no repository '%.60s'; see 'clusterctl repo list'",
				request->repository);
	if (!job.repository || !find_backup_domain_uuid(client, id, request, &uuid))
		return;
	if (!may_delete_backup(client, id, request, uuid) || !is_below_query_limits(client, id, request->verb, uuid))
		return;
	job.verb = request->verb;
	job.keeps_last = !request->force;
	job.file_system = request->file_system;
	job.path = request->path;
	job.no_kvm = api->config.no_kvm;
	backup.domain_uuid = (char *)uuid;
	backup.time_ms = request->time_ms;
	job.backup = *uuid ? &backup : NULL;
	snprintf(run, sizeof(run), "%.36s question %.60s", api->ops.model(api->data)->state->cluster_uuid,
		 api->config.host);
	job.run = run;
	job.since_ms = request->time_ms;
	q = mem_alloc(sizeof(*q));
	*q = (struct api_repository){.api = api,
				     .client = client,
				     .id = id,
				     .user = str_dup(client->user ? client->user->name : ""),
				     .charged_project = charged_project_of_query(client, uuid),
				     .request = pb_clone(request),
				     .report = model_repository_report_new(&job),
				     .whole = request->verb == VERB(SHOW) && !client->user};
	LIST_INSERT_HEAD(&api->repository_queries, q, of_api);
	if (backup_program_start(api->loop, &job, &callbacks, q, &q->program, &err) < 0) {
		api__send_error(client, id, STATUS(FAILED), "%s", err.text);
		repo_query_free(q);
		return;
	}
	api->pending++;
	client->repository = q;
}
