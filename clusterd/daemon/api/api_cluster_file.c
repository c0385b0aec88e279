/* Export, diff and apply of the cluster's file (clusterd/cluster_file/). */
#include <stdlib.h>

#include "clusterd/cluster_file/cluster_diff.h"
#include "clusterd/cluster_file/cluster_file.h"
#include "clusterd/daemon/api/checks/checks.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

/* ---- export: in a thread, because the file lists all domains */

struct file_export {
	struct thread_job job;
	struct api_request *request;
	Gantry__ClusterModel *state;
	bool json;
	Gantry__ClusterFileText reply;
};

static void write_exported_file(void *data)
{
	struct file_export *e = data;

	e->reply.text = cluster_file_export_text(e->state, e->json);
	e->reply.revision = e->state->revision;
	gantry__cluster_model__free_unpacked(e->state, NULL);
}

static void send_exported_file(void *data)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;
	struct file_export *e = data;
	struct api_request *r = e->request;
	struct api *api = r->api;

	reply.body_case = BODY(CLUSTER_FILE_TEXT);
	reply.cluster_file_text = &e->reply;
	if (r->client && e->reply.text)
		api__send(r->client, r->id, &reply);
	else if (r->client)
		api__send_error(r->client, r->id, STATUS(FAILED), "the configuration cannot be written as YAML");
	api__request_free(r);
	free(e->reply.text);
	free(e);
	api__slow_request_end(api);
}

void api__on_cluster_export(struct api_client *client, uint64_t id, const Gantry__CtlClusterExport *request)
{
	struct api_request *r = api__request_new(client, id);
	struct file_export *e;

	if (!r || !api__slow_request_begin(r))
		return;
	e = mem_alloc(sizeof(*e));
	*e = (struct file_export){.job = {write_exported_file, send_exported_file, e},
				  .request = r,
				  .state = api__copy_state_for_thread(r->api),
				  .json = request->json,
				  .reply = GANTRY__CLUSTER_FILE_TEXT__INIT};
	api__queue_thread_job(r->api, &e->job);
}

/* ---- diff and apply */

static void send_diff(struct api_client *client, uint64_t id, const struct cluster_diff *diff)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;

	reply.body_case = BODY(CLUSTER_FILE_DIFF);
	reply.cluster_file_diff = diff->shown;
	api__send(client, id, &reply);
}

static void on_file_applied(struct api_request *r, const Gantry__CommandResult *result)
{
	struct cluster_diff *diff = r->context;
	struct err err = {0};

	if (!r->client)
		return;
	if (result->status != STATUS(OK)) {
		cluster_diff_locate_error(diff, result->change, result->status, result->text, &err);
		api__send_error(r->client, r->id, result->status, "%s", err.text);
		return;
	}
	if (!r->dry_run)
		diff->shown->revision = result->log_index;
	send_diff(r->client, r->id, diff);
}

static void free_diff(void *diff)
{
	cluster_diff_free(diff);
}

static int check_rights_for_diff(struct api_client *client, const Gantry__CtlClusterFile *request,
				 const struct cluster_diff *diff, const Gantry__Command *command, struct err *err)
{
	const struct model *m = api__model(client->api);
	int rc = client->user ? access_check_command(m, client->user, command, err) : 0;

	if (rc == 0 && client->user &&
	    access_check(m, client->user, RIGHT_ACCESS, &(struct access_object){0}, NULL) < 0)
		rc = cluster_diff_check_no_kept_secret(diff, request, err);
	if (rc < 0)
		api__audit_authorization_result(client, err);
	return rc;
}

/* Takes ownership of the diff. */
static void apply_diff(struct api_client *client, const Gantry__CtlMessage *m, struct cluster_diff *diff)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	struct api_request *r = NULL;
	struct err err = {0};

	command.body_case = GANTRY__COMMAND__BODY_CLUSTER_APPLY;
	command.cluster_apply = pb_clone(diff->plan.command);
	command.cluster_apply->force = m->cluster_file_apply->force;
	access_resolve_names_in_changes(api__model(client->api), command.cluster_apply);
	if (cluster_diff_check_applicable(diff, m->cluster_file_apply, &err) < 0 ||
	    check_rights_for_diff(client, m->cluster_file_apply, diff, &command, &err) < 0)
		api__send_error(client, m->id, (Gantry__Status)err.status, "%s", err.text);
	else if (!command.cluster_apply->n_changes)
		send_diff(client, m->id, diff);
	else
		r = api__prepare_proposal(client, m->id, NULL, &command);
	if (r) {
		/* A repeated request finds nothing to change, and has to be answered with that diff. */
		gantry__idempotency_key__free_unpacked(TAKE_PTR(r->idempotency), NULL);
		r->then = on_file_applied;
		r->context = TAKE_PTR(diff);
		r->free_context = free_diff;
		api__probe_and_propose(r, &command);
	}
	gantry__cmd_cluster_apply__free_unpacked(command.cluster_apply, NULL);
	cluster_diff_free(diff);
}

void api__on_cluster_file(struct api_client *client, const Gantry__CtlMessage *m)
{
	bool applies = m->body_case == BODY(CLUSTER_FILE_APPLY);
	struct cluster_diff *diff = NULL;
	struct err err = {0};

	if (cluster_diff_new(applies ? m->cluster_file_apply : m->cluster_file_compare, api__model(client->api)->state,
			     &diff, &err) < 0)
		api__send_error(client, m->id, STATUS(BAD_DATA), "%s", err.text);
	else if (applies)
		apply_diff(client, m, TAKE_PTR(diff));
	else
		send_diff(client, m->id, diff);
	cluster_diff_free(diff);
}
