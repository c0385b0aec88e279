/* A member applies a command a little later than the leader, and seconds later if its connection has just failed. If it
 * refused a token in that time, the client would discard it. So a request whose credentials depend on the newest state
 * waits until this host has applied everything that the leader had committed when the request arrived. This is
 * ReadIndex (D. Ongaro, "Consensus: Bridging Theory and Practice", section 6.4), without the leader's heartbeat round.
 *
 * The senders are not authenticated. Therefore nothing is written to the log, the waiting requests are limited, and
 * they share one call to the leader. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/request_queue.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_call.h"

#define WAIT_MS 4000 /* longer than the log's fallback to corosync, shorter than clusterctl waits for an endpoint */
#define POLL_MS 25   /* also the least time between two calls */
/* Their connections are not read, so they count against the limits even if they were closed. */
#define WAITING_MAX 128

/* Exists while requests wait. */
struct api_read_barrier {
	struct api *api;
	uv_timer_t timer;
	struct rpc_call *call;
	uint32_t called; /* node ID of its server */
};

static const Gantry__Host *known_leader(const struct api *api)
{
	return model_host_by_node_id(api__model(api), api__model(api)->state->leader);
}

static bool is_own_host(const struct api *api, const Gantry__Host *host)
{
	return host && strcmp(host->name, api->config.host) == 0;
}

static bool has_caught_up(const struct api *api, const struct api_read_wait *wait)
{
	if (wait->state == READ_INDEX_KNOWN)
		return api__model(api)->state->applied_index >= wait->index;
	return is_own_host(api, known_leader(api)) && api->ops.is_current(api->data);
}

/* Handles the requests whose wait is over, for one time slice. */
static void resume_waiting_requests(struct api *api)
{
	uint64_t slice_end_ns = uv_hrtime() + REQUEST_QUEUE_SLICE_MS * UINT64_C(1000000);

	/* A request may free its own client. */
	for (struct api_client *c = api->clients, *next; c && uv_hrtime() < slice_end_ns; c = next) {
		struct api_read_wait wait = c->read_wait;

		next = c->next;
		if (c->closing || !wait.parked.packed.len ||
		    (!has_caught_up(api, &wait) && uv_now(api->loop) < wait.deadline_ms))
			continue;
		c->read_wait = (struct api_read_wait){0};
		c->state_may_lag = !has_caught_up(api, &wait);
		rpc_conn_pause_reading(c->conn, false);
		wait.resume(c, request_unpack_parked(&wait.parked));
		buf_free(&wait.parked.packed);
	}
}

static void on_read_index_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct api_read_barrier *b = data;
	bool valid = reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_STATUS && reply->status->quorate;

	b->call = NULL;
	for (struct api_client *c = b->api->clients; c; c = c->next) {
		if (c->read_wait.state != READ_INDEX_REQUESTED)
			continue;
		c->read_wait.state = valid ? READ_INDEX_KNOWN : READ_INDEX_NEEDED;
		c->read_wait.index = valid ? reply->status->commit_index : 0;
	}
	resume_waiting_requests(b->api);
}

/* Requests that arrive during the call need the next one: this reply may be older than they are. */
static void request_read_index(struct api_read_barrier *b, const Gantry__Host *leader)
{
	struct api *api = b->api;
	_cleanup_free_ char *addresses = HOST_ADDRESSES(leader);
	const struct rpc_call_options options = {.address = addresses,
						 .port = api->config.port,
						 .host = leader->name,
						 .tls = api->tls,
						 .connect_ms = WAIT_MS,
						 .timeout_ms = WAIT_MS,
						 .idempotent = true};
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlStatusRequest body = GANTRY__CTL_STATUS_REQUEST__INIT;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST;
	message.status_request = &body;
	for (struct api_client *c = api->clients; c; c = c->next)
		if (c->read_wait.state == READ_INDEX_NEEDED)
			c->read_wait.state = READ_INDEX_REQUESTED;
	b->called = leader->node_id;
	b->call = rpc_call(api->loop, &options, &message, on_read_index_reply, b);
}

/* Counts the requests that wait; only_unasked: for the next call. */
static size_t count_waiting_requests(const struct api *api, bool only_unasked)
{
	size_t n = 0;

	for (const struct api_client *c = api->clients; c; c = c->next)
		n += !c->closing &&
		     (only_unasked ? c->read_wait.state == READ_INDEX_NEEDED : c->read_wait.parked.packed.len > 0);
	return n;
}

static void on_read_barrier_closed(uv_handle_t *timer)
{
	struct api_read_barrier *b = timer->data;
	struct api *api = b->api;

	free(b);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void on_read_barrier_timer(uv_timer_t *timer)
{
	struct api_read_barrier *b = timer->data;
	struct api *api = b->api;
	const Gantry__Host *leader;

	resume_waiting_requests(api);
	leader = known_leader(api);
	if (b->call) {
		if (api->closing || api__model(api)->state->leader != b->called)
			rpc_call_cancel(b->call);
	} else if (!count_waiting_requests(api, false)) {
		api->read_barrier = NULL;
		uv_close((uv_handle_t *)timer, on_read_barrier_closed);
	} else if (leader && !is_own_host(api, leader) && count_waiting_requests(api, true)) {
		request_read_index(b, leader);
	}
}

bool api__defer_until_caught_up(struct api_client *client, Gantry__CtlMessage *m, const struct frame *frame,
				api_request_handler *resume)
{
	struct api *api = client->api;

	client->state_may_lag = false;
	if (api->config.worker || !api->tls || !api__authentication_needs_newest_state(client, m) ||
	    !known_leader(api) || is_own_host(api, known_leader(api)) || !api->ops.is_current(api->data))
		return false;
	if (client->read_wait.parked.packed.len || count_waiting_requests(api, false) >= WAITING_MAX) {
		client->state_may_lag = true;
		return false;
	}
	if (!api->read_barrier) {
		api->read_barrier = mem_alloc(sizeof(*api->read_barrier));
		api->read_barrier->api = api;
		uv_timer_init(api->loop, &api->read_barrier->timer);
		api->read_barrier->timer.data = api->read_barrier;
		uv_timer_start(&api->read_barrier->timer, on_read_barrier_timer, 0, POLL_MS);
		api->pending++;
	}
	client->read_wait = (struct api_read_wait){
		.state = READ_INDEX_NEEDED, .deadline_ms = uv_now(api->loop) + WAIT_MS, .resume = resume};
	client->read_wait.parked = request_park(m, frame);
	rpc_conn_pause_reading(client->conn, true);
	return true;
}
