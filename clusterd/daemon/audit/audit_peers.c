#include "clusterd/daemon/audit/audit_peers.h"

#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/base/utc.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

#define SOFT_KIND_AUDIT_LOG 1800 /* ClogSoft.kind without data: the sender has new entries */
#define TICK_MS 2000
#define CONNECT_MS 2000
#define REPLY_MS 10000
#define VERIFY_MS 240000
#define ALL_MS 600000	 /* between two rounds with all members */
#define RETRY_MS 60000	 /* the same if a host did not answer */
#define REPEAT_MS 10000	 /* a worker announces its entries again until a member has fetched them */
#define WAITING_MS 10000 /* a command waits this long for the entry of the host that received it */

struct waiter {
	struct waiter *next;
	bool verify;
	audit_peers_cb cb;
	void *data;
};

/* The conversation with one host in a round. */
struct fetch {
	struct audit_peers *peers;
	char *host;
	struct rpc_conn *conn;	   /* NULL: closed */
	Gantry__CtlMessage *given; /* not NULL: the worker stores it */
	uint64_t deadline_ms;	   /* for the answer; 0: none is expected */
	bool worker, verified, parked, over;
};

struct audit_peers {
	uv_loop_t *loop;
	struct cluster_node *node;
	struct audit_log *log;
	uv_timer_t tick;
	/* for the next round */
	struct waiter *waiters;
	uint32_t news[LIMIT_HOSTS]; /* node ids, the most urgent first */
	size_t n_news;
	uint64_t all_ms; /* when all members are asked */
	uint64_t announced, announced_ms;
	uint64_t copied; /* see audit_peers_mark_own_log_fetched(); UINT64_MAX: not since the start */
	uint64_t waiting, waiting_since_ms; /* the oldest command that waits */
	uint64_t applied_then;		    /* the log index at that time */
	/* the running round */
	bool running, all, verify;
	struct waiter *served;
	uint64_t overdue; /* see audit_db_append_pending_commands() */
	char **replied;
	size_t n_replied;
	struct tls_context *tls;
	struct fetch fetches[LIMIT_MEMBERS + LIMIT_AUDIT_LOG_WORKERS];
	size_t n_fetches, n_open;
	struct fetch *copying; /* only one host at a time sends a long history, which the others have, too */
	Gantry__AuditVerified *found, *last;
	void (*on_closed)(void *data); /* not NULL: it is being closed */
	void *closed_data;
};

static void advance_audit_sync(struct audit_peers *p);

static void append_unique_strings(char ***list, size_t *n, char *const *texts, size_t n_texts)
{
	for (size_t i = 0; i < n_texts && i < LIMIT_AUDIT_LOG_FAULTS; i++)
		if (!pb_strings_contain(*list, *n, texts[i]))
			pb_string_append(list, n, texts[i]);
}

/* ---- the end of a round */

static void notify_audit_sync_waiters(struct waiter *list, const Gantry__AuditVerified *found)
{
	for (struct waiter *next; list; list = next) {
		next = list->next;
		list->cb(list->data, found);
		free(list);
	}
}

static void on_audit_backlog_appended(void *data, int rc, const struct err *err)
{
	struct audit_peers *p = data;

	if (rc < 0)
		append_unique_strings(&p->found->missing, &p->found->n_missing, (char *[]){(char *)err->text}, 1);
	audit_log_describe_gaps(p->log, &p->found->missing, &p->found->n_missing);
	gantry__audit_verified__free_unpacked(p->last, NULL);
	p->last = TAKE_PTR(p->found);
	pb_set_string_array(&p->replied, &p->n_replied, NULL, 0);
	p->overdue = 0;
	notify_audit_sync_waiters(TAKE_PTR(p->served), p->on_closed ? NULL : p->last);
	p->running = false;
	advance_audit_sync(p);
}

static int append_audit_backlog(struct audit_db *db, void *data, struct err *err)
{
	const struct audit_peers *p = data;

	return audit_db_append_pending_commands(db, p->overdue, p->replied, p->n_replied, err);
}

static void finish_audit_sync_if_last_fetch(struct audit_peers *p)
{
	if (--p->n_open)
		return;
	for (size_t i = 0; i < p->n_fetches; i++)
		free(p->fetches[i].host);
	p->n_fetches = 0;
	tls_context_free(TAKE_PTR(p->tls));
	if (p->all) {
		audit_log_queue_job(p->log, append_audit_backlog, on_audit_backlog_appended, p);
		return;
	}
	gantry__audit_verified__free_unpacked(TAKE_PTR(p->found), NULL);
	p->running = false;
	advance_audit_sync(p);
}

/* ---- one host */

static void request_audit_entries(struct fetch *f)
{
	Gantry__AuditFetch body = *audit_log_state(f->peers->log)->heads;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	_cleanup_free_ Gantry__AuditHead **heads = mem_alloc((body.n_heads + 1) * sizeof(*heads));
	size_t n = 0;

	for (size_t i = 0; i < body.n_heads; i++)
		if (!f->worker || strcmp(body.heads[i]->writer, f->host) == 0)
			heads[n++] = body.heads[i];
	body.heads = heads;
	body.n_heads = n;
	body.own_only = f->worker;
	body.verify = f->peers->verify && !f->verified;
	f->verified = true;
	f->parked = false;
	f->deadline_ms = uv_now(f->peers->loop) + (body.verify ? VERIFY_MS : REPLY_MS);
	m.id = 1;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCH;
	m.audit_fetch = &body;
	rpc_send_message(f->conn, FRAME_CTL, &m.base);
}

static void report_unfetched_audit_entries(struct audit_peers *p, const char *host, const char *why)
{
	const Gantry__AuditFetch *have = audit_log_state(p->log)->heads;
	_cleanup_free_ char *time = NULL, *text = NULL;
	uint64_t newest_ms = 0;

	for (size_t i = 0; i < have->n_heads; i++)
		if (strcmp(have->heads[i]->writer, host) == 0 && have->heads[i]->time_ms > newest_ms)
			newest_ms = have->heads[i]->time_ms;
	time = utc_to_string(newest_ms);
	text = str_printf("entries that only %s has are missing (%s)%s%s", host, why,
			  newest_ms ? "; its newest entry here is of " : "", newest_ms ? time : "");
	pb_string_append(&p->found->missing, &p->found->n_missing, text);
}

/* Ends the conversation. why: NULL if this host has everything. */
static void finish_audit_fetch(struct fetch *f, const char *why)
{
	struct audit_peers *p = f->peers;

	if (f->over)
		return;
	f->over = true;
	f->deadline_ms = 0;
	if (why && !f->worker && p->all_ms > uv_now(p->loop) + RETRY_MS)
		p->all_ms = uv_now(p->loop) + RETRY_MS;
	if (why)
		report_unfetched_audit_entries(p, f->host, why);
	else if (p->all)
		pb_string_append(&p->replied, &p->n_replied, f->host);
	if (f->conn)
		rpc_conn_close(f->conn, NULL);
	if (p->copying != f)
		return;
	p->copying = NULL;
	for (size_t i = 0; i < p->n_fetches && !p->copying; i++)
		if (p->fetches[i].parked && !p->fetches[i].over)
			request_audit_entries(p->copying = &p->fetches[i]);
}

static int import_audit_entries(struct audit_db *db, void *data, struct err *err)
{
	struct fetch *f = data;

	if (f->worker)
		return audit_db_import_from_worker(db, f->host, f->given->audit_fetched, clock_wall_ms(), err);
	return audit_db_import(db, f->host, f->given->audit_fetched, clock_wall_ms(), err);
}

static void on_audit_entries_imported(void *data, int rc, const struct err *err)
{
	struct fetch *f = data;
	struct audit_peers *p = f->peers;
	const Gantry__AuditFetched *given = f->given->audit_fetched;

	append_unique_strings(&p->found->faults, &p->found->n_faults, given->faults, given->n_faults);
	append_unique_strings(&p->found->missing, &p->found->n_missing, given->missing, given->n_missing);
	if (rc < 0 || !given->more || f->over)
		finish_audit_fetch(f, rc < 0 ? err->text : NULL);
	else if (p->copying && p->copying != f)
		f->parked = true;
	else
		request_audit_entries(p->copying = f);
	gantry__ctl_message__free_unpacked(TAKE_PTR(f->given), NULL);
	finish_audit_sync_if_last_fetch(p);
}

static void on_audit_fetch_open(struct rpc_conn *conn, void *data)
{
	struct fetch *f = data;

	if (!f->over)
		request_audit_entries(f);
}

static void on_audit_fetch_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct fetch *f = data;
	Gantry__CtlMessage *m;

	if (!f->deadline_ms)
		return;
	f->deadline_ms = 0;
	m = pb_unpack(&gantry__ctl_message__descriptor, frame->len, frame->payload);
	if (m && m->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_FETCHED) {
		f->given = m;
		f->peers->n_open++;
		audit_log_queue_job(f->peers->log, import_audit_entries, on_audit_entries_imported, f);
		return;
	}
	finish_audit_fetch(f, m && m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? m->error->text
										   : "its answer cannot be read");
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_audit_fetch_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct fetch *f = data;

	f->conn = NULL;
	finish_audit_fetch(f, rc < 0 ? err->text : "it closed the connection");
	finish_audit_sync_if_last_fetch(f->peers);
}

static void begin_audit_fetch(struct audit_peers *p, const Gantry__Host *host)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = on_audit_fetch_open, .on_frame = on_audit_fetch_frame, .on_close = on_audit_fetch_close};
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);
	struct fetch *f = &p->fetches[p->n_fetches++];
	struct err err = {0};
	int rc = p->tls ? 0 : tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &p->tls, &err);

	*f = (struct fetch){.peers = p, .host = str_dup(host->name), .worker = host->worker};
	if (rc == 0)
		rc = rpc_connect_tls(p->loop, addresses, PORT_CTL, p->tls, host->name, CONNECT_MS, 1u << FRAME_CTL,
				     &callbacks, f, &f->conn, &err);
	if (rc == 0)
		p->n_open++;
	else
		finish_audit_fetch(f, err.text);
}

/* ---- rounds */

static bool is_worker_host(const struct audit_peers *p)
{
	return node_is_worker(cluster_node_state_machine(p->node));
}

static void mark_host_has_audit_entries(struct audit_peers *p, uint32_t node_id, bool urgent)
{
	size_t i = 0;

	while (i < p->n_news && p->news[i] != node_id)
		i++;
	if (i == ARRAY_SIZE(p->news))
		return;
	p->n_news += i == p->n_news;
	for (; urgent && i > 0; i--)
		p->news[i] = p->news[i - 1];
	p->news[i] = node_id;
}

static void fetch_audit_from_members(struct audit_peers *p)
{
	const Gantry__ClusterModel *s = cluster_node_model(p->node)->state;

	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];

		if (!h->worker && p->n_fetches < LIMIT_MEMBERS &&
		    strcmp(h->name, cluster_node_local_host_name(p->node)) != 0)
			begin_audit_fetch(p, h);
		else if (h->worker && h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE &&
			 p->found->n_missing < LIMIT_AUDIT_LOG_FAULTS)
			report_unfetched_audit_entries(p, h->name, "it is not online");
	}
}

/* Those for whom this round has no capacity stay for the next one. */
static void fetch_announced_audit_entries(struct audit_peers *p)
{
	size_t capacity = p->n_fetches + LIMIT_AUDIT_LOG_WORKERS, left = 0;

	for (size_t i = 0; i < p->n_news; i++) {
		const Gantry__Host *h = model_host_by_node_id(cluster_node_model(p->node), p->news[i]);

		if (!h || (p->all && !h->worker))
			continue;
		if (p->n_fetches < capacity) {
			begin_audit_fetch(p, h);
			continue;
		}
		p->news[left++] = h->node_id;
		if (p->all && p->found->n_missing < LIMIT_AUDIT_LOG_FAULTS)
			report_unfetched_audit_entries(p, h->name, "they are not copied yet");
	}
	p->n_news = left;
}

static void begin_audit_log_sync_with_hosts(struct audit_peers *p, bool all)
{
	p->running = true;
	p->all = all;
	p->verify = false;
	p->served = TAKE_PTR(p->waiters);
	for (const struct waiter *w = p->served; w; w = w->next)
		p->verify |= w->verify;
	if (all)
		p->all_ms = uv_now(p->loop) + ALL_MS;
	p->found = PB_NEW(Gantry__AuditVerified, gantry__audit_verified__init);
	p->n_open = 1;
	if (all)
		fetch_audit_from_members(p);
	fetch_announced_audit_entries(p);
	finish_audit_sync_if_last_fetch(p);
}

static void on_audit_sync_timer_closed(uv_handle_t *handle)
{
	struct audit_peers *p = handle->data;

	p->on_closed(p->closed_data);
}

static void advance_audit_sync(struct audit_peers *p)
{
	if (p->running || uv_is_closing((uv_handle_t *)&p->tick))
		return;
	if (p->on_closed)
		uv_close((uv_handle_t *)&p->tick, on_audit_sync_timer_closed);
	else if (p->waiters || p->n_news)
		begin_audit_log_sync_with_hosts(p, p->waiters != NULL);
}

/* Members ask each other regularly, but a worker only after its announcement. So that must not get lost. */
static void announce_new_audit_entries(struct audit_peers *p, const struct audit_log_state *state, uint64_t now_ms)
{
	bool again = is_worker_host(p) && state->heads->n_heads && p->copied != state->appended &&
		     now_ms - p->announced_ms >= REPEAT_MS;

	if ((state->appended == p->announced && !again) || !node_is_caught_up(cluster_node_state_machine(p->node)))
		return;
	p->announced = state->appended;
	p->announced_ms = now_ms;
	cluster_node_gossip(p->node, SOFT_KIND_AUDIT_LOG, (const uint8_t *)"", 0);
}

static void on_audit_sync_tick(uv_timer_t *timer)
{
	struct audit_peers *p = timer->data;
	const struct audit_log_state *state = audit_log_state(p->log);
	uint64_t now_ms = uv_now(p->loop);

	for (size_t i = 0; i < p->n_fetches; i++)
		if (p->fetches[i].deadline_ms && p->fetches[i].deadline_ms <= now_ms)
			finish_audit_fetch(&p->fetches[i], "it does not answer");
	announce_new_audit_entries(p, state, now_ms);
	if (!state->waiting || state->waiting != p->waiting) {
		p->waiting = state->waiting;
		p->waiting_since_ms = now_ms;
		p->applied_then = cluster_node_model(p->node)->state->applied_index;
	}
	if (p->running || is_worker_host(p))
		return;
	if (now_ms - p->waiting_since_ms >= WAITING_MS) {
		/* After a restart the model may not have reached that command again. */
		p->overdue = p->applied_then > p->waiting ? p->applied_then : p->waiting;
		p->waiting = 0;
	}
	if (p->overdue || now_ms >= p->all_ms)
		begin_audit_log_sync_with_hosts(p, true);
}

static void on_audit_gossip(void *data, uint32_t sender, uint32_t kind, const uint8_t *bytes, size_t len)
{
	struct audit_peers *p = data;

	if (kind != SOFT_KIND_AUDIT_LOG || sender == cluster_node_id(p->node) || is_worker_host(p))
		return;
	mark_host_has_audit_entries(p, sender, false);
	advance_audit_sync(p);
}

/* A host that has returned may have entries that nobody has heard of. The next tick asks it. */
static void on_audit_membership_change(void *data)
{
	((struct audit_peers *)data)->all_ms = 0;
}

void audit_peers_mark_own_log_fetched(struct audit_peers *p, uint64_t appended)
{
	p->copied = appended;
}

void audit_peers_sync(struct audit_peers *p, bool verify, const char *requester, audit_peers_cb cb, void *data)
{
	const Gantry__Host *h = requester ? model_host(cluster_node_model(p->node), requester) : NULL;
	struct waiter *w;

	if (p->on_closed) {
		cb(data, NULL);
		return;
	}
	if (h && h->worker)
		mark_host_has_audit_entries(p, h->node_id, true);
	w = mem_alloc(sizeof(*w));
	*w = (struct waiter){.next = p->waiters, .verify = verify, .cb = cb, .data = data};
	p->waiters = w;
	advance_audit_sync(p);
}

const Gantry__AuditVerified *audit_peers_last_sync_result(const struct audit_peers *p)
{
	return p->last;
}

struct audit_peers *audit_peers_new(uv_loop_t *loop, struct cluster_node *node, struct audit_log *log)
{
	struct audit_peers *p = mem_alloc(sizeof(*p));
	struct cluster_node_listener listener = {
		.on_membership = on_audit_membership_change, .on_gossip = on_audit_gossip, .data = p};

	p->loop = loop;
	p->node = node;
	p->log = log;
	p->copied = UINT64_MAX;
	p->last = PB_NEW(Gantry__AuditVerified, gantry__audit_verified__init);
	uv_timer_init(loop, &p->tick);
	p->tick.data = p;
	uv_timer_start(&p->tick, on_audit_sync_tick, TICK_MS, TICK_MS);
	cluster_node_add_listener(node, &listener);
	return p;
}

void audit_peers_close(struct audit_peers *p, void (*on_closed)(void *data), void *data)
{
	p->on_closed = on_closed;
	p->closed_data = data;
	uv_timer_stop(&p->tick);
	notify_audit_sync_waiters(TAKE_PTR(p->waiters), NULL);
	for (size_t i = 0; i < p->n_fetches; i++)
		finish_audit_fetch(&p->fetches[i], NULL);
	advance_audit_sync(p);
}

void audit_peers_free(struct audit_peers *p)
{
	gantry__audit_verified__free_unpacked(p->last, NULL);
	free(p);
}
