/* When a pool counts as nearly full. The cluster warns then, before guests are paused for lack of space. Pure. */
#pragma once

#include "proto/agent.pb-c.h"

/* was: it counted as nearly full so far. It then needs a little more free space to be normal again, so that the
 * warning does not repeat. */
static inline bool storage_is_nearly_full(uint64_t capacity_bytes, uint64_t free_bytes, bool was)
{
	return free_bytes < capacity_bytes / 10 + (was ? capacity_bytes / 50 : 0);
}

static inline bool pool_is_nearly_full(const Gantry__PoolReport *report, bool was)
{
	return report->ok && storage_is_nearly_full(report->capacity_bytes, report->free_bytes, was);
}
