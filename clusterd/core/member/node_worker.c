/* This node as a worker. It follows one member, which sends it the committed entries, and looks for another one when
 * that member is silent or has no quorum. It is current while it has a lease (docs/internals/workers.md). */
#include "clusterd/core/member/node_internal.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "lib/base/cleanup.h"
#include "lib/base/deadlines.h"

/* From one new connection to the next, while it looks for a member. If its own member answers, the members are probably
 * agreeing on a new epoch, and all workers look at once. */
#define CONNECT_NEXT_MS 100
#define CONNECT_NEXT_SLOW_MS 1000
#define CONNECT_AGAIN_MS 1000	   /* to the same member */
#define CONNECTION_USELESS_MS 2000 /* without an answer; a new one may get through */
/* To connect, with handshake and greeting. Starting anew sooner would only add to the load of a slow member. The
 * transport reports much earlier if the member's host is unreachable. */
#define CONNECT_TIMEOUT_MS LIMIT_RPC_HANDSHAKE_MS
static_assert(CONNECTION_USELESS_MS + CONNECT_TIMEOUT_MS < DEADLINE_WORKER_FINDS_MS,
	      "a worker needs time for a second attempt");

/* ---- the lease -------------------------------------------------------------------------- */

static void update_worker_lease(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct node_worker *w = n->worker;
	bool applied = s->applied_epoch >= w->offer.epoch && s->applied_index >= w->offer.lease_index;

	if (w->offer.lease_ms && applied && !w->state_is_wrong) {
		if (w->lease_until_ms < w->offer.lease_ms + DEADLINE_LEASE_MS)
			w->lease_until_ms = w->offer.lease_ms + DEADLINE_LEASE_MS;
		w->offer.lease_ms = 0;
	}
	if (w->had_lease != node__worker_has_lease(n)) {
		w->had_lease = !w->had_lease;
		n->membership_changed = true;
	}
}

static void record_worker_lease_offer(struct node *n, const Gantry__WorkerPong *pong)
{
	struct node_lease_offer *offer = &n->worker->offer;
	/* If each offer replaced the previous one, a worker that lags under load would never reach any. */
	bool waits = offer->lease_ms && offer->epoch == pong->epoch && n->now_ms - offer->lease_ms < DEADLINE_LEASE_MS;

	if (waits || !pong->lease_ms || pong->lease_ms > n->now_ms)
		return;
	offer->lease_ms = MUTANT(lease_from_reply) ? n->now_ms : pong->lease_ms;
	offer->lease_index = pong->lease_index;
	offer->epoch = pong->epoch;
}

/* ---- connections ------------------------------------------------------------------------ */

/* For a recovery, which must know that the worker has done nothing that the remaining log lacks. */
static uint64_t log_index_obeyed_before_restart(const struct node *n)
{
	const Gantry__AgentReport *report = node_last_agent_report(n);

	if (n->worker->lease_until_ms)
		return 0;
	/* A restarted agent does not report by which goals its QEMUs were started. */
	return !report || (report->has_qemus && !report->goals_index) ? UINT64_MAX : report->goals_index;
}

static void ping_upstream_host(struct node *n, const struct node_member_link *m)
{
	const struct node_worker *w = n->worker;
	Gantry__WorkerMessage message = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerPing body = GANTRY__WORKER_PING__INIT;

	body.sent_ms = n->now_ms;
	body.pong_ms = m->pong_ms;
	body.follows = m->host->node_id == w->followed;
	body.index = w->state_is_wrong ? 0 : n->model.state->applied_index;
	body.epoch = n->model.state->applied_epoch;
	body.obeyed_index = log_index_obeyed_before_restart(n);
	body.snapshot_bytes = w->snapshot.len;
	body.listens = n->now_ms < w->listens_until_ms;
	message.body_case = GANTRY__WORKER_MESSAGE__BODY_PING;
	message.ping = &body;
	node__send_worker_message(n, m->host->node_id, &message, false);
}

/* The commands that it has sent may still be committed. */
static void stop_following_upstream_host(struct node *n)
{
	struct node_worker *w = n->worker;

	w->followed = 0;
	w->serves = false;
	w->secrets_due_ms = 0;
	buf_free(&w->snapshot);
	n->membership_changed = true;
	for (struct proposal *p = proposals_next_after_cookie(&n->proposals, 0); p;) {
		uint64_t cookie = p->cookie;

		if (p->sent)
			node__on_proposal_dropped(n, cookie, -EAGAIN);
		p = proposals_next_after_cookie(&n->proposals, cookie);
	}
}

static void on_upstream_disconnected(struct node *n, struct node_member_link *m)
{
	m->link = UNLINKED;
	m->pong_ms = 0;
	if (m->host->node_id == n->worker->followed)
		stop_following_upstream_host(n);
}

static void disconnect_upstream_host(struct node *n, struct node_member_link *m)
{
	if (m->link == UNLINKED)
		return;
	node__emit_action(n, &(struct node_action){.type = NODE_ACTION_WORKER_CLOSE, .u.send.to = m->host->node_id});
	on_upstream_disconnected(n, m);
}

static void close_other_upstream_conns(struct node *n, const struct node_member_link *kept)
{
	for (size_t i = 0; i < n->worker->n_members; i++)
		if (&n->worker->members[i] != kept)
			disconnect_upstream_host(n, &n->worker->members[i]);
}

static bool has_serving_upstream_host(const struct node *n)
{
	const struct node_member_link *m = node__find_upstream_conn(n->worker, n->worker->followed);

	return m && ((n->worker->serves && node__is_upstream_responsive(n, m)) || MUTANT(worker_stays));
}

/* Each worker has its own order of the members (rendezvous hashing). With one order for all, the workers of a member
 * would all go to the next one, and a rolling maintenance would gather them on the last. */
static uint64_t upstream_rendezvous_hash(const struct node *n, const struct node_member_link *m)
{
	uint64_t h = ((uint64_t)n->node_id << 32 | m->host->node_id) * UINT64_C(0x9e3779b97f4a7c15);

	return (h ^ h >> 31) * UINT64_C(0xbf58476d1ce4e5b9);
}

/* Adds one connection, and keeps those that it has. The first member that serves is taken. */
static void connect_next_upstream_host(struct node *n)
{
	struct node_worker *w = n->worker;
	uint64_t pause = node__is_upstream_responsive(n, node__find_upstream_conn(w, w->followed))
				 ? CONNECT_NEXT_SLOW_MS
				 : CONNECT_NEXT_MS;
	struct node_member_link *next = NULL;

	if (w->connected_ms && n->now_ms - w->connected_ms < pause)
		return;
	/* Its member may have sent a promotion, and failed before the next lease. */
	node__add_upstream_candidates(n, n->model.state->hosts, n->model.state->n_hosts);
	for (size_t i = 0; i < w->n_members; i++) {
		struct node_member_link *m = &w->members[i];

		if (n->now_ms - m->replied_ms > (m->link == CONNECTING ? CONNECT_TIMEOUT_MS : CONNECTION_USELESS_MS))
			disconnect_upstream_host(n, m);
		if (m->link != UNLINKED || (m->tried_ms && n->now_ms - m->tried_ms < CONNECT_AGAIN_MS))
			continue;
		if (!next || m->tried_ms < next->tried_ms ||
		    (m->tried_ms == next->tried_ms &&
		     upstream_rendezvous_hash(n, m) < upstream_rendezvous_hash(n, next)))
			next = m;
	}
	if (!next)
		return;
	next->link = CONNECTING;
	next->tried_ms = next->replied_ms = w->connected_ms = n->now_ms;
	node__emit_action(n, &(struct node_action){.type = NODE_ACTION_WORKER_CONNECT, .u.connect = next->host});
}

static void follow_upstream_host(struct node *n, struct node_member_link *m)
{
	struct node_worker *w = n->worker;

	close_other_upstream_conns(n, m);
	for (size_t i = 0; i < w->n_members; i++)
		if (&w->members[i] != m)
			w->members[i].tried_ms = 0;
	node__log_message(n, NODE_NOTICE, "this worker follows %s", m->host->name);
	w->followed = m->host->node_id;
	ping_upstream_host(n, m);
}

void node__on_upstream_conn_change(struct node *n, uint32_t member, bool up)
{
	struct node_member_link *m = node__find_upstream_conn(n->worker, member);

	if (!m)
		return;
	if (!up) {
		on_upstream_disconnected(n, m);
		return;
	}
	m->link = LINKED;
	m->replied_ms = n->now_ms;
	ping_upstream_host(n, m);
}

/* ---- the list of the members ------------------------------------------------------------- */

static void copy_upstream_addresses(Gantry__Host *copy, const Gantry__Host *h)
{
	pb_set_string(&copy->address, h->address);
	pb_set_string_array(&copy->links, &copy->n_links, h->links, MUTANT(worker_has_one_link) ? 0 : h->n_links);
}

static void add_upstream_candidate(struct node *n, const Gantry__Host *h)
{
	struct node_worker *w = n->worker;
	Gantry__Host *copy;

	if (!derived_is_corosync_member(h) || h->node_id == n->node_id || w->n_members == LIMIT_MEMBERS ||
	    node__find_upstream_conn(w, h->node_id))
		return;
	copy = PB_NEW(Gantry__Host, gantry__host__init);
	copy->node_id = h->node_id;
	pb_set_string(&copy->name, h->name);
	copy_upstream_addresses(copy, h);
	w->members[w->n_members++] = (struct node_member_link){.host = copy};
}

void node__add_upstream_candidates(struct node *n, Gantry__Host *const *members, size_t count)
{
	for (size_t i = 0; i < count; i++)
		add_upstream_candidate(n, members[i]);
	n->worker->layout = 0;
}

/* An old state may name members that are gone, and lack the only ones that are left. */
static void update_upstream_candidates(struct node *n)
{
	const Gantry__ClusterModel *s = n->model.state;
	struct node_worker *w = n->worker;

	if (!node_is_caught_up(n) || w->layout == model_layout_version(&n->model))
		return;
	w->layout = model_layout_version(&n->model);
	for (size_t i = w->n_members; i-- > 0;) {
		const Gantry__Host *h = model_host_by_node_id(&n->model, w->members[i].host->node_id);

		if (h && derived_is_corosync_member(h)) {
			copy_upstream_addresses(w->members[i].host, h);
			continue;
		}
		disconnect_upstream_host(n, &w->members[i]);
		gantry__host__free_unpacked(w->members[i].host, NULL);
		w->members[i] = w->members[--w->n_members];
	}
	for (size_t i = 0; i < s->n_hosts; i++)
		add_upstream_candidate(n, s->hosts[i]);
}

void node__worker_tick(struct node *n)
{
	struct node_worker *w = n->worker;

	if (n->stopped) {
		close_other_upstream_conns(n, NULL);
		return;
	}
	update_worker_lease(n);
	update_upstream_candidates(n);
	if (has_serving_upstream_host(n))
		close_other_upstream_conns(n, node__find_upstream_conn(w, w->followed));
	else
		connect_next_upstream_host(n);
	if (n->now_ms < w->ping_due_ms)
		return;
	w->ping_due_ms = n->now_ms + DEADLINE_PING_MS - NODE_TICK_MS / 2;
	if (w->lacks_secrets)
		n->model.touched = n->model_changed = true; /* it asks again */
	for (size_t i = 0; i < w->n_members; i++)
		if (w->members[i].link == LINKED)
			ping_upstream_host(n, &w->members[i]);
}

/* ---- messages of members ------------------------------------------------------------------ */

static bool pongs_report_same_cluster_status(const Gantry__WorkerPong *a, const Gantry__WorkerPong *b)
{
	return a && a->epoch == b->epoch && a->serves == b->serves && a->n_synced == b->n_synced;
}

static void discard_diverged_state(struct node *n, struct node_member_link *m, uint64_t index)
{
	node__log_message(n, NODE_ERROR,
			  "the state of host %s differs from ours as of command %" PRIu64 ": it is fetched again",
			  m->host->name, index);
	n->checksum = (struct node_checksum){0};
	n->worker->state_is_wrong = true;
	n->worker->lease_until_ms = 0;
	disconnect_upstream_host(n, m);
}

static void on_upstream_secrets(struct node *n, struct node_member_link *m, const Gantry__WorkerSecrets *given)
{
	/* With the same state the member would have found them. */
	if (given->index && !given->n_secrets)
		discard_diverged_state(n, m, given->index);
	else
		node__store_worker_secrets(n, given);
}

static void on_upstream_pong(struct node *n, struct node_member_link *m, const Gantry__WorkerPong *pong)
{
	struct node_worker *w = n->worker;

	m->replied_ms = n->now_ms;
	m->pong_ms = pong->sent_ms;
	if (m->host->node_id != w->followed && pong->serves && !has_serving_upstream_host(n))
		follow_upstream_host(n, m);
	if (w->followed && m->host->node_id != w->followed)
		return;
	n->membership_changed = n->membership_changed || !pongs_report_same_cluster_status(w->pong, pong);
	n->review_wanted = n->review_wanted || (pong->serves && !w->serves);
	w->serves = w->followed && pong->serves;
	gantry__worker_pong__free_unpacked(w->pong, NULL);
	w->pong = pb_clone(pong);
	record_worker_lease_offer(n, pong);
	if (w->serves && pong->epoch == n->model.state->applied_epoch &&
	    node__state_checksum_differs(n, pong->hash_index, pong->hash))
		discard_diverged_state(n, m, pong->hash_index);
}

static void on_streamed_log_entry(struct node *n, struct node_member_link *m, const Gantry__WorkerEntry *e)
{
	const Gantry__ClusterModel *s = n->model.state;
	Gantry__CommandResult *result;

	if (e->index != s->applied_index + 1 || e->epoch < s->applied_epoch) {
		node__log_message(n, NODE_WARNING, "%s has sent command %" PRIu64 " after command %" PRIu64,
				  m->host->name, e->index, s->applied_index);
		disconnect_upstream_host(n, m);
		return;
	}
	result = node__apply_log_entry(n, e->index, e->epoch, e->command.data, e->command.len, e->status);
	if (result && e->masked && result->status != e->status)
		discard_diverged_state(n, m, e->index);
	gantry__command_result__free_unpacked(result, NULL);
}

static void on_streamed_model_snapshot(struct node *n, struct node_member_link *m, const Gantry__WorkerSnapshot *part)
{
	struct node_worker *w = n->worker;

	if (!part->offset)
		w->snapshot.len = 0;
	if (part->offset != w->snapshot.len || part->total_bytes > LIMIT_CLUSTER_STATE_BYTES ||
	    part->offset + part->data.len > part->total_bytes) {
		disconnect_upstream_host(n, m);
		return;
	}
	buf_append(&w->snapshot, part->data.data, part->data.len);
	if (w->snapshot.len == part->total_bytes) {
		n->checksum = (struct node_checksum){0};
		node__install_model_snapshot(n, w->snapshot.data, w->snapshot.len);
		buf_free(&w->snapshot);
		w->state_is_wrong = false;
	}
	ping_upstream_host(n, m);
}

static void on_upstream_proposal_reply(struct node *n, const Gantry__WorkerReply *reply)
{
	if (reply->result) {
		node__on_proposal_committed(n, reply->cookie, reply->result);
		return;
	}
	/* Nothing more is sent until the member's next pong. */
	if (reply->error == ENOTCONN)
		n->worker->serves = false;
	node__on_proposal_dropped(n, reply->cookie, reply->error < 4096 ? -(int)reply->error : -EAGAIN);
}

void node__on_upstream_message(struct node *n, uint32_t member, const Gantry__WorkerMessage *message)
{
	struct node_member_link *m = node__find_upstream_conn(n->worker, member);

	if (!m || m->link != LINKED || n->stopped)
		return;
	if (message->body_case == GANTRY__WORKER_MESSAGE__BODY_PONG)
		on_upstream_pong(n, m, message->pong);
	else if (member != n->worker->followed)
		return;
	else if (message->body_case == GANTRY__WORKER_MESSAGE__BODY_COMMITTED)
		on_streamed_log_entry(n, m, message->committed);
	else if (message->body_case == GANTRY__WORKER_MESSAGE__BODY_SECRETS)
		on_upstream_secrets(n, m, message->secrets);
	else if (message->body_case == GANTRY__WORKER_MESSAGE__BODY_SNAPSHOT)
		on_streamed_model_snapshot(n, m, message->snapshot);
	else if (message->body_case == GANTRY__WORKER_MESSAGE__BODY_REPLY)
		on_upstream_proposal_reply(n, message->reply);
	else if (message->body_case == GANTRY__WORKER_MESSAGE__BODY_GOSSIP)
		node__on_gossip(n, message->gossip->sender, message->gossip->kind, message->gossip->data.data,
				message->gossip->data.len);
	/* A pong may wait behind many entries. */
	m->replied_ms = n->now_ms;
	update_worker_lease(n);
}

/* ---- requests of this host ------------------------------------------------------------------ */

bool node__worker_can_propose(const struct node *n)
{
	return node_is_caught_up(n) && n->worker->serves;
}

void node__worker_propose(struct node *n, const struct proposal *p)
{
	Gantry__WorkerMessage message = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerPropose body = GANTRY__WORKER_PROPOSE__INIT;

	if (p->packed.len > LIMIT_CLOG_COMMAND_BYTES) {
		node__on_proposal_dropped(n, p->cookie, -E2BIG);
		return;
	}
	body.cookie = p->cookie;
	body.command = (ProtobufCBinaryData){.data = p->packed.data, .len = p->packed.len};
	body.pong_ms = node__find_upstream_conn(n->worker, n->worker->followed)->pong_ms;
	message.body_case = GANTRY__WORKER_MESSAGE__BODY_PROPOSE;
	message.propose = &body;
	node__send_worker_message(n, n->worker->followed, &message, false);
}

void node__worker_send_gossip(struct node *n, uint32_t kind, const uint8_t *data, size_t len)
{
	Gantry__WorkerMessage message = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerGossip body = GANTRY__WORKER_GOSSIP__INIT;

	body.kind = kind;
	body.data = (ProtobufCBinaryData){.data = (uint8_t *)data, .len = len};
	message.body_case = GANTRY__WORKER_MESSAGE__BODY_GOSSIP;
	message.gossip = &body;
	if (n->worker->followed && len <= LIMIT_CLOG_COMMAND_BYTES)
		node__send_worker_message(n, n->worker->followed, &message, false);
	node__on_gossip(n, n->node_id, kind, data, len);
}

void node__worker_subscribe_gossip(struct node *n)
{
	struct node_worker *w = n->worker;
	bool listened = n->now_ms < w->listens_until_ms;

	w->listens_until_ms = n->now_ms + NODE_LISTEN_MS;
	if (!listened && w->followed)
		ping_upstream_host(n, node__find_upstream_conn(w, w->followed));
}

/* ---- beginning, end and queries --------------------------------------------------------------- */

void node_start_as_worker(struct node *n, uint32_t node_id, Gantry__Host *const *members, size_t n_members,
			  uint64_t now_ms)
{
	assert(!n->clog && !n->worker);
	n->now_ms = n->agent.gone_since_ms = n->membership.requested_ms = now_ms;
	n->node_id = node_id;
	n->worker = mem_alloc(sizeof(*n->worker));
	n->worker->secrets = PB_NEW(Gantry__WorkerSecrets, gantry__worker_secrets__init);
	for (size_t i = 0; i < n_members; i++)
		add_upstream_candidate(n, members[i]);
}

void node__worker_free(struct node *n)
{
	struct node_worker *w = TAKE_PTR(n->worker);

	if (!w)
		return;
	for (size_t i = 0; i < w->n_members; i++)
		gantry__host__free_unpacked(w->members[i].host, NULL);
	gantry__worker_pong__free_unpacked(w->pong, NULL);
	buf_free(&w->snapshot);
	gantry__worker_secrets__free_unpacked(w->secrets, NULL);
	free(w);
}

bool node_is_worker(const struct node *n)
{
	return n->worker != NULL;
}

uint32_t node_upstream_member(const struct node *n)
{
	return n->worker ? n->worker->followed : 0;
}

const Gantry__Host *node_upstream_candidate_at(const struct node *n, size_t i)
{
	return n->worker && i < n->worker->n_members ? n->worker->members[i].host : NULL;
}

void node__worker_state_text(const struct node *n, struct buf *out)
{
	const struct node_worker *w = n->worker;
	const struct node_member_link *m = node__find_upstream_conn(w, w->followed);
	bool any = false;

	for (size_t i = 0; i < w->n_members; i++)
		any = any || (w->members[i].pong_ms && node__is_upstream_responsive(n, &w->members[i]));
	if (node_is_caught_up(n)) {
		buf_printf(out, "normal");
	} else if (has_serving_upstream_host(n)) {
		buf_printf(out, "syncing: this worker fetches the cluster's state from %s", m->host->name);
	} else if (any && w->pong && *w->pong->text) {
		buf_printf(out, "no member serves this worker: %s", w->pong->text);
	} else {
		buf_printf(out, "no quorum: this worker reaches no member (");
		for (size_t i = 0; i < w->n_members; i++)
			buf_printf(out, "%s%s", i ? ", " : "", w->members[i].host->name);
		buf_printf(out, ")");
	}
}
