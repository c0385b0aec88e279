/* `live-update --host`, `balance apply`: proposes the commands of a plan one after the other, so that the planner knows
 * the earlier ones. A refusal concerns only its domain. It goes on if the client leaves. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

struct plan_run {
	struct api_request *request;
	Gantry__CtlPlanned *plan;
	struct {
		Gantry__Command *command;
		Gantry__CommandResult **result; /* in the plan */
	} * items;
	size_t n_items, at;
};

static void free_plan_run(void *data)
{
	struct plan_run *run = data;

	for (size_t i = 0; i < run->n_items; i++)
		gantry__command__free_unpacked(run->items[i].command, NULL);
	free(run->items);
	gantry__ctl_planned__free_unpacked(run->plan, NULL);
	free(run);
}

/* Returns NULL after sending the client an error. */
static struct plan_run *new_plan_run(struct api_client *client, uint64_t id, const Gantry__CtlPlanRequest *query)
{
	Gantry__CtlPlanned *plan = api__query_planner(client, id, query);
	struct api_request *r = plan ? api__request_new(client, id) : NULL;
	struct plan_run *run;

	if (!r) {
		gantry__ctl_planned__free_unpacked(plan, NULL);
		return NULL;
	}
	r->context = run = mem_alloc(sizeof(*run));
	r->free_context = free_plan_run;
	run->request = r;
	run->plan = plan;
	run->items = mem_alloc((plan->n_updates + plan->n_steps + 1) * sizeof(*run->items));
	return run;
}

/* Returns a command without a body. */
static Gantry__Command *add_command(struct plan_run *run, Gantry__CommandResult **result)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);

	run->items[run->n_items].command = c;
	run->items[run->n_items++].result = result;
	return c;
}

static void propose_next_command(struct plan_run *run);

static void on_command_proposed(void *data, const Gantry__CommandResult *result)
{
	struct plan_run *run = data;

	/* Without a quorum the others would fail alike. */
	if (!run->request->api || result->status == STATUS(NO_QUORUM)) {
		api__on_proposal_result(run->request, result);
		return;
	}
	*run->items[run->at++].result = pb_clone(result);
	propose_next_command(run);
}

static void propose_next_command(struct plan_run *run)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;
	struct api_request *r = run->request;

	if (run->at < run->n_items && !r->dry_run && !r->api->closing) {
		Gantry__Command *command = TAKE_PTR(run->items[run->at].command);

		api__set_command_actor(r, command);
		command->by = pb_clone(command->by);
		r->api->ops.propose(r->api->data, command, on_command_proposed, run);
		gantry__command__free_unpacked(command, NULL);
		return;
	}
	reply.body_case = GANTRY__CTL_MESSAGE__BODY_PLANNED;
	reply.planned = run->plan;
	if (r->client)
		api__send(r->client, r->id, &reply);
	api__request_free(r);
}

/* ---- live updates */

/* Returns false after sending the client an error. */
static bool add_update_commands(struct plan_run *run, const Gantry__CtlHostLiveUpdate *request)
{
	struct api_request *r = run->request;

	if (*run->plan->waits) {
		api__send_error(r->client, r->id, STATUS(RETRY), "host '%s': %s: try again", request->host,
				run->plan->waits);
		return false;
	}
	for (size_t i = 0; i < run->plan->n_updates; i++) {
		Gantry__PlanUpdate *u = run->plan->updates[i];
		Gantry__Command *c;

		if (u->method == GANTRY__UPDATE_METHOD__UPDATE_METHOD_CURRENT)
			continue;
		c = add_command(run, &u->result);
		c->body_case = GANTRY__COMMAND__BODY_LIVE_UPDATE_START;
		c->live_update_start = PB_NEW(Gantry__CmdLiveUpdateStart, gantry__cmd_live_update_start__init);
		c->live_update_start->in_place = request->in_place;
		pb_set_string(&c->live_update_start->domain, model_domain(api__model(r->api), u->domain)->spec->uuid);
		if (!api__fill_random_secret(r->client, r->id, &c->live_update_start->token))
			return false;
	}
	return true;
}

void api__on_host_live_update(struct api_client *client, uint64_t id, const Gantry__CtlHostLiveUpdate *request)
{
	Gantry__CtlPlanRequest query = GANTRY__CTL_PLAN_REQUEST__INIT;
	struct plan_run *run;

	query.query = GANTRY__PLAN_QUERY__PLAN_QUERY_LIVE_UPDATE_HOST;
	query.name = request->host;
	query.in_place = request->in_place;
	query.force = request->force;
	run = new_plan_run(client, id, &query);
	if (run && add_update_commands(run, request))
		propose_next_command(run);
	else if (run)
		api__request_free(run->request);
}

/* ---- balancing */

/* The order does not count: small changes of the load change it. */
static bool has_seen_plan(const Gantry__CtlBalanceApply *request, const Gantry__CtlPlanned *plan)
{
	bool seen = request->n_steps == plan->n_steps;

	for (size_t i = 0; seen && i < plan->n_steps; i++) {
		seen = false;
		for (size_t k = 0; !seen && k < request->n_steps; k++)
			seen = strcmp(request->steps[k]->domain, plan->steps[i]->domain) == 0 &&
			       strcmp(request->steps[k]->to, plan->steps[i]->to) == 0;
	}
	return seen;
}

/* Returns false after sending the client an error. */
static bool add_balance_commands(struct plan_run *run, const Gantry__CtlBalanceApply *request)
{
	const char *refusal = run->plan->balance->blocker;
	struct api_request *r = run->request;

	if (!*refusal && request->n_steps && !has_seen_plan(request, run->plan))
		refusal = "the proposed moves have changed since you saw them";
	if (*refusal) {
		api__send_error(r->client, r->id, STATUS(CONSTRAINT),
				"no move was started: %s; look at the plan again, and then apply it", refusal);
		return false;
	}
	for (size_t i = 0; i < run->plan->n_steps; i++) {
		Gantry__PlanStep *s = run->plan->steps[i];
		Gantry__Command *c;

		if (s->after)
			continue;
		c = add_command(run, &s->result);
		c->body_case = GANTRY__COMMAND__BODY_MIGRATE_START;
		c->migrate_start = PB_NEW(Gantry__CmdMigrateStart, gantry__cmd_migrate_start__init);
		c->migrate_start->balance = true;
		pb_set_string(&c->migrate_start->domain, model_domain(api__model(r->api), s->domain)->spec->uuid);
		pb_set_string(&c->migrate_start->destination, s->to);
		pb_set_string(&c->migrate_start->why, s->reason);
		if (!api__fill_random_secret(r->client, r->id, &c->migrate_start->token))
			return false;
	}
	return true;
}

void api__on_balance_apply(struct api_client *client, uint64_t id, const Gantry__CtlBalanceApply *request)
{
	Gantry__CtlPlanRequest query = GANTRY__CTL_PLAN_REQUEST__INIT;
	struct plan_run *run;

	query.query = GANTRY__PLAN_QUERY__PLAN_QUERY_BALANCE;
	query.policy = request->policy;
	run = new_plan_run(client, id, &query);
	if (run && add_balance_commands(run, request))
		propose_next_command(run);
	else if (run)
		api__request_free(run->request);
}
