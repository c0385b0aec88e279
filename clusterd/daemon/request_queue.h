/* Shares the event loop among users' requests. One of them can take long: a dry run copies the whole model. So after a
 * time slice the others wait for the loop's next turn, and the log, the agent and the watchdog are served in between.
 * Waiting requests are handled round robin by token, and those of one client in their order. */
#pragma once

#include <uv.h>

#include "lib/base/buf.h"
#include "lib/rpc/frame.h"
#include "proto/ctl.pb-c.h"

#define REQUEST_QUEUE_SLICE_MS 50

/* A request that waits, here or elsewhere, before its sender is authenticated. It is kept as it was received, because
 * unpacking can multiply a size by hundreds. Empty: none. Free it with buf_free(). */
struct parked_request {
	struct buf packed;
};

/* Frees the request, and returns a copy of `frame`, from which it was unpacked. */
struct parked_request request_park(Gantry__CtlMessage *request, const struct frame *frame);
/* Returns the request, and leaves `parked` as it is. Owner: caller. */
Gantry__CtlMessage *request_unpack_parked(const struct parked_request *parked);

struct request_queue;
/* Takes ownership of the request. frame: what it was unpacked from; borrowed. */
typedef void (*request_handler)(void *client, Gantry__CtlMessage *request, const struct frame *frame, bool has_waited);

/* Owner: caller, until request_queue_close(). */
struct request_queue *request_queue_new(uv_loop_t *loop, request_handler handle);
/* Takes ownership of the request. frame: what it was unpacked from; borrowed. Returns true if it has to wait: the
 * caller then stops reading from the client. One without a token only waits behind those of its client. */
bool request_queue_submit(struct request_queue *q, void *client, Gantry__CtlMessage *request,
			  const struct frame *frame);
/* Frees the client's waiting requests. */
void request_queue_drop_client(struct request_queue *q, const void *client);
/* All clients have to be dropped before. */
void request_queue_close(struct request_queue *q);
