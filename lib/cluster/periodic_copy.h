/* What is true of the periodic copy of a domain, whichever program asks. Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/model.pb-c.h"

#define PERIODIC_EVERY_S_MIN 5
#define PERIODIC_S_MAX (30 * 86400)

/* Returns how much of the domain's work its copy lacks at this time of the wall clock. The copy must be complete. */
static inline uint64_t periodic_lacks_ms(const Gantry__Domain *d, uint64_t now_ms)
{
	uint64_t until = *d->host && !d->disks_only ? now_ms : d->copy->ended_ms;

	return until > d->copy->time_ms ? until - d->copy->time_ms : 0;
}

/* Returns whether a failover may use the copy at this time, without an administrator. */
static inline bool periodic_is_allowed(const Gantry__Domain *d, uint64_t now_ms)
{
	return d->copy->time_ms && d->copy->may_lose_s && periodic_lacks_ms(d, now_ms) <= d->copy->may_lose_s * 1000ull;
}
