/* Derives views of the group from corosync's callbacks. Pure. A view is the members together with their ring. corosync
 * reports the two in separate callbacks, the members first:
 *   - If nodes were added or lost, the new ring has not been reported yet. The view waits for it, and so does every
 *     message that is delivered meanwhile, for at most CPG_VIEW_HOLD_MS.
 *   - If only a process has started or ended and no ring is awaited, the view is delivered at once.
 *   - A new ring with the same members is a new view, which is delivered at once.
 * The id of a view is a hash of the ring's id, the sorted (node, pid) of the members and, within a ring, the processes
 * that have just started or ended. It is the same on all members. Without the last part, members B and C would have
 * the same id before A joins and after A has left. The arguments of a sink are valid during the call. Limit: if more
 * than LIMIT_CPG_HELD_BYTES wait, the view is delivered without the new ring. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define CPG_VIEW_HOLD_MS 200

struct cpg_view;

struct cpg_view_member {
	uint32_t node, pid;
};

struct cpg_view_sink {
	/* members: node ids, ascending, each once. */
	void (*on_view)(void *data, uint64_t id, const uint32_t *members, size_t n);
	void (*on_message)(void *data, uint32_t sender, const uint8_t *message, size_t len);
};

struct cpg_view *cpg_view_new(const struct cpg_view_sink *sink, void *data);
struct cpg_view *cpg_view_free(struct cpg_view *view);
/* Resets everything, as for a new connection. */
void cpg_view_reset(struct cpg_view *view);

/* What has changed the members. nodes: a node has joined or left with the reason NODEUP or NODEDOWN. The processes
 * do not matter then, because a new ring follows, and its parts would receive different ones. */
struct cpg_view_change {
	bool nodes;
	const struct cpg_view_member *joined, *left;
	size_t n_joined, n_left;
};

void cpg_view_on_confchg(struct cpg_view *view, const struct cpg_view_member *members, size_t n,
			 const struct cpg_view_change *change, uint64_t now_ms);
void cpg_view_on_ring(struct cpg_view *view, uint32_t node, uint64_t seq);
void cpg_view_on_message(struct cpg_view *view, uint32_t sender, const uint8_t *message, size_t len);
/* Delivers a view whose ring is late. Call this only when corosync has nothing more to deliver. */
void cpg_view_deliver_if_ring_late(struct cpg_view *view, uint64_t now_ms);
bool cpg_view_is_waiting_for_ring(const struct cpg_view *view);
