/* Shares the event loop among users' requests. One of them can take long: a dry run copies the whole model. So after a
 * time slice the others wait for the loop's next turn, and the log, the agent and the watchdog are served in between.
 * Waiting requests are handled round robin by token, and those of one client in their order.
 * They are kept packed: their senders are not authenticated yet, and unpacking can multiply a size by hundreds. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "lib/rpc/frame.h"
#include "proto/ctl.pb-c.h"

#define REQUEST_QUEUE_SLICE_MS 50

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
