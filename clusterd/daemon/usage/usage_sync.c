#include "clusterd/daemon/usage/usage_sync.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "proto/ctl.pb-c.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

#define TICK_MS 1000
#define PULL_PAUSE_MS 50 /* after each part of a pull, which leaves the disk to the log */
#define CONNECT_MS 5000
#define REPLY_MS 30000
#define RETRY_MS 10000
#define SECOND_PULL_MS 15000 /* until the second pull, for samples that were on their way during the first */
#define REGULAR_MS 600000
#define WORKERS_PER_TICK 125 /* all agents measure at the same time, so workers take turns in sending */

struct peer {
	uint32_t node_id;
	uint64_t due_ms;
	bool pulled; /* completely, since it appeared and since the last loss */
};

/* The one pull at a time. It goes through the tiers, and through each from the newest step to the oldest. */
struct pull {
	uint32_t node_id; /* 0: none */
	uint64_t losses;  /* of the store at the start */
	struct tls_context *tls;
	struct rpc_conn *conn; /* NULL: closed */
	enum { PULL_CONNECTING, PULL_IN_DB_JOB, PULL_REQUESTED, PULL_PAUSED } state;
	bool ended, complete;
	uint64_t requested_ms;
	size_t tier;
	uint64_t last_s; /* 0: the tier begins */
	Gantry__CtlUsagePull *request;
	Gantry__CtlMessage *reply;
};

struct usage_sync {
	uv_loop_t *loop;
	struct cluster_node *node;
	struct usage_store *store;
	struct peer peers[LIMIT_MEMBERS];
	size_t n_peers;
	uint64_t losses;
	Gantry__UsageSamples *gathered; /* samples of workers, until the next tick */
	Gantry__UsageSamples *unsent;	/* a worker's own */
	size_t ticks;
	struct pull pull;
	uv_timer_t timer;
	void (*on_closed)(void *data);
	void *closed_data;
};

/* ---- new samples */

static bool is_worker_host(const struct usage_sync *sync)
{
	return node_is_worker(cluster_node_state_machine(sync->node));
}

static Gantry__UsageSamples *usage_batch_new(void)
{
	return PB_NEW(Gantry__UsageSamples, gantry__usage_samples__init);
}

/* Appends the samples to *to, which may be NULL. Takes ownership of batch. */
static void append_usage_samples(Gantry__UsageSamples **to, Gantry__UsageSamples *batch)
{
	*to = *to ?: usage_batch_new();
	for (size_t i = 0; i < batch->n_samples; i++)
		PB_APPEND(*to, samples, batch->samples[i]);
	batch->n_samples = 0;
	gantry__usage_samples__free_unpacked(batch, NULL);
}

static int write_usage_samples(void *data, struct usage_db *db, uint64_t now_s, struct err *err)
{
	const Gantry__UsageSamples *batch = data;

	return usage_db_add(db, batch->samples, batch->n_samples, err);
}

static void on_usage_samples_written(void *data, int rc, const struct err *err)
{
	gantry__usage_samples__free_unpacked(data, NULL);
}

/* Takes ownership of batch, which may be NULL. */
static void store_usage_batch(struct usage_sync *sync, Gantry__UsageSamples *batch)
{
	if (batch && !usage_store_queue_job(sync->store, &(struct usage_job){USAGE_JOB_ADD, write_usage_samples,
									     on_usage_samples_written, batch}))
		gantry__usage_samples__free_unpacked(batch, NULL);
}

static void gossip_usage_samples(struct usage_sync *sync, const Gantry__UsageSamples *batch)
{
	struct buf packed = {0};

	pb_pack(batch, &packed);
	cluster_node_gossip(sync->node, SOFT_KIND_USAGE, packed.data, packed.len);
	buf_free(&packed);
}

static void drop_oldest_usage_samples(Gantry__UsageSamples *batch, size_t n)
{
	for (size_t i = 0; i < n; i++)
		gantry__usage_sample__free_unpacked(batch->samples[i], NULL);
	batch->n_samples -= n;
	memmove(batch->samples, batch->samples + n, batch->n_samples * sizeof(*batch->samples));
}

/* No host can pull what a worker has measured, so the worker keeps it until it has a member. */
static void send_unsent_usage_samples(struct usage_sync *sync)
{
	size_t turns = 1 + cluster_node_model(sync->node)->state->n_hosts / WORKERS_PER_TICK;
	Gantry__UsageSamples part;

	sync->ticks++;
	if (!sync->unsent || !sync->unsent->n_samples)
		return;
	if (sync->unsent->n_samples > LIMIT_USAGE_HELD)
		drop_oldest_usage_samples(sync->unsent, sync->unsent->n_samples - LIMIT_USAGE_HELD);
	if (!node_is_caught_up(cluster_node_state_machine(sync->node)) ||
	    (sync->ticks + cluster_node_id(sync->node)) % turns)
		return;
	part = *sync->unsent;
	part.n_samples = part.n_samples < LIMIT_USAGE_MESSAGE ? part.n_samples : LIMIT_USAGE_MESSAGE;
	gossip_usage_samples(sync, &part);
	drop_oldest_usage_samples(sync->unsent, part.n_samples);
}

static void publish_usage_samples(struct usage_sync *sync, Gantry__UsageSample *const *samples, size_t n)
{
	const struct model *model = cluster_node_model(sync->node);
	Gantry__UsageSamples *batch = usage_batch_new();
	uint64_t host = usage_series_id_of_host(model->state->cluster_uuid, cluster_node_local_host_name(sync->node));

	for (size_t i = 0; i < n; i++) {
		const Gantry__Domain *d = model_domain(model, samples[i]->domain);
		struct usage used = usage_counters_from_sample(samples[i]);

		if (d || !*samples[i]->domain)
			PB_APPEND(batch, samples,
				  usage_sample_new(d ? usage_series_id_of_domain(d->spec->uuid, d->created_ms) : host,
						   samples[i]->time_s, &used));
	}
	if (is_worker_host(sync)) {
		append_usage_samples(&sync->unsent, batch);
		return;
	}
	gossip_usage_samples(sync, batch);
	store_usage_batch(sync, batch);
}

void usage_sync_add_local_samples(struct usage_sync *sync, const Gantry__UsageSamples *samples)
{
	if (sync->on_closed || !cluster_node_id(sync->node) || !*cluster_node_model(sync->node)->state->cluster_uuid)
		return;
	for (size_t at = 0; at < samples->n_samples; at += LIMIT_USAGE_MESSAGE) {
		size_t left = samples->n_samples - at;

		publish_usage_samples(sync, samples->samples + at,
				      left < LIMIT_USAGE_MESSAGE ? left : LIMIT_USAGE_MESSAGE);
	}
}

/* Moves the samples of this series to the first `kept` ones, and returns how many those are then. */
static size_t keep_samples_of_series(Gantry__UsageSamples *batch, size_t kept, uint64_t series)
{
	for (size_t i = kept; i < batch->n_samples; i++) {
		Gantry__UsageSample *sample = batch->samples[i];

		if (sample->object != series)
			continue;
		batch->samples[i] = batch->samples[kept];
		batch->samples[kept++] = sample;
	}
	return kept;
}

static size_t keep_samples_of_domain(Gantry__UsageSamples *batch, size_t kept, const Gantry__Domain *d)
{
	return keep_samples_of_series(batch, kept, usage_series_id_of_domain(d->spec->uuid, d->created_ms));
}

void usage_sync_drop_foreign_samples(const struct model *m, const char *host, Gantry__UsageSamples *batch)
{
	size_t kept = keep_samples_of_series(batch, 0, usage_series_id_of_host(m->state->cluster_uuid, host));

	MODEL_EACH_ON (i, m, host)
		kept = keep_samples_of_domain(batch, kept, m->state->domains[i]);
	for (size_t i = 0; kept < batch->n_samples && i < m->state->n_domains; i++)
		if (strcmp(m->state->domains[i]->previous_host, host) == 0)
			kept = keep_samples_of_domain(batch, kept, m->state->domains[i]);
	while (batch->n_samples > kept)
		PB_REMOVE(batch, samples, batch->n_samples - 1);
}

void usage_sync_on_gossip(struct usage_sync *sync, uint32_t sender, const uint8_t *data, size_t len)
{
	const Gantry__Host *host = model_host_by_node_id(cluster_node_model(sync->node), sender);
	Gantry__UsageSamples *batch = sender == cluster_node_id(sync->node) || is_worker_host(sync)
					      ? NULL
					      : pb_unpack_bounded(&gantry__usage_samples__descriptor, len, data);

	if (!batch || !host || !host->worker) {
		store_usage_batch(sync, batch);
		return;
	}
	usage_sync_drop_foreign_samples(cluster_node_model(sync->node), host->name, batch);
	/* The store's queue has no capacity for a job from each worker. */
	append_usage_samples(&sync->gathered, batch);
	if (sync->gathered->n_samples >= LIMIT_USAGE_MESSAGE)
		store_usage_batch(sync, TAKE_PTR(sync->gathered));
}

/* ---- the end of a pull */

static const struct peer *find_usage_sync_peer(const struct usage_sync *sync, uint32_t node_id)
{
	for (size_t i = 0; i < sync->n_peers; i++)
		if (sync->peers[i].node_id == node_id)
			return &sync->peers[i];
	return NULL;
}

static void on_usage_sync_tick(uv_timer_t *timer);

static void on_usage_sync_timer_closed(uv_handle_t *handle)
{
	struct usage_sync *sync = handle->data;

	sync->on_closed(sync->closed_data);
}

static void drop_usage_pull_messages(struct pull *p)
{
	if (p->request)
		gantry__ctl_usage_pull__free_unpacked(TAKE_PTR(p->request), NULL);
	if (p->reply)
		gantry__ctl_message__free_unpacked(TAKE_PTR(p->reply), NULL);
}

/* Closes the connection. Called again when that is done, and when a job of the pull has ended. */
static void end_usage_history_pull(struct usage_sync *sync)
{
	struct pull *p = &sync->pull;
	struct peer *peer = (struct peer *)find_usage_sync_peer(sync, p->node_id);
	bool complete = p->complete && p->losses == usage_store_data_loss_count(sync->store);

	if (p->conn && !p->ended)
		rpc_conn_close(p->conn, NULL);
	p->ended = true;
	if (p->conn || p->state == PULL_IN_DB_JOB)
		return;
	if (peer) {
		peer->due_ms = uv_now(sync->loop) + (!complete ? RETRY_MS : peer->pulled ? REGULAR_MS : SECOND_PULL_MS);
		peer->pulled |= complete;
	}
	drop_usage_pull_messages(p);
	tls_context_free(p->tls);
	*p = (struct pull){0};
	if (sync->on_closed)
		uv_close((uv_handle_t *)&sync->timer, on_usage_sync_timer_closed);
	else
		uv_timer_start(&sync->timer, on_usage_sync_tick, PULL_PAUSE_MS, TICK_MS);
}

/* ---- a pull */

static void start_usage_pull_job(struct usage_sync *sync, const struct usage_job *job)
{
	if (usage_store_queue_job(sync->store, job))
		sync->pull.state = PULL_IN_DB_JOB;
	else
		end_usage_history_pull(sync);
}

/* Returns whether the pull goes on after a job. */
static bool finish_usage_pull_job(struct usage_sync *sync, int rc)
{
	sync->pull.state = PULL_PAUSED;
	if (rc == 0 && !sync->pull.ended)
		return true;
	end_usage_history_pull(sync);
	return false;
}

static int compute_usage_digests(void *data, struct usage_db *db, uint64_t now_s, struct err *err)
{
	return usage_db_list_interval_digests(db, ((struct usage_sync *)data)->pull.request, err);
}

static void on_usage_digests_ready(void *data, int rc, const struct err *err)
{
	struct usage_sync *sync = data;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;

	if (!finish_usage_pull_job(sync, rc))
		return;
	m.id = 1;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_USAGE_PULL;
	m.usage_pull = sync->pull.request;
	sync->pull.state = PULL_REQUESTED;
	sync->pull.requested_ms = uv_now(sync->loop);
	rpc_send_message(sync->pull.conn, FRAME_CTL, &m.base);
}

static void request_next_usage_range(struct usage_sync *sync)
{
	struct pull *p = &sync->pull;
	const struct usage_tier *tier = &usage_tiers[p->tier];
	uint64_t now_s = clock_wall_ms() / 1000, back_s = tier->kept_s + tier->step_s;

	drop_usage_pull_messages(p);
	p->request = PB_NEW(Gantry__CtlUsagePull, gantry__ctl_usage_pull__init);
	p->request->step_s = tier->step_s;
	p->request->first_s = now_s > back_s ? now_s - back_s : 0;
	p->request->last_s = p->last_s ? p->last_s : now_s;
	start_usage_pull_job(sync,
			     &(struct usage_job){USAGE_JOB_READ, compute_usage_digests, on_usage_digests_ready, sync});
}

static int merge_usage_samples(void *data, struct usage_db *db, uint64_t now_s, struct err *err)
{
	const struct pull *p = &((struct usage_sync *)data)->pull;
	const Gantry__CtlUsagePulled *got = p->reply->usage_pulled;

	return usage_db_merge(db, p->request->step_s, got->samples, got->n_samples, err);
}

static void on_usage_samples_merged(void *data, int rc, const struct err *err)
{
	struct usage_sync *sync = data;
	struct pull *p = &sync->pull;

	if (!finish_usage_pull_job(sync, rc))
		return;
	p->last_s = p->reply->usage_pulled->last_s;
	p->tier += p->last_s == 0;
	p->complete = p->tier == USAGE_TIERS;
	if (p->complete)
		end_usage_history_pull(sync);
	else
		uv_timer_start(&sync->timer, on_usage_sync_tick, PULL_PAUSE_MS, TICK_MS);
}

static void on_usage_pull_open(struct rpc_conn *conn, void *data)
{
	struct usage_sync *sync = data;

	if (!sync->pull.ended)
		request_next_usage_range(sync);
}

static void on_usage_pull_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct usage_sync *sync = data;
	struct pull *p = &sync->pull;
	Gantry__CtlMessage *m;

	if (p->ended || p->state != PULL_REQUESTED)
		return;
	m = p->reply = pb_unpack_bounded(&gantry__ctl_message__descriptor, frame->len, frame->payload);
	if (!m || m->body_case != GANTRY__CTL_MESSAGE__BODY_USAGE_PULLED) {
		/* A host that cannot read its file has no history. */
		p->complete =
			m && m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR && m->error->status == STATUS(FAILED);
		end_usage_history_pull(sync);
	} else if (m->usage_pulled->n_samples == 0) {
		on_usage_samples_merged(sync, 0, NULL);
	} else {
		start_usage_pull_job(
			sync, &(struct usage_job){USAGE_JOB_MERGE, merge_usage_samples, on_usage_samples_merged, sync});
	}
}

static void on_usage_pull_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct usage_sync *sync = data;

	if (rc < 0 && !sync->pull.ended)
		log_info("usage history of node %u: %s", sync->pull.node_id, err->text);
	sync->pull.conn = NULL;
	end_usage_history_pull(sync);
}

static void start_usage_history_pull(struct usage_sync *sync, const Gantry__Host *host)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = on_usage_pull_open, .on_frame = on_usage_pull_frame, .on_close = on_usage_pull_close};
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);
	struct pull *p = &sync->pull;
	struct err err = {0};

	*p = (struct pull){.node_id = host->node_id, .losses = usage_store_data_loss_count(sync->store)};
	/* Loaded each time, because the files are created when the host joins, and may change. */
	if (tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &p->tls, &err) < 0 ||
	    rpc_connect_tls(sync->loop, addresses, PORT_CTL, p->tls, host->name, CONNECT_MS, 1u << FRAME_CTL,
			    &callbacks, sync, &p->conn, &err) < 0)
		on_usage_pull_close(NULL, -1, &err, sync);
}

/* ---- when to pull */

static struct clog_status current_cluster_members(const struct usage_sync *sync)
{
	struct clog_status st;

	node_clog_status(cluster_node_state_machine(sync->node), &st);
	/* A worker has no history, and pulls nothing. */
	if (is_worker_host(sync))
		st.n_members = 0;
	return st;
}

/* A member that was away comes back as a new peer. */
void usage_sync_update_members(struct usage_sync *sync)
{
	struct clog_status st = current_cluster_members(sync);
	bool lost = sync->losses != usage_store_data_loss_count(sync->store);
	uint64_t retry_ms = uv_now(sync->loop) + RETRY_MS;
	struct peer peers[LIMIT_MEMBERS];
	size_t n = 0;

	for (size_t i = 0; i < st.n_members && n < LIMIT_MEMBERS; i++) {
		const struct peer *known = find_usage_sync_peer(sync, st.members[i]);

		if (st.members[i] != cluster_node_id(sync->node))
			peers[n++] = known ? *known : (struct peer){.node_id = st.members[i]};
	}
	for (size_t i = 0; i < n; i++) {
		sync->peers[i] = peers[i];
		sync->peers[i].pulled &= !lost;
		if (lost && peers[i].due_ms > retry_ms)
			sync->peers[i].due_ms = retry_ms;
	}
	sync->n_peers = n;
	sync->losses = usage_store_data_loss_count(sync->store);
}

static void on_usage_sync_tick(uv_timer_t *timer)
{
	struct usage_sync *sync = timer->data;
	struct pull *p = &sync->pull;
	uint64_t now = uv_now(sync->loop);

	send_unsent_usage_samples(sync);
	store_usage_batch(sync, TAKE_PTR(sync->gathered));
	usage_sync_update_members(sync);
	if (p->node_id && (!find_usage_sync_peer(sync, p->node_id) ||
			   (p->state == PULL_REQUESTED && now - p->requested_ms > REPLY_MS)))
		end_usage_history_pull(sync);
	else if (p->node_id && p->state == PULL_PAUSED && !p->ended)
		request_next_usage_range(sync);
	for (size_t i = 0; !p->node_id && i < sync->n_peers; i++) {
		const Gantry__Host *host =
			model_host_by_node_id(cluster_node_model(sync->node), sync->peers[i].node_id);

		if (host && now >= sync->peers[i].due_ms)
			start_usage_history_pull(sync, host);
	}
}

char *usage_sync_missing_data_reason(const struct usage_sync *sync)
{
	const char *host = cluster_node_local_host_name(sync->node), *error = usage_store_error(sync->store);
	struct clog_status st = current_cluster_members(sync);

	if (*error)
		return str_printf("%s cannot store measurements; ask another host. %s", host, error);
	if (!node_is_caught_up(cluster_node_state_machine(sync->node)))
		return str_printf("%s has no quorum, and lacks the newest measurements of other hosts", host);
	for (size_t i = 0; i < st.n_members; i++) {
		const struct peer *peer = find_usage_sync_peer(sync, st.members[i]);

		if (st.members[i] != cluster_node_id(sync->node) &&
		    (!peer || !peer->pulled || sync->losses != usage_store_data_loss_count(sync->store)))
			return str_printf("%s is still copying what it has missed from the other hosts", host);
	}
	return NULL;
}

/* ---- start and end */

struct usage_sync *usage_sync_new(uv_loop_t *loop, struct cluster_node *node, struct usage_store *store)
{
	struct usage_sync *sync = mem_alloc(sizeof(*sync));

	sync->loop = loop;
	sync->node = node;
	sync->store = store;
	uv_timer_init(loop, &sync->timer);
	sync->timer.data = sync;
	uv_timer_start(&sync->timer, on_usage_sync_tick, TICK_MS, TICK_MS);
	return sync;
}

void usage_sync_close(struct usage_sync *sync, void (*on_closed)(void *data), void *data)
{
	sync->on_closed = on_closed;
	sync->closed_data = data;
	uv_timer_stop(&sync->timer);
	store_usage_batch(sync, TAKE_PTR(sync->gathered));
	end_usage_history_pull(sync);
}

void usage_sync_free(struct usage_sync *sync)
{
	gantry__usage_samples__free_unpacked(sync->unsent, NULL);
	free(sync);
}

const char *usage_sync_store_error(const struct usage_sync *sync)
{
	return usage_store_error(sync->store);
}
