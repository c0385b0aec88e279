/* The workers that are connected to this member. Each gets the entries that this member has applied, or a snapshot
 * first, and the lease that its pings have earned (node_roster.c). It gets masks in place of all secrets. Its commands
 * go into the log if they are about itself (access_worker.h). */
#include "clusterd/core/member/node_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access_worker.h"
#include "lib/base/deadlines.h"
#include "lib/pb/pb.h"
#include "lib/pb/secret_mask.h"

/* A message is recent if the pong that it names is. Older ones have waited in the network, or for a stopped process:
 * their sender may be dead, or may have sent newer commands through another member. */
#define RECENT_MS 3000
#define WINDOW_BYTES (2u << 20) /* that are sent to a worker before it has to confirm some */
#define SNAPSHOT_PART_BYTES (256u << 10)
#define SNAPSHOTS_AT_ONCE 8
#define OUTCOMES_KEPT 8192 /* a worker that lags further may need a snapshot */
#define SNAPSHOT_KEPT_MS 10000
/* A worker's rate limit: 500 messages or 1 MiB a second, of which it can save up half a minute. */
#define MESSAGE_COST_MS 2
#define MESSAGE_BYTES_PER_MS 1024
#define MESSAGE_BURST_MS 30000
/* The cookie of a worker's command in the log: this bit, the number of the connection, and the worker's cookie. */
#define COOKIE_WORKER (UINT64_C(1) << 63)
#define COOKIE_BITS 40
#define COOKIE_MASK ((UINT64_C(1) << COOKIE_BITS) - 1)
#define LINK_NO_MASK ((UINT32_C(1) << (63 - COOKIE_BITS)) - 1)

static struct node_served *find_served_worker_host(const struct node *n, uint32_t node_id)
{
	return node__array_find_by_node_id(n->serve.workers, n->serve.n, sizeof(*n->serve.workers), node_id);
}

/* ---- snapshots and entries ---------------------------------------------------------------- */

static const struct node_outcome *find_entry_outcome(const struct node *n, uint64_t index)
{
	const struct node_outcome *o = n->serve.outcomes ? &n->serve.outcomes[index % OUTCOMES_KEPT] : NULL;

	return o && o->index == index ? o : NULL;
}

static bool can_stream_log_from_index(const struct node *n, uint64_t index)
{
	return index == n->model.state->applied_index ||
	       (clog_entry_at(n->clog, index + 1) && find_entry_outcome(n, index + 1));
}

static void begin_worker_state_transfer(struct node *n, struct node_served *w)
{
	struct node_serve *serve = &n->serve;
	size_t running = 0;

	for (size_t i = 0; i < serve->n; i++)
		running += serve->workers[i].gets_snapshot && n->now_ms - serve->workers[i].heard_ms < RECENT_MS;
	if (running >= SNAPSHOTS_AT_ONCE)
		return;
	if (!serve->snapshot.len || !can_stream_log_from_index(n, serve->snapshot_index)) {
		serve->snapshot.len = 0;
		secret_mask_pack(&n->model.state->mask_key, n->model.state, &serve->snapshot);
		serve->snapshot_index = n->model.state->applied_index;
		for (size_t i = 0; i < serve->n; i++)
			serve->workers[i].snapshot_sent = 0;
	}
	w->gets_snapshot = true;
	w->snapshot_sent = 0;
}

static void send_snapshot_to_worker(struct node *n, struct node_served *w, uint64_t received)
{
	const struct buf *all = &n->serve.snapshot;
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerSnapshot part = GANTRY__WORKER_SNAPSHOT__INIT;

	m.body_case = GANTRY__WORKER_MESSAGE__BODY_SNAPSHOT;
	m.snapshot = &part;
	part.total_bytes = all->len;
	n->serve.snapshot_used_ms = n->now_ms;
	if (received > w->snapshot_sent)
		received = 0; /* of the snapshot that this one has replaced */
	while (w->snapshot_sent < all->len && w->snapshot_sent - received < WINDOW_BYTES) {
		size_t left = all->len - w->snapshot_sent;

		part.offset = w->snapshot_sent;
		part.data.data = all->data + part.offset;
		part.data.len = left < SNAPSHOT_PART_BYTES ? left : SNAPSHOT_PART_BYTES;
		w->snapshot_sent += part.data.len;
		node__send_worker_message(n, w->node_id, &m, false);
	}
	if (w->snapshot_sent < all->len)
		return;
	w->needs_snapshot = w->gets_snapshot = false;
	w->mark = w->next = n->serve.snapshot_index + 1;
	w->bytes = 0;
}

/* Returns false if the log lacks the entry, or if it has secrets and its outcome is not known any more. */
static bool pack_log_entry(const struct node *n, uint64_t index, struct buf *out)
{
	const Gantry__LogEntry *e = clog_entry_at(n->clog, index);
	const struct node_outcome *outcome = find_entry_outcome(n, index);
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerEntry body = GANTRY__WORKER_ENTRY__INIT;
	struct buf masked = {0};
	Gantry__Command *c;

	if (!e)
		return false;
	c = gantry__command__unpack(NULL, e->command.len, e->command.data);
	body.index = e->index;
	body.epoch = e->epoch;
	body.masked = c && secrets_present_in_message(c);
	if (body.masked && outcome) {
		body.status = outcome->status;
		secret_mask_pack(body.status == STATUS(OK) ? &n->model.state->mask_key : NULL, c, &masked);
	}
	body.command = body.masked ? (ProtobufCBinaryData){.data = masked.data, .len = masked.len} : e->command;
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_COMMITTED;
	m.committed = &body;
	out->len = 0;
	pb_pack(&m, out);
	buf_free(&masked);
	gantry__command__free_unpacked(c, NULL);
	return !body.masked || outcome;
}

static void send_log_entry_to_worker(struct node *n, struct node_served *w, const struct buf *packed)
{
	w->next++;
	w->bytes += packed->len;
	node__send_packed_worker_message(n, w->node_id, packed, true);
}

static void send_log_entries_to_worker(struct node *n, struct node_served *w, size_t window)
{
	struct buf packed = {0};

	while (w->next && w->next <= n->model.state->applied_index && w->bytes < window) {
		if (pack_log_entry(n, w->next, &packed)) {
			send_log_entry_to_worker(n, w, &packed);
		} else {
			w->next = 0;
			w->needs_snapshot = true;
		}
	}
	buf_free(&packed);
}

void node__stream_log_to_workers(struct node *n, Gantry__Status status)
{
	uint64_t index = n->model.state->applied_index;
	struct buf packed = {0};

	if (!n->serve.outcomes)
		n->serve.outcomes = mem_alloc(OUTCOMES_KEPT * sizeof(*n->serve.outcomes));
	n->serve.outcomes[index % OUTCOMES_KEPT] = (struct node_outcome){index, status};
	if (!n->serve.n || !pack_log_entry(n, index, &packed))
		return;
	for (size_t i = 0; i < n->serve.n; i++)
		if (n->serve.workers[i].next == index && n->serve.workers[i].bytes < WINDOW_BYTES)
			send_log_entry_to_worker(n, &n->serve.workers[i], &packed);
	buf_free(&packed);
}

/* Decides where the worker continues. After a recovery its state may contain entries that the log has lost. */
static void begin_worker_log_stream(struct node *n, struct node_served *w, const Gantry__WorkerPing *ping)
{
	const Gantry__ClusterModel *s = n->model.state;
	bool same = clog_epoch_at(n->clog, ping->index) == ping->epoch;

	if (ping->index > s->applied_index && (same || ping->epoch == s->applied_epoch))
		return; /* its previous member was ahead of this one */
	if (ping->index && same)
		w->mark = w->next = ping->index + 1;
	else
		w->needs_snapshot = true;
}

static void continue_worker_log_stream(struct node *n, struct node_served *w, const Gantry__WorkerPing *ping)
{
	if (w->needs_snapshot && !w->gets_snapshot)
		begin_worker_state_transfer(n, w);
	if (w->gets_snapshot)
		send_snapshot_to_worker(n, w, ping->snapshot_bytes);
	if (w->next && ping->index + 1 >= w->mark) {
		w->mark = w->next;
		w->bytes = 0;
	}
	send_log_entries_to_worker(n, w, WINDOW_BYTES);
}

/* ---- messages of workers ------------------------------------------------------------------- */

static bool is_pong_recent(const struct node *n, uint64_t pong_ms)
{
	return pong_ms && pong_ms <= n->now_ms && n->now_ms - pong_ms < RECENT_MS;
}

static bool may_serve_worker(const struct node *n, const struct node_served *w, const Gantry__WorkerPing *ping,
			     struct buf *why)
{
	const Gantry__Host *h = model_host_by_node_id(&n->model, w->node_id);

	if (!node_is_caught_up(n))
		node_state_text(n, why);
	else if (ping->epoch > n->model.state->applied_epoch || !node__is_worker_roster_acked(n))
		buf_printf(why, "%s waits for the other members", n->host);
	else if (!h || h->given_up)
		buf_printf(why, "%s does not know this host", n->host);
	return !why->len || (MUTANT(lease_unechoed) && w->next);
}

static void send_pong_to_worker(struct node *n, const struct node_served *w, bool serves, struct buf *why)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerPong body = GANTRY__WORKER_PONG__INIT;
	struct clog_status st;

	node_clog_status(n, &st);
	body.sent_ms = n->now_ms;
	body.serves = serves;
	body.text = (char *)buf_str(why);
	body.lease_ms = MUTANT(lease_unechoed) ? w->ping_ms : w->lease_ms;
	body.lease_index = w->lease_index;
	body.epoch = n->model.state->applied_epoch;
	body.leader = st.leader;
	body.members = (uint32_t *)st.members;
	body.n_members = st.n_members;
	body.synced = (uint32_t *)st.synced;
	body.n_synced = st.n_synced;
	body.hash = node__newest_state_checksum(n, &body.hash_index);
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_PONG;
	m.pong = &body;
	node__send_worker_message(n, w->node_id, &m, false);
}

static bool is_worker_log_ahead(const struct node *n, const Gantry__WorkerPing *ping)
{
	const Gantry__ClusterModel *s = n->model.state;
	bool applied = ping->index <= s->applied_index && ping->epoch <= s->applied_epoch;

	return ping->obeyed_index > s->applied_index ||
	       (!applied && clog_epoch_at(n->clog, ping->index) != ping->epoch);
}

enum node_worker_log node__check_worker_log_ahead(const struct node *n, uint32_t worker)
{
	const struct node_served *w = find_served_worker_host(n, worker);

	if (!w || n->now_ms - w->requested_ms >= RECENT_MS)
		return NODE_WORKER_LOG_UNKNOWN;
	return w->knows_more && !MUTANT(recovery_ignores_workers) ? NODE_WORKER_LOG_AHEAD : NODE_WORKER_LOG_NOT_AHEAD;
}

static void on_worker_ping(struct node *n, struct node_served *w, const Gantry__WorkerPing *ping)
{
	struct buf why = {0};
	bool serves = may_serve_worker(n, w, ping, &why), listened = w->listens;
	uint32_t node_id = w->node_id;

	w->requested_ms = n->now_ms;
	w->knows_more = is_worker_log_ahead(n, ping);
	if (ping->follows && is_pong_recent(n, ping->pong_ms)) {
		w->heard_ms = n->now_ms;
		w->ping_ms = ping->sent_ms;
		w->pinged = true;
		w->applied = ping->index < w->next ? ping->index : 0;
		w->listens = ping->listens;
		if (serves && !w->next && !w->needs_snapshot)
			begin_worker_log_stream(n, w, ping);
		continue_worker_log_stream(n, w, ping);
	}
	send_pong_to_worker(n, w, serves, &why);
	buf_free(&why);
	if (w->listens && !listened)
		node__emit_action(
			n, &(struct node_action){.type = NODE_ACTION_GOSSIP,
						 .u.soft = {.sender = node_id, .kind = NODE_GOSSIP_KIND_LISTENS}});
}

static void reply_to_worker(struct node *n, struct node_served *w, uint64_t cookie, const Gantry__CommandResult *result,
			    int rc)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerReply body = GANTRY__WORKER_REPLY__INIT;

	/* Whoever gets an answer finds its effect in the model. */
	if (result)
		send_log_entries_to_worker(n, w, SIZE_MAX);
	body.cookie = cookie;
	body.result = w->next ? (Gantry__CommandResult *)result : NULL;
	body.error = rc ? (uint32_t)-rc : EAGAIN;
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_REPLY;
	m.reply = &body;
	node__send_worker_message(n, w->node_id, &m, false);
}

bool node__reply_to_worker(struct node *n, uint64_t cookie, const Gantry__CommandResult *result, int rc)
{
	if (!(cookie & COOKIE_WORKER))
		return false;
	for (size_t i = 0; i < n->serve.n; i++)
		if (n->serve.workers[i].link_no == (cookie >> COOKIE_BITS & LINK_NO_MASK))
			reply_to_worker(n, &n->serve.workers[i], cookie & COOKIE_MASK, result, rc);
	return true;
}

static void propose_for_worker(struct node *n, const struct node_served *w, uint64_t cookie, Gantry__Command *c)
{
	struct clog_event event = {.type = CLOG_EVENT_PROPOSE};
	struct buf packed = {0};

	/* The time of a command also decides about other hosts' objects. */
	c->time_ms = n->wall_ms;
	pb_pack(c, &packed);
	event.u.propose.command = packed.data;
	event.u.propose.len = packed.len;
	event.u.propose.cookie = COOKIE_WORKER | (uint64_t)w->link_no << COOKIE_BITS | (cookie & COOKIE_MASK);
	node__enqueue_clog_event(n, &event);
	buf_free(&packed);
}

static void on_worker_proposal(struct node *n, struct node_served *w, const Gantry__WorkerPropose *p)
{
	Gantry__Command *c = pb_unpack_bounded(&gantry__command__descriptor, p->command.len, p->command.data);
	const Gantry__Host *own = model_host_by_node_id(&n->model, w->node_id);
	Gantry__CommandResult refusal = GANTRY__COMMAND_RESULT__INIT;

	refusal.status = STATUS(PERMISSION);
	refusal.text = (char *)"a worker can only report on itself and its own domains, volumes and tasks";
	if (!is_pong_recent(n, p->pong_ms) || !w->next)
		reply_to_worker(n, w, p->cookie, NULL, -ENOTCONN);
	else if (!c || !own || !access_worker_may_propose(&n->model, own, c))
		reply_to_worker(n, w, p->cookie, &refusal, 0);
	else
		propose_for_worker(n, w, p->cookie, c);
	gantry__command__free_unpacked(c, NULL);
}

static struct node_worker_rate *find_or_add_worker_rate(struct node_serve *serve, uint32_t worker)
{
	struct node_worker_rate *rate =
		node__array_find_by_node_id(serve->rates, serve->n_rates, sizeof(*rate), worker);

	if (rate)
		return rate;
	serve->rates = mem_realloc(serve->rates, (serve->n_rates + 1) * sizeof(*rate));
	return node__array_insert_by_node_id(serve->rates, serve->n_rates++, sizeof(*rate), worker);
}

/* The generic cell rate algorithm (ITU-T I.371). Dropping single messages would reorder the worker's commands, whereas
 * it repeats them in order after a lost connection. */
bool node__admit_worker_message(struct node *n, uint32_t worker, size_t len)
{
	struct node_worker_rate *rate;
	const Gantry__Host *h;

	if (!find_served_worker_host(n, worker))
		return false;
	rate = find_or_add_worker_rate(&n->serve, worker);
	if (rate->paid_ms < n->now_ms)
		rate->paid_ms = n->now_ms;
	if (rate->paid_ms < n->now_ms + MESSAGE_BURST_MS) {
		rate->paid_ms += MESSAGE_COST_MS + len / MESSAGE_BYTES_PER_MS;
		return true;
	}
	h = model_host_by_node_id(&n->model, worker);
	if (n->now_ms >= rate->warn_ms) {
		rate->warn_ms = n->now_ms + MESSAGE_BURST_MS;
		node__log_message(n, NODE_WARNING, "worker %s exceeds its rate limit and is disconnected; see its log",
				  h ? h->name : "?");
	}
	node__on_worker_conn_change(n, worker, false, false);
	node__emit_action(n, &(struct node_action){.type = NODE_ACTION_WORKER_CLOSE, .u.send.to = worker});
	return false;
}

void node__on_worker_message(struct node *n, uint32_t worker, const Gantry__WorkerMessage *m)
{
	struct node_served *w = find_served_worker_host(n, worker);

	if (!w || !n->clog || n->stopped)
		return;
	if (m->body_case == GANTRY__WORKER_MESSAGE__BODY_PING)
		on_worker_ping(n, w, m->ping);
	else if (m->body_case == GANTRY__WORKER_MESSAGE__BODY_PROPOSE)
		on_worker_proposal(n, w, m->propose);
	else if (m->body_case == GANTRY__WORKER_MESSAGE__BODY_SECRETS && w->next)
		node__send_worker_secrets(n, worker, m->secrets);
	else if (m->body_case == GANTRY__WORKER_MESSAGE__BODY_GOSSIP && w->next &&
		 m->gossip->data.len <= LIMIT_CLOG_COMMAND_BYTES)
		node__queue_worker_gossip(n, worker, m->gossip);
}

/* ---- connections ---------------------------------------------------------------------------- */

void node__on_worker_conn_change(struct node *n, uint32_t worker, bool up, bool closed)
{
	struct node_serve *serve = &n->serve;
	struct node_served *w = find_served_worker_host(n, worker);

	if (w && !up && closed && w->heard_ms && n->now_ms - w->heard_ms < RECENT_MS)
		node__announce_worker_disconnect(n, worker);
	if (w)
		memmove(w, w + 1, (size_t)(serve->workers + --serve->n - w) * sizeof(*w));
	if (!up)
		return;
	serve->workers = mem_realloc(serve->workers, (serve->n + 1) * sizeof(*w));
	w = node__array_insert_by_node_id(serve->workers, serve->n++, sizeof(*w), worker);
	w->link_no = serve->next_link_no++ & LINK_NO_MASK;
}

void node__serve_workers_tick(struct node *n)
{
	struct node_serve *serve = &n->serve;

	if (!serve->snapshot.len || n->now_ms - serve->snapshot_used_ms < SNAPSHOT_KEPT_MS)
		return;
	buf_free(&serve->snapshot);
	for (size_t i = 0; i < serve->n; i++)
		serve->workers[i].gets_snapshot = false;
}

void node__serve_workers_free(struct node *n)
{
	free(n->serve.rates);
	free(n->serve.workers);
	free(n->serve.outcomes);
	buf_free(&n->serve.snapshot);
}
