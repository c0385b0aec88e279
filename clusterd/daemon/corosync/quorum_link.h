/* Queries corosync's votequorum. Gantry's own quorum is determined by the log, from its voters and the members of
 * the view; if the two differ, a corosync.conf is outdated, which `cluster status` shows. Only the quorum device
 * matters here as well: whether there is one, and whether this side has its vote
 * (clusterd/core/member/node_tiebreak.c). Queried every QUORUM_LINK_MS in the thread pool, because an answer may take
 * long. The connections stay open. */
#pragma once

#include <stdint.h>
#include <uv.h>

#define QUORUM_LINK_MS 1000

struct quorum_link;

struct quorum_info {
	bool known, quorate;
	bool device_configured; /* corosync.conf has quorum { device { model: ... } }, whether its daemon runs or not */
	bool device_runs;	/* corosync-qdevice is registered here and alive */
	bool device_votes;	/* and it gives this side its vote */
	char device_server[64]; /* the device's server; empty: unknown */
	/* The ring to which `quorate` belongs. votequorum counts again for each ring, and waits for the device's
	 * vote first. */
	uint32_t ring_node;
	uint64_t ring_seq;
	uint32_t expected_votes, total_votes;
};

typedef void (*quorum_link_cb)(void *data, const struct quorum_info *info);

/* Calls cb after each query, even if it has failed (`known` is false). */
struct quorum_link *quorum_link_new(uv_loop_t *loop, quorum_link_cb cb, void *data);
struct quorum_info quorum_link_info(const struct quorum_link *ql);
/* No callback is called any more. Frees ql later, on the loop. */
void quorum_link_close(struct quorum_link *ql);
