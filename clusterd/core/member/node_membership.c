/* Determines whether this host is still in the cluster. A host that was off when it was removed or given up is not
 * notified, because the others no longer have it in their corosync.conf; and two such hosts may form a quorum of the
 * voters that they remember. So a newly started process asks, over TLS, each known host that is not in its ring before
 * it sends anything to the group, and repeats this from time to time in case the network was interrupted. A host that
 * is out steps out and records it on its disk. A member that has missed its demotion learns it in the same way, and a
 * worker asks while no member serves it: they may all have been demoted. */
#include "clusterd/core/member/node_internal.h"

#include <stdio.h>

#include "lib/cluster/derived.h"
#include "lib/cluster/host/node_ids.h"

#define QUERY_RETRY_MS 10000
#define QUERY_DEMOTED_MS 1000
#define QUERY_WORKER_MS 4000
#define QUERY_TIMEOUT_MS 5000 /* each question is answered or fails earlier */

static void enable_election_voting(struct node *n)
{
	n->membership.silent = false;
	clog_suspend_voting(n->clog, n->forgetful);
}

static void maybe_enable_election_voting(struct node *n)
{
	if (n->membership.silent && n->n_ring && !n->membership.n_requested)
		enable_election_voting(n);
}

/* The log was copied from the others, or created. */
void node__mark_log_complete(struct node *n)
{
	n->forgetful = false;
	clog_suspend_voting(n->clog, n->membership.silent);
}

void node__query_own_membership(struct node *n, const Gantry__Host *host)
{
	struct node_action a = {.type = NODE_ACTION_REQUEST};
	Gantry__CtlMembershipCheck request = GANTRY__CTL_MEMBERSHIP_CHECK__INIT;

	request.node_id = n->node_id;
	request.name = n->host;
	request.commit_index = n->model.state->applied_index;
	request.recovery_ms = model_last_quorum_recovery(&n->model);
	a.u.request.host = host;
	a.u.request.query = &request;
	node__emit_action(n, &a);
}

static void query_own_membership_once(struct node *n, const Gantry__Host *h)
{
	struct node_membership *p = &n->membership;

	if (h->node_id == n->node_id || !derived_is_corosync_member(h) ||
	    node_ids_contain(n->ring, n->n_ring, h->node_id) ||
	    node_ids_contain(p->requested, p->n_requested, h->node_id) || p->n_requested == LIMIT_MEMBERS)
		return;
	p->requested[p->n_requested++] = h->node_id;
	node__query_own_membership(n, h);
}

static void query_membership_at_absent_hosts(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;

	n->membership.requested_ms = n->now_ms;
	for (size_t i = 0; node_upstream_candidate_at(n, i); i++)
		query_own_membership_once(n, node_upstream_candidate_at(n, i));
	for (size_t i = 0; !n->worker && i < s->n_hosts; i++)
		query_own_membership_once(n, s->hosts[i]);
}

static bool is_membership_query_due(const struct node *n)
{
	const Gantry__Host *own = model_host(&n->model, n->host);
	uint64_t passed = n->now_ms - n->membership.requested_ms;

	if (n->worker)
		return !node_upstream_member(n) && passed >= QUERY_WORKER_MS;
	/* The others await a demoted host only for some seconds, and then drop it from corosync. */
	if (own && (own->demoting || own->worker))
		return passed >= QUERY_DEMOTED_MS;
	return n->n_ring && (!n->membership.requested_ms || passed >= QUERY_RETRY_MS);
}

void node__switch_member_worker_role(struct node *n)
{
	if (n->role_changed)
		return;
	n->role_changed = true;
	node__log_message(n, NODE_NOTICE, "this host becomes a %s", n->worker ? "member" : "worker");
	node__emit_action(n, &(struct node_action){.type = NODE_ACTION_ROLE, .u.role.worker = !n->worker});
}

void node__begin_membership_check(struct node *n)
{
	struct clog_status st;

	/* The model cannot tell: without a snapshot it is built from the log's entries and still empty. */
	clog_get_status(n->clog, &st);
	n->membership.silent = st.last_index && !MUTANT(expelled_host_votes);
	n->membership.began_ms = n->now_ms;
	clog_suspend_voting(n->clog, n->forgetful || n->membership.silent);
}

void node__membership_on_ring_change(struct node *n)
{
	if (!n->membership.silent || n->stopped)
		return;
	query_membership_at_absent_hosts(n);
	maybe_enable_election_voting(n);
}

void node__membership_tick(struct node *n)
{
	struct node_membership *p = &n->membership;

	if (n->stopped || (!n->clog && !n->worker))
		return;
	if (p->silent && n->now_ms - p->began_ms >= QUERY_TIMEOUT_MS)
		enable_election_voting(n);
	if (is_membership_query_due(n))
		query_membership_at_absent_hosts(n);
}

void node__on_membership_reply(struct node *n, const struct node_event *e)
{
	struct node_membership *p = &n->membership;

	for (size_t i = 0; i < p->n_requested; i++)
		if (p->requested[i] == e->u.reply.node_id)
			p->requested[i--] = p->requested[--p->n_requested];
	if (n->stopped)
		return;
	if (n->worker)
		node__add_upstream_candidates(n, e->u.reply.members, e->u.reply.n_members);
	if (e->u.reply.rc == 0 && e->u.reply.worker && !n->worker) {
		node__switch_member_worker_role(n);
		return;
	}
	if (e->u.reply.rc == 0 && e->u.reply.out && !MUTANT(expelled_host_votes)) {
		char why[2 * ERR_TEXT_MAX];

		snprintf(why, sizeof(why), "%s; " NODE_REJOIN_HINT, e->u.reply.text);
		if (!n->worker)
			node__emit_action(n, &(struct node_action){.type = NODE_ACTION_EXPELLED});
		node_stop_as_expelled(n, why);
		return;
	}
	maybe_enable_election_voting(n);
}

/* The hosts that a recovery gave up may be a majority of the voters that they remember, so a survivor tells them
 * even while it has no quorum. Any other answer needs one: a recovery may have undone a deletion that it knows. */
static bool is_lost_in_known_recovery(const struct node *n, const Gantry__CtlMembershipCheck *request)
{
	/* A worker that has just started has no model, and cannot say which recoveries it has seen. */
	if (!request->commit_index || node_is_expelled(n))
		return false;
	return request->recovery_ms != model_last_quorum_recovery(&n->model) &&
	       model_has_host_left(&n->model, request->node_id);
}

bool node_is_host_expelled(const struct node *n, const Gantry__CtlMembershipCheck *request, struct buf *why)
{
	return (node_is_quorate(n) || is_lost_in_known_recovery(n, request)) &&
	       model_is_host_expelled(&n->model, request, why);
}

bool node_is_host_demoted(const struct node *n, const Gantry__CtlMembershipCheck *request)
{
	return node_is_quorate(n) && model_is_host_demoted(&n->model, request);
}
