/* `live-update --host`: proposes the updates of a host's domains one after the other, so that the planner knows the
 * earlier ones. A refusal concerns only its domain. It goes on if the client leaves. */
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

struct host_update {
	struct api_request *request;
	Gantry__CtlPlanned *plan;
	Gantry__Command **commands; /* for each update of the plan; NULL: it needs none */
	size_t n_commands, at;
};

static void free_host_update(void *data)
{
	struct host_update *u = data;

	for (size_t i = 0; i < u->n_commands; i++)
		gantry__command__free_unpacked(u->commands[i], NULL);
	free(u->commands);
	gantry__ctl_planned__free_unpacked(u->plan, NULL);
	free(u);
}

static void propose_next_update(struct host_update *u);

static void on_update_proposed(void *data, const Gantry__CommandResult *result)
{
	struct host_update *u = data;

	/* Without a quorum the others would fail alike. */
	if (!u->request->api || result->status == STATUS(NO_QUORUM)) {
		api__on_proposal_result(u->request, result);
		return;
	}
	u->plan->updates[u->at++]->result = pb_clone(result);
	propose_next_update(u);
}

static void propose_next_update(struct host_update *u)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;
	struct api_request *r = u->request;

	while (u->at < u->n_commands && !u->commands[u->at])
		u->at++;
	if (u->at < u->n_commands && !r->api->closing) {
		Gantry__Command *command = TAKE_PTR(u->commands[u->at]);

		r->api->ops.propose(r->api->data, command, on_update_proposed, u);
		gantry__command__free_unpacked(command, NULL);
		return;
	}
	reply.body_case = GANTRY__CTL_MESSAGE__BODY_PLANNED;
	reply.planned = u->plan;
	if (r->client)
		api__send(r->client, r->id, &reply);
	api__request_free(r);
}

/* Returns false after sending the client an error. */
static bool build_update_command(struct api_request *r, const char *domain, bool in_place, Gantry__Command **ret)
{
	Gantry__Command *c = *ret = PB_NEW(Gantry__Command, gantry__command__init);

	c->body_case = GANTRY__COMMAND__BODY_LIVE_UPDATE_START;
	c->live_update_start = PB_NEW(Gantry__CmdLiveUpdateStart, gantry__cmd_live_update_start__init);
	c->live_update_start->in_place = in_place;
	pb_set_string(&c->live_update_start->domain, model_domain(api__model(r->api), domain)->spec->uuid);
	api__set_command_actor(r, c);
	c->by = pb_clone(c->by);
	return api__fill_random_secret(r->client, r->id, &c->live_update_start->token);
}

void api__on_host_live_update(struct api_client *client, uint64_t id, const Gantry__CtlHostLiveUpdate *request)
{
	Gantry__CtlPlanRequest query = GANTRY__CTL_PLAN_REQUEST__INIT;
	struct api_request *r = api__request_new(client, id);
	struct host_update *u;
	bool ok;

	if (!r)
		return;
	query.query = GANTRY__PLAN_QUERY__PLAN_QUERY_LIVE_UPDATE_HOST;
	query.name = request->host;
	query.in_place = request->in_place;
	query.force = request->force;
	r->context = u = mem_alloc(sizeof(*u));
	r->free_context = free_host_update;
	u->request = r;
	u->plan = api__query_planner(client, id, &query);
	ok = u->plan && !*u->plan->waits;
	if (u->plan && !ok)
		api__send_error(client, id, STATUS(RETRY), "host '%s': %s: try again", request->host, u->plan->waits);
	u->n_commands = ok && !r->dry_run ? u->plan->n_updates : 0;
	u->commands = mem_alloc((u->n_commands + 1) * sizeof(*u->commands));
	for (size_t i = 0; ok && i < u->n_commands; i++)
		if (u->plan->updates[i]->method != GANTRY__UPDATE_METHOD__UPDATE_METHOD_CURRENT)
			ok = build_update_command(r, u->plan->updates[i]->domain, request->in_place, &u->commands[i]);
	if (ok)
		propose_next_update(u);
	else
		api__request_free(r);
}
