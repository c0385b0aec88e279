/* Finds out which hosts' corosync has left the ring in an orderly way (restarted, upgraded, stopped). Pure. The
 * reasons that CPG reports, as tested with corosync 3.1.7:
 *   - corosync ended by SIGTERM or corosync-cfgtool -H: its processes leave the group with the reason PROCDOWN, and a
 *     ring without the host follows some ms later;
 *   - corosync killed, or the host lost: NODEDOWN, when the token has timed out;
 *   - corosync ended while another host's token is missing: NODEDOWN, too (findings/corosync-end-in-a-broken-ring.sh);
 *   - only clusterd ended: PROCDOWN or LEAVE, and the ring does not change.
 * A host that is lost within CPG_EXITS_MS after its clusterd has ended is mistaken for the first case. It is fenced
 * later, but just as reliably. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/limits.h"

#define CPG_EXITS_MS 1500 /* a lost host leaves the ring 2.2 s after its last message, with the default token */

struct cpg_exits {
	struct {
		uint32_t node;
		uint64_t ms;
	} list[LIMIT_MEMBERS];
	size_t n;
};

/* Call this when the group's process on this node has ended, but the node was not lost. */
void cpg_exits_record_clean_leave(struct cpg_exits *e, uint32_t node, uint64_t now_ms);
/* Call this for each new ring. Returns the nodes that have left it in an orderly way; ret has capacity for
 * LIMIT_MEMBERS.
 */
size_t cpg_exits_find_clean_ring_leaves(struct cpg_exits *e, const uint32_t *members, size_t n, uint64_t now_ms,
					uint32_t *ret);
