/* Most hosts are permanently lost, and an administrator lets the others continue without a quorum. Commands that the
 * lost hosts acknowledged since the last contact are lost, so the administrator must name each host to give up. None of
 * them may be alive: their corosyncs are not in the ring, and no clusterd answers at their addresses. The rest works as
 * with half of the voters (node_tiebreak.c): the present hosts decide the log and become its voters. Hosts that were
 * given up cannot return with their old log (node_membership.c) and have to join again. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "clusterd/core/member/node_internal.h"
#include "lib/cluster/host/node_ids.h"

#define RECOVER_TRY_MS 2000
#define RECOVER_MAX_MS 30000

static void finish_quorum_recovery(struct node *n, Gantry__Status status, const char *text)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;
	proposal_cb cb = n->recover.cb;

	result.status = status;
	result.text = (char *)text;
	n->recover.cb = NULL;
	cb(n->recover.data, &result);
}

static void refuse_quorum_recovery(struct node *n, Gantry__Status status, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

static void refuse_quorum_recovery(struct node *n, Gantry__Status status, const char *fmt, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	finish_quorum_recovery(n, status, text);
}

static bool is_corosync_member_absent(const struct clog_status *st, const Gantry__Host *h)
{
	return derived_is_corosync_member(h) && !node_ids_contain(st->members, st->n_members, h->node_id);
}

/* Refuses if this host cannot continue without the others; returns true if it has answered. */
static bool refuse_if_quorum_unrecoverable(struct node *n, const struct clog_status *st)
{
	struct buf text = {0};
	bool refused = true;

	node_state_text(n, &text);
	if (node_is_caught_up(n))
		refuse_quorum_recovery(n, STATUS(CONSTRAINT),
				       "the cluster has its quorum and needs no recovery; a host that is gone for good "
				       "is removed with 'clusterctl host delete'");
	else if (n->worker)
		refuse_quorum_recovery(n, STATUS(CONSTRAINT),
				       "host %s is a worker and has no log: ask a remaining member", n->host);
	else if (n->stopped || !st->n_voters || !st->n_members)
		refuse_quorum_recovery(n, STATUS(UNAVAILABLE), "host %s cannot continue: %.400s", n->host,
				       buf_str(&text));
	else if (n->forgetful)
		refuse_quorum_recovery(n, STATUS(CONSTRAINT),
				       "host %s has lost its log and cannot continue alone: ask another remaining host",
				       n->host);
	else if (st->phase != CLOG_IDLE)
		refuse_quorum_recovery(n, STATUS(RETRY),
				       "enough hosts are online, and are synchronizing: wait for them (%.400s)",
				       buf_str(&text));
	else
		refused = false;
	buf_free(&text);
	return refused;
}

/* Refuses unless the named hosts are exactly those that are missing. */
static bool refuse_wrong_recovery_hosts(struct node *n, const struct clog_status *st, char *const *names,
					size_t n_names)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct node_recover *r = &n->recover;

	r->n_hosts = 0;
	for (size_t i = 0; i < n_names; i++) {
		const Gantry__Host *h = model_host(&n->model, names[i]);

		if (!h) {
			refuse_quorum_recovery(n, STATUS(NO_SUCH), "no host '%.60s'; see 'clusterctl host list'",
					       names[i]);
			return true;
		}
		if (h->worker)
			continue;
		if (!is_corosync_member_absent(st, h) || node_ids_contain(n->ring, n->n_ring, h->node_id)) {
			refuse_quorum_recovery(n, STATUS(CONSTRAINT), "host '%s' is not gone: its %s responds", h->name,
					       is_corosync_member_absent(st, h) ? "corosync" : "clusterd");
			return true;
		}
		if (!node_ids_contain(r->hosts, r->n_hosts, h->node_id) && r->n_hosts < LIMIT_MEMBERS)
			r->hosts[r->n_hosts++] = h->node_id;
	}
	for (size_t i = 0; i < s->n_hosts; i++) {
		if (!is_corosync_member_absent(st, s->hosts[i]) ||
		    node_ids_contain(r->hosts, r->n_hosts, s->hosts[i]->node_id))
			continue;
		refuse_quorum_recovery(
			n, STATUS(CONSTRAINT),
			"host '%s' is missing too: bring it back, or name it as well if it is gone for good",
			s->hosts[i]->name);
		return true;
	}
	return false;
}

/* A worker may have obeyed commands that only the lost members had, and may run domains of which this log knows
 * nothing. So each one must be heard, or be named as off. Those that are named stay in the cluster, and are lost
 * afterwards. */
static bool refuse_recovery_if_workers_unsafe(struct node *n, char *const *names, size_t n_names)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct buf unheard = {0}, ahead = {0};

	for (size_t i = 0; i < s->n_hosts && n->recover.cb; i++) {
		const char *name = s->hosts[i]->name;
		enum node_worker_log knows = node__check_worker_log_ahead(n, s->hosts[i]->node_id);
		bool named = pb_strings_contain(names, n_names, name);

		if (!s->hosts[i]->worker)
			continue;
		if (knows == NODE_WORKER_LOG_UNKNOWN && !named)
			buf_printf(&unheard, " %s", name);
		else if (knows != NODE_WORKER_LOG_UNKNOWN && named)
			refuse_quorum_recovery(n, STATUS(CONSTRAINT), "host '%s' is not gone: its clusterd responds",
					       name);
		else if (knows == NODE_WORKER_LOG_AHEAD)
			buf_printf(&ahead, " %s", name);
	}
	if (unheard.len && n->recover.cb)
		refuse_quorum_recovery(n, STATUS(CONSTRAINT),
				       "workers are missing too: bring them back, or name those that are off:%s",
				       buf_str(&unheard));
	if (ahead.len && n->recover.cb)
		refuse_quorum_recovery(
			n, STATUS(CONSTRAINT),
			"workers may run domains by commands that the log of %s lacks: ask another remaining "
			"member, or "
			"reboot them:%s",
			n->host, buf_str(&ahead));
	buf_free(&ahead);
	buf_free(&unheard);
	return !n->recover.cb;
}

static void enqueue_quorum_recovery(struct node *n)
{
	struct clog_event event = {.type = CLOG_EVENT_FENCED};
	struct node_recover *r = &n->recover;

	r->try_ms = n->now_ms + RECOVER_TRY_MS;
	event.u.fenced.nodes = r->hosts;
	event.u.fenced.n = r->n_hosts;
	event.u.fenced.recovery_ms = r->time_ms;
	node__enqueue_clog_event(n, &event);
}

void node__recover_quorum(struct node *n, char *const *hosts, size_t n_hosts, proposal_cb cb, void *data)
{
	struct node_recover *r = &n->recover;
	struct clog_status st;

	if (r->cb) {
		Gantry__CommandResult busy = GANTRY__COMMAND_RESULT__INIT;

		busy.status = STATUS(RETRY);
		busy.text = (char *)"a recovery is in progress already: see 'clusterctl cluster status'";
		cb(data, &busy);
		return;
	}
	r->cb = cb;
	r->data = data;
	node_clog_status(n, &st);
	if (refuse_if_quorum_unrecoverable(n, &st) || refuse_wrong_recovery_hosts(n, &st, hosts, n_hosts) ||
	    refuse_recovery_if_workers_unsafe(n, hosts, n_hosts))
		return;
	r->time_ms = n->wall_ms;
	r->until_ms = n->now_ms + RECOVER_MAX_MS;
	r->try_ms = 0;
	r->n_requested = r->n_hosts;
	memcpy(r->requested, r->hosts, r->n_hosts * sizeof(*r->requested));
	for (size_t i = 0; i < r->n_hosts && r->cb; i++)
		node__query_own_membership(n, model_host_by_node_id(&n->model, r->hosts[i]));
}

void node__on_quorum_recovery_reply(struct node *n, uint32_t node_id, int rc)
{
	const Gantry__Host *h = model_host_by_node_id(&n->model, node_id);
	struct node_recover *r = &n->recover;

	if (!r->cb || !h || !node_ids_contain(r->requested, r->n_requested, node_id))
		return;
	if (rc == 0) {
		refuse_quorum_recovery(n, STATUS(CONSTRAINT),
				       "host '%s' is not gone: its clusterd answers at %s; repair the network between "
				       "the hosts, or switch it off first",
				       h->name, h->address);
		return;
	}
	for (size_t i = 0; i < r->n_requested; i++)
		if (r->requested[i] == node_id)
			r->requested[i--] = r->requested[--r->n_requested];
	if (r->n_requested)
		return;
	node__log_message(n, NODE_WARNING,
			  "an administrator gives up all missing hosts: the others continue without them");
	enqueue_quorum_recovery(n);
}

void node__quorum_recovery_tick(struct node *n)
{
	struct node_recover *r = &n->recover;
	struct clog_status st;

	if (!r->cb)
		return;
	node_clog_status(n, &st);
	if (node_is_caught_up(n) && model_last_quorum_recovery(&n->model) == r->time_ms)
		finish_quorum_recovery(n, STATUS(OK), "");
	else if (node_is_caught_up(n))
		refuse_quorum_recovery(n, STATUS(CONSTRAINT), "not done: the cluster has its quorum again");
	else if (n->now_ms >= r->until_ms)
		refuse_quorum_recovery(
			n, STATUS(RETRY),
			"the remaining hosts have not agreed to continue within %d s: if the disk or the log of one of "
			"them was lost, switch it off and name it too",
			RECOVER_MAX_MS / 1000);
	else if (!r->n_requested && st.phase == CLOG_IDLE && n->now_ms >= r->try_ms)
		enqueue_quorum_recovery(n); /* the view has changed, or this host's statement has not arrived yet */
}

uint64_t node_last_in_sync_ms(const struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;

	/* A newly started process uses the newest event of its log. */
	return n->current_wall_ms || !s->n_events ? n->current_wall_ms : s->events[s->n_events - 1]->time_ms;
}
