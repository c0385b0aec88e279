/* Whether a guest has hung, judged by its guest agent: pure. A guest has hung if its agent has answered before, and
 * then not for the time that the policy allows, although it was asked and the vCPUs ran. Time in which gantry-agent
 * itself did not run does not count. */
#pragma once

#include <stdint.h>

#define GUEST_WATCH_QUERY_MS 5000	/* between two questions */
#define GUEST_WATCH_QUERY_LEAST_MS 1000 /* if the policy's time is short */
#define GUEST_WATCH_QUERIES 2		/* at least this many questions without an answer */
#define GUEST_WATCH_GAP_MS 1000		/* between two calls; after a longer gap this agent itself did not run */

struct guest_watch {
	bool heard;
	uint64_t heard_at_ms; /* moved forward by time that does not count */
	uint64_t seen_at_ms;
	unsigned pending;
};
/* Starts over: the guest restarts (a reset, another QEMU), or its agent closed its port in an orderly way. */
void guest_watch_reset_liveness(struct guest_watch *w);
void guest_watch_on_ping_sent(struct guest_watch *w);
void guest_watch_on_ping_reply(struct guest_watch *w, uint64_t now_ms);
/* How often to ask, for a policy of hung_s. hung_s 0: never. */
uint32_t guest_watch_ping_interval_ms(uint32_t hung_s);
/* Called at every pass. running: the vCPUs run, and not as the source of a migration. Returns true if the guest has
 * hung. */
bool guest_watch_check_hung(struct guest_watch *w, uint64_t now_ms, bool running, uint32_t hung_s);
