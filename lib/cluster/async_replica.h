/* What is true of the asynchronous replica of a domain, whichever program asks. Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/model.pb-c.h"

#define ASYNC_REPLICA_EVERY_S_MIN 5
#define ASYNC_REPLICA_S_MAX (30 * 86400)

/* Returns how much of the domain's work its replica lacks at this time of the wall clock. The replica must be complete.
 */
static inline uint64_t async_replica_lag_ms(const Gantry__Domain *d, uint64_t now_ms)
{
	uint64_t until = *d->host && !d->disks_only ? now_ms : d->replica->ended_ms;

	return until > d->replica->time_ms ? until - d->replica->time_ms : 0;
}

/* Returns whether a failover may use the replica at this time, without an administrator. */
static inline bool async_replica_can_fail_over(const Gantry__Domain *d, uint64_t now_ms)
{
	return d->replica->time_ms && d->replica->rpo_s &&
	       async_replica_lag_ms(d, now_ms) <= d->replica->rpo_s * 1000ull;
}
