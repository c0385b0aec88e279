#include "clusterd/daemon/request_queue.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/clock.h"

#define SLICE_US (REQUEST_QUEUE_SLICE_MS * 1000)

struct queued_request {
	struct queued_request *next;
	void *client;
	char *token;
	struct parked_request parked;
	uint64_t round;
};

struct request_queue {
	uv_idle_t idle;
	request_handler handle;
	struct queued_request *first; /* sorted by round */
	uint64_t round;		      /* of the last one that has left the queue */
	uint64_t used_us;	      /* of the time slice */
};

struct parked_request request_park(Gantry__CtlMessage *request, const struct frame *frame)
{
	struct parked_request parked = {0};

	buf_append(&parked.packed, frame->payload, frame->len);
	gantry__ctl_message__free_unpacked(request, NULL);
	return parked;
}

Gantry__CtlMessage *request_unpack_parked(const struct parked_request *parked)
{
	return gantry__ctl_message__unpack(NULL, parked->packed.len, parked->packed.data);
}

static void free_queued_request(struct queued_request *r)
{
	free(r->token);
	buf_free(&r->parked.packed);
	free(r);
}

static void begin_time_slice(uv_idle_t *idle)
{
	struct request_queue *q = idle->data;

	for (q->used_us = 0; q->first && q->used_us < SLICE_US;) {
		struct queued_request *r = q->first;
		const struct frame frame = {FRAME_CTL, r->parked.packed.data, r->parked.packed.len};
		const uint64_t began_us = clock_monotonic_us();

		q->first = r->next;
		q->round = r->round;
		q->handle(r->client, request_unpack_parked(&r->parked), &frame, true);
		q->used_us += clock_monotonic_us() - began_us;
		free_queued_request(r);
	}
	if (!q->first)
		uv_idle_stop(idle);
}

struct request_queue *request_queue_new(uv_loop_t *loop, request_handler handle)
{
	struct request_queue *q = mem_alloc(sizeof(*q));

	uv_idle_init(loop, &q->idle);
	q->idle.data = q;
	q->handle = handle;
	return q;
}

/* Returns the last waiting request of the same client or token, or NULL. */
static const struct queued_request *find_preceding_request(const struct request_queue *q, const void *client,
							   const char *token)
{
	const struct queued_request *found = NULL;

	for (const struct queued_request *r = q->first; r; r = r->next)
		if (r->client == client || (*token && strcmp(r->token, token) == 0))
			found = r;
	return found;
}

bool request_queue_submit(struct request_queue *q, void *client, Gantry__CtlMessage *request, const struct frame *frame)
{
	const struct queued_request *preceding = find_preceding_request(q, client, request->credential);
	const uint64_t round = (preceding ? preceding->round : q->round) + 1;
	struct queued_request **at = &q->first, *r;

	if (*request->credential ? !q->first && q->used_us < SLICE_US : !preceding) {
		const uint64_t began_us = clock_monotonic_us();

		q->handle(client, request, frame, false);
		q->used_us += clock_monotonic_us() - began_us;
		return false;
	}
	while (*at && (*at)->round <= round)
		at = &(*at)->next;
	r = mem_alloc(sizeof(*r));
	*r = (struct queued_request){
		.next = *at, .client = client, .token = str_dup(request->credential), .round = round};
	r->parked = request_park(request, frame);
	*at = r;
	uv_idle_start(&q->idle, begin_time_slice);
	return true;
}

void request_queue_drop_client(struct request_queue *q, const void *client)
{
	for (struct queued_request **at = &q->first, *r; (r = *at);) {
		if (r->client != client) {
			at = &r->next;
			continue;
		}
		*at = r->next;
		free_queued_request(r);
	}
}

static void free_request_queue(uv_handle_t *idle)
{
	free(idle->data);
}

void request_queue_close(struct request_queue *q)
{
	uv_close((uv_handle_t *)&q->idle, free_request_queue);
}
