/* Probes the pools and repositories that a command adds, and then proposes it with what was found: a pool's mark and
 * WWID, a repository's ID. A probe writes to the storage, so the command is first tried on a copy of the model. The
 * probes of a dry run create nothing. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/model_trial.h"
#include "clusterd/daemon/api/checks/checks.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/pool_kind.h"
#include "lib/cluster/repository_kind.h"
#include "lib/pb/pb.h"
#include "lib/rpc/backup_program.h"

#define BODY(x) GANTRY__COMMAND__BODY_##x
#define CHANGE(x) GANTRY__CLUSTER_CHANGE__BODY_##x

struct storage_probe {
	struct api_request *request;
	Gantry__Command *command;
	char *host; /* that probes the pools */
	bool dry_run;
	bool extends; /* the pool exists, and the host only gets its volume group */
	size_t at;    /* the change that is being probed */
	struct agent_call call;
	struct backup_program *program;
};

/* ---- what a command adds. Any command but CLUSTER_APPLY is one change. */

static size_t count_changes(const Gantry__Command *c)
{
	return c->body_case == BODY(CLUSTER_APPLY) ? c->cluster_apply->n_changes : 1;
}

static bool is_change_of_kind(const Gantry__Command *c, size_t i, Gantry__ClusterChange__BodyCase kind)
{
	return c->body_case == BODY(CLUSTER_APPLY) && c->cluster_apply->changes[i]->body_case == kind;
}

static Gantry__CmdPoolCreate *added_pool(const Gantry__Command *c, size_t i)
{
	if (is_change_of_kind(c, i, CHANGE(POOL_CREATE)))
		return c->cluster_apply->changes[i]->pool_create;
	return c->body_case == BODY(POOL_CREATE) ? c->pool_create : NULL;
}

static Gantry__Repository *added_repository(const Gantry__Command *c, size_t i)
{
	if (is_change_of_kind(c, i, CHANGE(REPOSITORY_CREATE)))
		return c->cluster_apply->changes[i]->repository_create->repository;
	return c->body_case == BODY(REPOSITORY_CREATE) ? c->repository_create->repository : NULL;
}

/* Returns the first change from i on that needs a probe, or the number of changes. */
static size_t find_change_to_probe(const Gantry__Command *c, size_t i)
{
	bool forced = c->body_case == BODY(CLUSTER_APPLY) && c->cluster_apply->force;

	for (; i < count_changes(c); i++) {
		const Gantry__CmdPoolCreate *add = added_pool(c, i);

		if (add && add->pool ? add->create || !(forced || add->force) : added_repository(c, i) && !forced)
			break;
	}
	return i;
}

/* A pool with a mark is not searched for those of other clusters, so a client cannot bring its own. */
static void normalize_added_pool(const struct model *m, Gantry__Pool *pool)
{
	const Gantry__Pool *was = model_pool(m, pool->name);

	pool_kind_normalize_target(pool);
	if (!was || strcmp(was->target, pool->target) != 0 || strcmp(was->mark, pool->mark) != 0)
		pb_set_string(&pool->mark, NULL);
	if (pool_kind(pool->type) && pool_kind(pool->type)->sharing == POOL_IS_SHARED)
		pool->shared = true;
}

/* Volume groups on the hosts' own disks are created one by one. */
static bool extends_existing_pool(const struct model *m, const Gantry__Command *c)
{
	const Gantry__Pool *wanted = c->body_case == BODY(POOL_CREATE) ? c->pool_create->pool : NULL;
	const Gantry__Pool *p = wanted && c->pool_create->create ? model_pool(m, wanted->name) : NULL;

	return p && p->type == wanted->type && pool_kind(p->type)->sharing == POOL_OF_ONE_HOST &&
	       strcmp(p->target, wanted->target) == 0 && model_check_new_pool(wanted, NULL) == 0;
}

/* ---- the end */

/* The audit log gets the command although it was not proposed. */
static void end_without_proposal(struct api_request *r, const Gantry__Command *command, Gantry__CommandResult result)
{
	Gantry__Command own = *command;

	result.dry_run = r->dry_run;
	api__set_command_actor(r, &own);
	pb_pack(&own, &r->command);
	free(own.object);
	api__on_proposal_result(r, &result);
}

/* text NULL: proposes the command. */
static void finish_storage_probe(struct storage_probe *p, Gantry__Status status, const char *text)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;
	struct api *api = p->request->api;

	result.status = status;
	result.text = (char *)text;
	result.change = p->command->body_case == BODY(CLUSTER_APPLY) ? (uint32_t)p->at + 1 : 0;
	p->request->cancel = NULL;
	if (text)
		end_without_proposal(p->request, p->command, result);
	else
		api__propose(p->request, p->command);
	gantry__command__free_unpacked(p->command, NULL);
	free(p->host);
	free(p);
	api__slow_request_end(api);
}

static void cancel_storage_probe(void *data)
{
	struct storage_probe *p = data;

	api__agent_call_cancel(&p->call);
	if (p->program)
		backup_program_stop(p->program);
}

/* ---- the probes */

static void probe_next_change(struct storage_probe *p, size_t from);

static void on_pool_probed(void *data)
{
	struct storage_probe *p = data;
	Gantry__AgentMessage *reply = p->call.reply;
	const Gantry__PoolReport *report = reply ? reply->pool_checked : NULL;
	Gantry__Pool *pool = added_pool(p->command, p->at)->pool;
	_cleanup_free_ char *text = NULL;

	if (!report) {
		text = str_printf("pool '%s': %s", pool->name, p->call.err.text);
		finish_storage_probe(p, (Gantry__Status)p->call.err.status, text);
	} else if (!report->ok && report->facts) {
		finish_storage_probe(p, STATUS(EXISTS), report->reason);
	} else if (!report->ok) {
		text = str_printf(
			"%.300s; the pool is not added. If the storage is only temporarily unavailable, use --force",
			report->reason);
		finish_storage_probe(p, STATUS(CONSTRAINT), text);
	} else if (p->extends) {
		text = str_printf("pool %s now has its volume group on this host, too", pool->name);
		finish_storage_probe(p, STATUS(OK), text);
	} else {
		pb_set_string(&pool->wwid, report->wwid);
		if (*report->mark)
			pb_set_string(&pool->mark, report->mark);
		probe_next_change(p, p->at + 1);
	}
	gantry__agent_message__free_unpacked(reply, NULL);
}

static void probe_pool(struct storage_probe *p, const Gantry__CmdPoolCreate *add)
{
	const Gantry__Host *host = model_host(api__model(p->request->api), p->host);
	Gantry__AgentMessage request = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__PoolCheck check = GANTRY__POOL_CHECK__INIT;

	if (!host) {
		finish_storage_probe(p, STATUS(NO_SUCH),
				     "this host is in no cluster yet: create one with 'clusterctl cluster init'");
		return;
	}
	check.pool = add->pool;
	check.create = add->create;
	check.devices = add->devices;
	check.n_devices = add->n_devices;
	check.share_with = add->share_with;
	check.dry_run = p->dry_run;
	request.body_case = GANTRY__AGENT_MESSAGE__BODY_POOL_CHECK;
	request.pool_check = &check;
	p->call = (struct agent_call){.want = GANTRY__AGENT_MESSAGE__BODY_POOL_CHECKED,
				      .timeout_ms = LIMIT_POOL_CHECK_MS,
				      .on_end = on_pool_probed,
				      .data = p};
	api__agent_call(p->request->api, host, &request, &p->call);
}

static void on_repository_probed(void *data, int rc, const Gantry__BackupStep *last, const struct err *err)
{
	struct storage_probe *p = data;
	Gantry__Repository *r = added_repository(p->command, p->at);

	p->program = NULL;
	if (rc < 0) {
		_cleanup_free_ char *text = str_printf("repository %s cannot be used: %s", r->name, err->text);

		finish_storage_probe(p, STATUS(FAILED), text);
		return;
	}
	if (last->mark) {
		pb_set_string(&r->id, last->mark->id);
		r->lock_days = last->mark->lock_days;
	}
	probe_next_change(p, p->at + 1);
}

static void probe_repository(struct storage_probe *p, Gantry__Repository *r)
{
	static const struct backup_program_callbacks callbacks = {.on_end = on_repository_probed};
	Gantry__BackupJob job = GANTRY__BACKUP_JOB__INIT;
	struct err err = {0};
	int rc;

	job.verb = GANTRY__BACKUP_VERB__BACKUP_VERB_PROBE;
	job.repository = r;
	job.dry_run = p->dry_run;
	rc = backup_program_start(p->request->api->loop, &job, &callbacks, p, &p->program, &err);
	if (rc < 0)
		on_repository_probed(p, rc, NULL, &err);
}

static void probe_next_change(struct storage_probe *p, size_t from)
{
	p->at = find_change_to_probe(p->command, from);
	if (!p->request->client || p->request->api->closing)
		finish_storage_probe(p, STATUS(FAILED), "the connection was closed during the probe");
	else if (p->at == count_changes(p->command))
		finish_storage_probe(p, STATUS(OK), NULL);
	else if (added_pool(p->command, p->at))
		probe_pool(p, added_pool(p->command, p->at));
	else
		probe_repository(p, added_repository(p->command, p->at));
}

/* ---- the beginning */

/* Returns the result of a command that the client repeats, the refusal of one that the model does not accept, or NULL.
 * Owner: caller. */
static Gantry__CommandResult *find_result_without_probe(const struct model *m, const Gantry__Command *c)
{
	Gantry__CommandResult *result;

	for (size_t i = 0; i < m->state->n_requests; i++)
		if (m->state->requests[i]->seq == c->seq && strcmp(m->state->requests[i]->client, c->client) == 0)
			return pb_clone(m->state->requests[i]->result);
	if (extends_existing_pool(m, c))
		return NULL;
	result = model_try_command(m, c);
	if (result->status == STATUS(OK))
		gantry__command_result__free_unpacked(TAKE_PTR(result), NULL);
	return result;
}

void api__probe_and_propose(struct api_request *r, Gantry__Command *command)
{
	const struct model *m = api__model(r->api);
	Gantry__CommandResult *result;
	struct storage_probe *p;

	for (size_t i = 0; i < count_changes(command); i++) {
		if (added_pool(command, i) && added_pool(command, i)->pool)
			normalize_added_pool(m, added_pool(command, i)->pool);
		if (added_repository(command, i))
			repository_normalize_url(added_repository(command, i));
	}
	if (find_change_to_probe(command, 0) == count_changes(command)) {
		api__propose(r, command);
		return;
	}
	result = find_result_without_probe(m, command);
	if (result) {
		end_without_proposal(r, command, *result);
		gantry__command_result__free_unpacked(result, NULL);
		return;
	}
	if (!api__slow_request_begin(r))
		return;
	p = mem_alloc(sizeof(*p));
	p->request = r;
	p->command = pb_clone(command);
	p->host = str_dup(api__request_host(r->client));
	p->dry_run = r->dry_run || (command->body_case == BODY(CLUSTER_APPLY) && command->cluster_apply->check);
	p->extends = extends_existing_pool(m, command);
	r->cancel = cancel_storage_probe;
	r->cancel_data = p;
	probe_next_change(p, 0);
}
