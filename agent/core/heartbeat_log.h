/* What an agent has heard of the hosts that lack a quorum, and what it has written to the pools
 * (docs/internals/self-fence.md). Times are on the boot clock. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/deadlines.h"
#include "proto/agent.pb-c.h"

/* Heartbeats are read in a pool for so many hosts: each costs it an operation. */
constexpr size_t HEARTBEAT_POOL_HOSTS = 32;

/* A host's file in a pool. Stamps are random, so no earlier boot and no torn write can yield one. */
struct pool_heartbeat {
	uint64_t stamp;				 /* 0: the host sends no heartbeats */
	uint64_t accepted[HEARTBEAT_POOL_HOSTS]; /* stamps of other hosts, or 0 */
};

struct heartbeat_sender;
struct heartbeat_log {
	uint64_t since_ms;    /* all heartbeats that were accepted later are in the log */
	uint64_t accepted_ms; /* the newest of them, or since_ms: what the log of the next agent begins with */
	struct heartbeat_sender *senders;
	size_t n;
	struct {
		uint64_t stamp, sent_ms;
	} sent[DEADLINE_KILL_MS / DEADLINE_PEER_HEARTBEAT_MS]; /* a ring buffer */
	size_t n_sent;
};

void heartbeat_log_init(struct heartbeat_log *log, uint64_t since_ms);
void heartbeat_log_free(struct heartbeat_log *log);
/* Records a heartbeat from the network. Returns false if it is refused: the goal (NULL: none) has given the host up,
 * or the log is full. */
bool heartbeat_log_accept(struct heartbeat_log *log, const Gantry__SelfFenceGoal *goal, const char *host,
			  uint64_t now_ms);
/* Fills in this host's file. stamp: a new random one, or 0. Returns whether it is worth writing. */
bool heartbeat_log_fill_pool_heartbeat(struct heartbeat_log *log, uint64_t stamp, uint64_t now_ms,
				       struct pool_heartbeat *ret);
/* Records the host's file in a pool (its place in the goal), and accepts its stamp if that has just changed. Returns
 * when this host has sent the newest heartbeat that the file accepts; 0: it accepts none. */
uint64_t heartbeat_log_on_pool_read(struct heartbeat_log *log, const Gantry__SelfFenceGoal *goal, const char *host,
				    size_t pool, const struct pool_heartbeat *file, uint64_t now_ms);
/* Returns whether half of the voters lack a quorum, so that no majority exists. self: this host, which lacks one. */
bool heartbeat_log_rules_out_quorum(const struct heartbeat_log *log, const Gantry__SelfFenceGoal *goal,
				    const char *self, uint64_t now_ms);
/* Owner: caller. */
Gantry__HeardHosts *heartbeat_log_to_message(const struct heartbeat_log *log, uint64_t now_ms);
