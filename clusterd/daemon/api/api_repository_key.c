/* Changes the key of a repository in three steps (docs/internals/repository.md): the repository accepts the new key as
 * well, the model gets it, and its first use retires the old one. After each of them the cluster's key works. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/backups/backups_internal.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/fault.h"
#include "lib/cluster/repository_kind.h"
#include "lib/pb/pb.h"
#include "lib/rpc/backup_program.h"

#define VERB(x) GANTRY__BACKUP_VERB__BACKUP_VERB_##x

struct api_key_change {
	struct api_request *request;
	Gantry__BackupJob *job;
	struct backup_program *program;
};

static void start_key_change_job(struct api_request *r, Gantry__BackupVerb verb, const char *new_key);

static void on_repository_key_set(struct api_request *r, const Gantry__CommandResult *result)
{
	struct api_request *probe;

	fault_point("repository-key.set");
	/* Without a client, the leader's probe is soon enough. */
	if (!r->client)
		return;
	if (result->status != STATUS(OK)) {
		api__send_command_result(r, result);
	} else if ((probe = api__request_new_as_actor(r->client, r->id, r->by))) {
		probe->name = str_dup(r->name);
		start_key_change_job(probe, VERB(PROBE), NULL);
	}
}

static void propose_repository_key(struct api_request *r, const Gantry__BackupJob *job)
{
	Gantry__CmdRepositoryKeySet body = GANTRY__CMD_REPOSITORY_KEY_SET__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	fault_point("repository-key.added");
	body.name = r->name;
	body.key = job->new_key;
	body.previous_key = job->repository->key;
	command.body_case = GANTRY__COMMAND__BODY_REPOSITORY_KEY_SET;
	command.repository_key_set = &body;
	r->then = on_repository_key_set;
	api__propose(r, &command);
}

static void on_key_change_job_step(void *data, const Gantry__BackupStep *step)
{
}

static void on_key_change_job_end(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct api_key_change *c = data;
	struct api_request *r = c->request;
	struct api *api = r->api;
	bool is_same = pb_bytes_equal(&c->job->new_key, &c->job->repository->key);
	bool is_set = is_same || c->job->verb == VERB(PROBE);
	_cleanup_free_ char *text =
		rc == 0 ? str_printf(is_same ? "repository %s has this key already" : "repository %s has the new key",
				     r->name)
			: str_printf("%s; %s", err->text,
				     is_set ? "the cluster has the new key, but the old one may still work"
					    : "the key stays");

	if (r->client)
		r->client->key_change = NULL;
	if (rc == 0 && !is_set && r->client && !api->closing)
		propose_repository_key(r, c->job);
	else if (rc == 0 && !is_set)
		api__request_free(r);
	else
		api__end_request_with_status(r, rc < 0 ? STATUS(FAILED) : STATUS(OK), text);
	gantry__backup_job__free_unpacked(c->job, NULL);
	free(c);
	api->pending--;
	api__finish_close_if_idle(api);
}

/* r->name: the repository. */
static void start_key_change_job(struct api_request *r, Gantry__BackupVerb verb, const char *new_key)
{
	static const struct backup_program_callbacks callbacks = {.on_step = on_key_change_job_step,
								  .on_end = on_key_change_job_end};
	const Gantry__Repository *repository = model_backup_repository(api__model(r->api), r->name);
	struct api_key_change *c;
	struct err err = {0};
	int rc;

	if (!repository || r->client->key_change) {
		api__end_request_with_status(r, repository ? STATUS(BAD_DATA) : STATUS(NO_SUCH),
					     repository ? "a connection changes one key at a time"
							: "there is no such repository; see 'clusterctl repo list'");
		return;
	}
	c = r->client->key_change = mem_alloc(sizeof(*c));
	c->request = r;
	c->job = PB_NEW(Gantry__BackupJob, gantry__backup_job__init);
	c->job->verb = verb;
	c->job->repository = pb_clone(repository);
	if (new_key)
		pb_set_bytes_from_hex(&c->job->new_key, new_key);
	r->api->pending++;
	rc = backup_program_start(r->api->loop, c->job, &callbacks, c, &c->program, &err);
	if (rc < 0)
		on_key_change_job_end(c, rc, NULL, &err);
}

void api__on_repository_key_change(struct api_client *client, uint64_t id, const Gantry__CtlRepositoryRequest *request)
{
	size_t digits = strspn(request->new_key, "0123456789abcdefABCDEF");
	struct api_request *r;

	if (digits != 2 * REPOSITORY_KEY_BYTES || request->new_key[digits]) {
		api__send_error(client, id, STATUS(BAD_DATA), "'new_key' must have %d hexadecimal digits",
				2 * REPOSITORY_KEY_BYTES);
	} else if ((r = api__request_new(client, id))) {
		r->name = str_dup(request->repository);
		start_key_change_job(r, VERB(CHANGE_KEY), request->new_key);
	}
}

void api__cancel_repository_key_change(struct api_client *client)
{
	if (client->key_change)
		backup_program_stop(client->key_change->program);
}
