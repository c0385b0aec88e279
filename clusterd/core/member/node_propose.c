#include "clusterd/core/member/node_internal.h"
#include "clusterd/core/model/model_trial.h"

/* Each one copies the model, and all that have waited for a sync run in one turn of the loop. */
#define WAITING_DRY_RUNS_MAX 8

static void complete_dry_run(struct node *n, struct proposal *p)
{
	Gantry__Command *command = gantry__command__unpack(NULL, p->packed.len, p->packed.data);
	Gantry__CommandResult *result = model_try_command(&n->model, command);

	proposals_complete(&n->proposals, p, result);
	gantry__command_result__free_unpacked(result, NULL);
	gantry__command__free_unpacked(command, NULL);
}

static void send_proposal(struct node *n, struct proposal *p)
{
	struct clog_event event = {.type = CLOG_EVENT_PROPOSE};

	if (!p->sent && !node__check_command_placement(n, p))
		return;
	if (p->dry_run) {
		complete_dry_run(n, p);
		return;
	}
	/* A user creates the cluster on this host, so there is no lost log. */
	if (p->first && n->forgetful)
		node__mark_log_complete(n);
	p->sent = true;
	if (n->worker) {
		node__worker_propose(n, p);
		return;
	}
	event.u.propose.command = p->packed.data;
	event.u.propose.len = p->packed.len;
	event.u.propose.cookie = p->cookie;
	node__enqueue_clog_event(n, &event);
}

static void refuse_proposal_node_not_ready(struct node *n, struct proposal *p, Gantry__Status status,
					   const char *remedy)
{
	struct buf text = {0};

	node_state_text(n, &text);
	buf_printf(&text, "%s", remedy);
	proposals_refuse(&n->proposals, p, status, buf_str(&text));
	buf_free(&text);
}

/* Decides whether a proposal is sent, waits or is refused. */
static void dispatch_proposal(struct node *n, struct proposal *p)
{
	struct clog_status st;

	node_clog_status(n, &st);
	if (n->stopped || st.phase == CLOG_FAULTY) {
		refuse_proposal_node_not_ready(n, p, STATUS(UNAVAILABLE),
					       "; ask another host of the cluster (clusterctl --host)");
	} else if (n->worker ? node__worker_can_propose(n)
			     : st.phase == CLOG_NORMAL || (p->first && !st.n_voters && st.phase == CLOG_SYNC)) {
		send_proposal(n, p);
	} else if (!p->patient) {
		refuse_proposal_node_not_ready(n, p, STATUS(RETRY), "");
	} else if (n->clog && !st.n_voters && !p->first) {
		refuse_proposal_node_not_ready(n, p, STATUS(UNAVAILABLE), "");
	} else if (n->clog && st.n_voters && !node__membership_has_quorum(n, &st) && !n->tie.given) {
		refuse_proposal_node_not_ready(n, p, STATUS(NO_QUORUM), "");
	} else if (n->now_ms >= p->deadline_ms) {
		bool alone = n->worker && !node_is_caught_up(n);

		refuse_proposal_node_not_ready(n, p, alone ? STATUS(NO_QUORUM) : STATUS(RETRY),
					       alone ? "" : "; try again");
	}
}

void node__dispatch_proposals(struct node *n)
{
	/* Callbacks may add proposals: find the next one by its cookie. */
	for (struct proposal *p = proposals_next_after_cookie(&n->proposals, 0); p;) {
		uint64_t cookie = p->cookie;

		if (!p->sent)
			dispatch_proposal(n, p);
		p = proposals_next_after_cookie(&n->proposals, cookie);
	}
}

bool node__has_unsent_proposals(const struct node *n)
{
	for (size_t i = 0; i < n->proposals.n; i++)
		if (!n->proposals.list[i]->sent)
			return true;
	return false;
}

static size_t count_waiting_proposals(const struct node *n)
{
	size_t count = 0;

	for (size_t i = 0; i < n->proposals.n; i++)
		count += !n->proposals.list[i]->sent;
	return count;
}

/* These commands set the cluster's level and contain it. */
static bool command_sets_feature_level(const Gantry__Command *command)
{
	return command->body_case == GANTRY__COMMAND__BODY_CLUSTER_INIT ||
	       command->body_case == GANTRY__COMMAND__BODY_FEATURE_LEVEL_RAISE;
}

static uint32_t proposal_feature_level(const struct node *n, const Gantry__Command *command)
{
	if (command->body_case == GANTRY__COMMAND__BODY_CLUSTER_INIT)
		return model_max_feature_level(&n->model);
	return command->body_case == GANTRY__COMMAND__BODY_FEATURE_LEVEL_RAISE ? command->feature_level_raise->level
									       : command_feature_level(command);
}

/* A host that does not know the command would have to leave the cluster, so the command must not get into the log. */
static void refuse_unsupported_command(struct node *n, struct proposal *p, uint32_t needed)
{
	struct buf who = {0}, text = {0};

	node_list_hosts_below_level(n, needed, &who);
	if (who.len)
		buf_printf(&text, "not yet: %s, and this needs %s on every host", buf_str(&who),
			   feature_level_first_release(needed));
	else
		buf_printf(&text,
			   "not yet: every host has %s now, and the cluster is about to enable its features; try again "
			   "in a moment",
			   feature_level_first_release(needed));
	proposals_refuse(&n->proposals, p, who.len ? STATUS(CONSTRAINT) : STATUS(RETRY), buf_str(&text));
	buf_free(&who);
	buf_free(&text);
}

static void refuse_unauthorized_proposer(struct node *n, struct proposal *p, const Gantry__Command *command,
					 const char *only)
{
	struct buf text = {0};

	buf_printf(&text, "%s: only %s may propose this", command_description(command), only);
	proposals_refuse(&n->proposals, p, STATUS(PERMISSION), buf_str(&text));
	buf_free(&text);
}

void node__propose(struct node *n, unsigned by, Gantry__Command *command, bool patient, proposal_cb cb, void *data,
		   bool free_data)
{
	struct proposal *p = proposals_add(&n->proposals);
	const char *only = command_required_proposer(command, by);

	command->version = proposal_feature_level(n, command);
	command->proposer = n->node_id;
	command->time_ms = n->wall_ms;
	pb_pack(command, &p->packed);
	p->cb = cb;
	p->data = data;
	p->free_data = free_data;
	p->patient = patient;
	p->repeatable = (command->client[0] && command->seq) || command->idempotency;
	p->dry_run = command->dry_run;
	p->needs_planner = node__command_needs_planner(command, by);
	p->first = command->body_case == GANTRY__COMMAND__BODY_CLUSTER_INIT;
	p->deadline_ms = n->now_ms + NODE_HOLD_MS;
	if (count_waiting_proposals(n) > (p->dry_run ? WAITING_DRY_RUNS_MAX : LIMIT_NODE_WAITING))
		p->patient = false;
	if (patient && !p->dry_run && !n->worker && command->body_case == GANTRY__COMMAND__BODY_FENCE_CONFIRM)
		node__tiebreak_confirm_host_off(n, command->fence_confirm->host);
	if (only)
		refuse_unauthorized_proposer(n, p, command, only);
	else if (command->version > model_feature_level(&n->model) && !command_sets_feature_level(command) &&
		 !n->worker)
		refuse_unsupported_command(n, p, command->version);
	else
		dispatch_proposal(n, p);
}
