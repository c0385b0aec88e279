/* Sends goals to this host's agent and processes its reports. Goals are sent when they have changed, and only while
 * this node is current: older ones could name a former owner of a domain. Each command that a report requires is
 * proposed by one proposal at a time; after a refusal it waits. */
#include "clusterd/core/member/node_internal.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"
#include "lib/cluster/condition.h"
#include "lib/pb/secrets.h"

#define AGENT_REFUSED_MS 2000
#define AGENT_GONE_MS 3000 /* agents restart faster; shorter absences are not reported to the cluster */

/* ---- commands that a report requires ------------------------------------------- */

static void free_agent_proposal(struct node_agent_request *r)
{
	buf_free(&r->body);
	free(r);
}

static void remove_agent_proposal(struct node_agent *a, struct node_agent_request *r)
{
	struct node_agent_request **at = &a->requests;

	while (*at != r)
		at = &(*at)->next;
	*at = r->next;
	free_agent_proposal(r);
}

static void on_agent_proposal_result(void *data, const Gantry__CommandResult *result)
{
	struct node_agent_request *r = data;
	struct node *n = r->node;

	r->in_flight = false;
	if (result->status == GANTRY__STATUS__STATUS_OK) {
		remove_agent_proposal(&n->agent, r);
		return;
	}
	if (result->status != GANTRY__STATUS__STATUS_RETRY)
		node__log_message(n, NODE_INFO, "what the agent reported was refused: %s", result->text);
	r->not_before_ms = n->now_ms + AGENT_REFUSED_MS;
}

static bool is_agent_proposal_pending(const struct node_agent *a, const struct buf *body)
{
	for (const struct node_agent_request *r = a->requests; r; r = r->next)
		if (r->body.len == body->len && !memcmp(r->body.data, body->data, body->len))
			return true;
	return false;
}

static void expire_agent_proposals(struct node *n)
{
	for (struct node_agent_request *r = n->agent.requests, *next; r; r = next) {
		next = r->next;
		if (!r->in_flight && n->now_ms >= r->not_before_ms)
			remove_agent_proposal(&n->agent, r);
	}
}

static void propose_agent_command_once(struct node *n, Gantry__Command *command)
{
	struct buf body = {0};
	struct node_agent_request *r;

	pb_pack(command, &body);
	if (is_agent_proposal_pending(&n->agent, &body)) {
		buf_free(&body);
		return;
	}
	r = mem_alloc(sizeof(*r));
	*r = (struct node_agent_request){.node = n, .body = body, .in_flight = true, .next = n->agent.requests};
	n->agent.requests = r;
	node__propose(n, BY_HOST, command, false, on_agent_proposal_result, r, false);
}

static void propose_agent_report_commands(struct node *n)
{
	Gantry__Command **commands = NULL;
	size_t count = 0;

	model_commands_from_agent_report(&n->model, n->host, n->agent.report, &commands, &count);
	for (size_t i = 0; i < count; i++) {
		propose_agent_command_once(n, commands[i]);
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
}

/* Reports the missing agent to the cluster after AGENT_GONE_MS. */
static void propose_agent_disconnected(struct node *n)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostInfo info = GANTRY__CMD_HOST_INFO__INIT;
	Gantry__Host host = GANTRY__HOST__INIT;
	const Gantry__Host *known = model_host(&n->model, n->host);

	if (!known || !known->agent_connected || n->now_ms - n->agent.gone_since_ms < AGENT_GONE_MS)
		return;
	host.node_id = known->node_id;
	host.name = known->name;
	host.address = known->address;
	info.host = &host;
	command.body_case = GANTRY__COMMAND__BODY_HOST_INFO;
	command.host_info = &info;
	propose_agent_command_once(n, &command);
}

/* An action may step the node, and so call this function again: the inner call only requests another pass of the outer
 * one. */
static void evaluate_agent_report(struct node *n)
{
	struct node_agent *a = &n->agent;

	if (a->evaluating) {
		a->evaluate_again = true;
		return;
	}
	a->evaluating = true;
	do {
		a->evaluate_again = false;
		expire_agent_proposals(n);
		if (!node_is_caught_up(n) || !model_host(&n->model, n->host))
			break;
		if (a->report)
			propose_agent_report_commands(n);
		else
			propose_agent_disconnected(n);
	} while (a->evaluate_again);
	a->evaluating = false;
}

/* ---- goals and heartbeats ------------------------------------------------------ */

/* A worker may return just when its leader records a fence confirmation, and must not start anything then. */
static bool may_send_agent_goals(const struct node *n)
{
	const Gantry__Host *own = model_host(&n->model, n->host);

	if (!n->agent.connected || !own)
		return false;
	return !n->worker || MUTANT(lost_worker_obeys) ||
	       (own->state != GANTRY__HOST_STATE__HOST_STATE_LOST &&
		own->state != GANTRY__HOST_STATE__HOST_STATE_FENCING);
}

/* Returns false if this host is a worker that waits for a secret in them. */
static bool emit_agent_goals(struct node *n, Gantry__AgentGoals *goals)
{
	Gantry__AgentGoals *copy = n->worker && secrets_present_in_message(goals) ? pb_clone(goals) : NULL;
	bool complete = !n->worker || node__unmask_goals(n, copy ?: goals);

	if (complete)
		node__emit_action(n, &(struct node_action){.type = NODE_ACTION_GOALS, .u.goals = copy ?: goals});
	gantry__agent_goals__free_unpacked(copy, NULL);
	return complete;
}

static void send_goals_to_agent(struct node *n)
{
	struct node_agent *a = &n->agent;
	Gantry__AgentGoals *goals;

	if (!may_send_agent_goals(n) || (!node_is_caught_up(n) && !MUTANT(old_goals_obeyed)))
		return;
	goals = goals_sent_pack_if_changed(&a->goals_sent, &n->model, n->host);
	if (!goals)
		return;
	if (!emit_agent_goals(n, goals))
		goals_sent_clear(&a->goals_sent);
	else if (a->report) /* it refers to the previous goals */
		a->report->untaken_index = 0;
	model_borrowed_goals_free(goals);
}

bool node_agent_goals_are_current(const struct node *n)
{
	return !may_send_agent_goals(n) || !node_is_caught_up(n) || (n->worker && n->worker->lacks_secrets) ||
	       goals_sent_are_in_sync(&n->agent.goals_sent, &n->model, n->host);
}

/* An agent that regains the quorum acts on its goals. So the present ones must follow at once. */
static bool may_announce_quorum(struct node *n)
{
	Gantry__AgentGoals *goals;
	bool complete;

	if (!n->worker || n->agent.sent_quorate || !model_host(&n->model, n->host))
		return true;
	goals = model_build_agent_goals(&n->model, n->host, 0, 0);
	complete = node__unmask_goals(n, goals);
	gantry__agent_goals__free_unpacked(goals, NULL);
	return complete;
}

static void send_quorum_to_agent(struct node *n)
{
	struct node_action action = {.type = NODE_ACTION_QUORUM};
	struct clog_status st;

	if (!n->agent.connected || n->stopped)
		return;
	node_clog_status(n, &st);
	n->agent.sent_quorate = action.u.quorum.quorate = node_is_quorate(n) && may_announce_quorum(n);
	if (n->agent.sent_quorate)
		n->agent.quorate_ms = n->now_ms;
	action.u.quorum.epoch = st.epoch;
	node__emit_action(n, &action);
}

bool node_agent_will_self_fence(const struct node *n, uint64_t *ret_ms)
{
	uint64_t passed = n->now_ms - n->agent.quorate_ms;
	bool any = false;

	if (node_is_caught_up(n) || !n->agent.connected || !n->agent.quorate_ms)
		return false;
	for (size_t i = 0; i < n->model.state->n_domains && !any; i++)
		any = strcmp(n->model.state->domains[i]->host, n->host) == 0 &&
		      model_stops_on_quorum_loss(&n->model, n->model.state->domains[i],
						 n->agent.report && n->agent.report->heartbeats_accepted);
	if (any)
		*ret_ms = passed < DEADLINE_KILL_MS ? DEADLINE_KILL_MS - passed : 0;
	return any;
}

/* Most commands concern other hosts. */
void node__agent_on_model_change(struct node *n)
{
	if (!n->model.touched || !node_is_caught_up(n))
		return;
	n->model.touched = false;
	/* The agent must know of the quorum before it starts anything. */
	if (!n->agent.sent_quorate)
		send_quorum_to_agent(n);
	send_goals_to_agent(n);
	evaluate_agent_report(n);
}

void node__agent_on_membership(struct node *n)
{
	n->model.touched = true;
	send_quorum_to_agent(n);
	node__agent_on_model_change(n);
}

void node__agent_tick(struct node *n)
{
	if (n->now_ms < n->agent.due_ms)
		return;
	n->agent.due_ms = n->now_ms + DEADLINE_HEARTBEAT_MS;
	send_quorum_to_agent(n);
	/* A new report and each change of the model were evaluated before; only refused proposals remain. */
	if (!n->agent.report || n->agent.requests)
		evaluate_agent_report(n);
}

/* ---- the connection --------------------------------------------------------------- */

void node__on_agent_connection_change(struct node *n, bool connected)
{
	struct node_agent *a = &n->agent;

	if (a->report)
		gantry__agent_report__free_unpacked(a->report, NULL);
	a->report = NULL;
	if (a->connected)
		a->gone_since_ms = n->now_ms;
	a->connected = connected;
	a->sent_quorate = false;
	/* A new connection needs all goals. */
	goals_sent_clear(&a->goals_sent);
	if (!connected)
		return;
	send_quorum_to_agent(n);
	send_goals_to_agent(n);
}

/* Nothing is stored: the observer repeats the event, so a refused or lost command is proposed again. */
void node__on_host_condition(struct node *n, Gantry__ConditionType type, const char *message)
{
	const Gantry__Host *own = node_is_caught_up(n) ? model_host(&n->model, n->host) : NULL;
	Gantry__CmdHostCondition body = GANTRY__CMD_HOST_CONDITION__INIT;
	Gantry__Condition observed = GANTRY__CONDITION__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	char text[CONDITION_MESSAGE_CHARS + 1];

	observed.type = type;
	observed.message = condition_clean_message(message, text);
	if (!own || condition_is_recorded(own->conditions, own->n_conditions, &observed))
		return;
	body.host = own->name;
	body.condition = &observed;
	command.body_case = GANTRY__COMMAND__BODY_HOST_CONDITION;
	command.host_condition = &body;
	propose_agent_command_once(n, &command);
}

void node__on_agent_report(struct node *n, Gantry__AgentReport *report)
{
	struct node_agent *a = &n->agent;

	/* The agent sends the facts only once per connection: keep them. */
	if (report->host && !report->host->facts && a->report && a->report->host)
		report->host->facts = TAKE_PTR(a->report->host->facts);
	if (a->report)
		gantry__agent_report__free_unpacked(a->report, NULL);
	a->report = report;
	if (report->host)
		report->host->agent_connected = true;
	a->runs_guests = false;
	for (size_t i = 0; i < report->n_domains && !a->runs_guests; i++)
		a->runs_guests = report->domains[i]->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING ||
				 report->domains[i]->state == GANTRY__DOMAIN_STATE__DOMAIN_STATE_PAUSED;
	evaluate_agent_report(n);
}

void node__agent_free(struct node *n)
{
	struct node_agent *a = &n->agent;

	while (a->requests) {
		struct node_agent_request *next = a->requests->next;

		free_agent_proposal(a->requests);
		a->requests = next;
	}
	if (a->report)
		gantry__agent_report__free_unpacked(a->report, NULL);
	a->report = NULL;
	goals_sent_clear(&a->goals_sent);
}
