/* What the options of a drain (HostDrain) mean, for the leader, the agent and the clients. Pure. */
#pragma once

#include <stdint.h>

#include "proto/domain_state.pb-c.h"
#include "proto/host.pb-c.h"

#define DRAIN_SHUTDOWN_S_DEFAULT 180
#define DRAIN_SHUTDOWN_S_PER_GIB 1 /* in addition: a guest may have to write most of its memory to its disks */
#define DRAIN_TIME_S_MAX 3600	   /* of the options */

/* Returns whether the drain (NULL: one without options) may save or shut down domains. Somebody has to ask for that: by
 * an option about it, by a roll with that option, or by shutting the host down. */
static inline bool drain_may_stop(const Gantry__HostDrain *drain)
{
	return drain && !drain->move_only &&
	       (drain->may_stop || drain->no_move || drain->no_save || drain->shutdown_s || drain->save_s ||
		drain->going_down || drain->by_roll);
}

/* Returns how long a guest may take to shut down before it is destroyed. shutdown_s: HostDrain.shutdown_s. */
static inline uint64_t drain_shutdown_ms(uint32_t shutdown_s, uint64_t memory_bytes)
{
	return (shutdown_s ?: DRAIN_SHUTDOWN_S_DEFAULT + DRAIN_SHUTDOWN_S_PER_GIB * (memory_bytes >> 30)) * 1000ull;
}

/* The highest number stops first. Domains without a start order have it, because no domain waits for them. */
#define DRAIN_UNORDERED UINT32_MAX
static inline uint32_t drain_stop_order(const Gantry__HaPolicy *policy)
{
	return policy && policy->order ? policy->order : DRAIN_UNORDERED;
}
