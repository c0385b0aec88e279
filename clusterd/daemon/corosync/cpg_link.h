/* The connection to corosync's process group "gantry": joins it, delivers views and messages in the total order, sends
 * messages, and rejoins whenever corosync is back. Connecting and leaving run in the thread pool, because a hanging
 * corosync would block the loop forever. All callbacks run on the loop.
 * Limits: LIMIT_CPG_DISPATCH deliveries in one iteration of the loop; LIMIT_CPG_WINDOW own messages that were not
 * delivered back yet (libqb busy-waits if a hanging corosync gets more); LIMIT_CPG_QUEUE_BYTES in the queue. If the
 * queue is full, or nothing is delivered for CPG_LINK_SILENT_MS after sending, the link disconnects and rejoins, and
 * the log then synchronizes: a message must not get lost unnoticed. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"

#define CPG_LINK_RETRY_MS 500
#define CPG_LINK_SILENT_MS 20000

struct cpg_link;

/* The nodes whose corosync forms the ring, whether clusterd runs there or not. ended: those that have just left it
 * in an orderly way (cpg_exits.h). */
struct cpg_link_ring {
	uint32_t node; /* together with seq, the ring's id */
	uint64_t seq;
	const uint32_t *members, *ended;
	size_t n_members, n_ended;
};

struct cpg_link_callbacks {
	/* Called when connected, before joining as this node. If it returns false, the link is closed permanently. */
	bool (*on_connected)(void *data, uint32_t node_id);
	/* Called before the view of that ring. */
	void (*on_ring)(void *data, const struct cpg_link_ring *ring);
	void (*on_view)(void *data, uint64_t id, const uint32_t *members, size_t n);
	void (*on_message)(void *data, uint32_t sender, const uint8_t *message, size_t len);
	/* Called once for each loss. ended: corosync has ended; otherwise the link has disconnected itself. why: for
	 * users. */
	void (*on_disconnected)(void *data, bool ended, const char *why);
	void (*on_closed)(void *data);
};

/* Starts to connect at once. The callbacks report the result. */
struct cpg_link *cpg_link_new(uv_loop_t *loop, const struct cpg_link_callbacks *callbacks, void *data);
/* Sends a message to the group, or queues it. -ENOTCONN: this host is not in the group; -EMSGSIZE: the message exceeds
 * LIMIT_CLOG_MESSAGE_BYTES. */
int cpg_link_send(struct cpg_link *link, const uint8_t *message, size_t len);
/* Leaves the group permanently. cpg_link_close() is still needed. */
void cpg_link_leave(struct cpg_link *link);
/* Leaves the group, frees the link later, and then calls on_closed once. */
void cpg_link_close(struct cpg_link *link);
