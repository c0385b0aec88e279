/* What all parts of a node need: actions, the queue of the log's events, and queries of its state. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "clusterd/core/member/node_internal.h"
#include "lib/base/deadlines.h"

void node__emit_action(struct node *n, const struct node_action *action)
{
	n->act(n->act_data, action);
}

void node__log_message(struct node *n, enum node_level level, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX + 200];
	struct node_action a = {.type = NODE_ACTION_LOG_MESSAGE};
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	a.u.note.level = level;
	a.u.note.text = text;
	node__emit_action(n, &a);
}

void node_stop(struct node *n, const char *why)
{
	struct node_action a = {.type = NODE_ACTION_STOPPED};

	if (n->stopped)
		return;
	n->stopped = str_dup(why);
	n->membership_changed = true;
	node__log_message(n, NODE_ERROR, "this host steps out of the cluster: %s", why);
	a.u.stopped.why = n->stopped;
	node__emit_action(n, &a);
}

void node_stop_as_expelled(struct node *n, const char *why)
{
	n->out = n->out || !n->stopped;
	node_stop(n, why);
}

static void copy_bytes(struct node_queued *q, const uint8_t **data, size_t len)
{
	buf_append(&q->bytes, *data, len);
	*data = q->bytes.data;
}

void node__enqueue_clog_event(struct node *n, const struct clog_event *event)
{
	struct node_queued *q;

	if (!n->clog)
		return;
	q = mem_alloc(sizeof(*q));
	q->event = *event;
	switch (event->type) {
	case CLOG_EVENT_VIEW:
		if (event->u.view.n_members)
			q->ids = mem_dup(event->u.view.members, event->u.view.n_members * sizeof(uint32_t));
		q->event.u.view.members = q->ids;
		break;
	case CLOG_EVENT_FENCED:
		if (event->u.fenced.n)
			q->ids = mem_dup(event->u.fenced.nodes, event->u.fenced.n * sizeof(uint32_t));
		q->event.u.fenced.nodes = q->ids;
		break;
	case CLOG_EVENT_MESSAGE:
		copy_bytes(q, &q->event.u.message.data, event->u.message.len);
		q->event.u.message.read = NULL;
		break;
	case CLOG_EVENT_PROPOSE:
		copy_bytes(q, &q->event.u.propose.command, event->u.propose.len);
		break;
	case CLOG_EVENT_SNAPSHOT:
		copy_bytes(q, &q->event.u.snapshot.data, event->u.snapshot.len);
		break;
	case CLOG_EVENT_GOSSIP:
		copy_bytes(q, &q->event.u.soft.data, event->u.soft.len);
		break;
	default:
		break;
	}
	*n->tail = q;
	n->tail = &q->next;
}

const struct model *node_model(const struct node *n)
{
	return &n->model;
}

const char *node_own_host_name(const struct node *n)
{
	return n->host;
}

uint32_t node_id(const struct node *n)
{
	return n->node_id;
}

const char *node_invariant_violations(const struct node *n)
{
	return n->faults ? n->faults : "";
}

bool node_is_stopped(const struct node *n)
{
	return n->stopped != NULL;
}

bool node_is_expelled(const struct node *n)
{
	return n->out;
}

bool node_has_replicated_log(const struct node *n)
{
	return n->clog != NULL;
}

static void worker_clog_status(const struct node *n, struct clog_status *ret);

void node_clog_status(const struct node *n, struct clog_status *ret)
{
	*ret = (struct clog_status){.text = "waits for corosync"};
	if (n->clog)
		clog_get_status(n->clog, ret);
	else if (n->worker)
		worker_clog_status(n, ret);
}

bool node_is_caught_up(const struct node *n)
{
	uint64_t epoch = n->stopped || !n->clog ? 0 : clog_quorate_epoch(n->clog);

	if (n->worker)
		return node__worker_has_lease(n);
	return epoch && n->model.state->applied_epoch == epoch;
}

bool node_is_quorate(const struct node *n)
{
	struct clog_status st;
	size_t votes = 0;

	if (!node_is_caught_up(n) || n->worker)
		return node_is_caught_up(n);
	clog_get_status(n->clog, &st);
	for (size_t i = 0; i < st.n_voters; i++) {
		bool fresh = st.voters[i] == n->node_id;

		for (size_t k = 0; k < n->n_heard && !fresh; k++)
			fresh = n->heard[k].node_id == st.voters[i] && n->now_ms - n->heard[k].ms < DEADLINE_HEARD_MS;
		votes += fresh;
	}
	return votes >= st.quorum;
}

struct node_member_link *node__find_upstream_conn(const struct node_worker *w, uint32_t node_id)
{
	for (size_t i = 0; i < w->n_members; i++)
		if (w->members[i].host->node_id == node_id)
			return (struct node_member_link *)&w->members[i];
	return NULL;
}

bool node__worker_has_lease(const struct node *n)
{
	if (MUTANT(lease_endless))
		return !n->stopped && n->worker->lease_until_ms;
	return !n->stopped && n->now_ms < n->worker->lease_until_ms;
}

bool node__is_upstream_responsive(const struct node *n, const struct node_member_link *m)
{
	return m && n->now_ms - m->replied_ms < DEADLINE_MEMBER_SILENT_MS;
}

static void worker_clog_status(const struct node *n, struct clog_status *ret)
{
	const Gantry__ClusterModel *s = n->model.state;
	const Gantry__WorkerPong *pong = n->worker->pong;

	*ret = (struct clog_status){.phase = node_is_caught_up(n) ? CLOG_NORMAL : CLOG_IDLE,
				    .quorate = node_is_caught_up(n),
				    .epoch = s->applied_epoch,
				    .last_index = s->applied_index,
				    .last_epoch = s->applied_epoch,
				    .commit_index = s->applied_index,
				    .voters = s->voters,
				    .n_voters = s->n_voters,
				    .quorum = s->n_voters / 2 + 1,
				    .text = "worker"};
	if (!pong || (!ret->quorate &&
		      !node__is_upstream_responsive(n, node__find_upstream_conn(n->worker, n->worker->followed))))
		return;
	/* It may have been the leader until its demotion. */
	ret->leader = pong->leader == n->node_id ? 0 : pong->leader;
	ret->members = pong->members;
	ret->n_members = pong->n_members;
	ret->synced = pong->synced;
	ret->n_synced = pong->n_synced;
}

bool node_is_agent_reporting(const struct node *n)
{
	return n->agent.connected && n->agent.report;
}

const Gantry__AgentReport *node_last_agent_report(const struct node *n)
{
	return n->agent.report;
}

void node__on_proposal_committed(struct node *n, uint64_t cookie, const Gantry__CommandResult *result)
{
	struct proposal *p = proposals_find(&n->proposals, cookie);

	if (p)
		proposals_complete(&n->proposals, p, result);
}

void node__on_proposal_dropped(struct node *n, uint64_t cookie, int rc)
{
	struct proposal *p = proposals_find(&n->proposals, cookie);
	bool unsent = rc == -ENOTCONN;

	if (!p)
		return;
	if (rc == -E2BIG) {
		proposals_refuse(&n->proposals, p, STATUS(BAD_DATA), "the command is too large for the log");
	} else if (rc == -EBUSY) {
		proposals_refuse(&n->proposals, p, STATUS(RETRY),
				 "too many commands are in progress on this host; try again");
	} else if (p->patient && (unsent || p->repeatable)) {
		/* The model applies a request id only once, however often it is sent. */
		p->sent = false;
		p->deadline_ms = n->now_ms + NODE_HOLD_MS;
		n->review_wanted = true;
	} else {
		proposals_refuse(&n->proposals, p, STATUS(RETRY),
				 unsent ? "the cluster's membership changed; try again"
					: "the cluster's membership changed while the command was in progress: it may "
					  "have been done; check that before you try again");
	}
}
