/* When a pool counts as nearly full. The cluster warns then, before guests are paused for lack of space. Pure. */
#pragma once

#include <stdbool.h>

#include "proto/agent.pb-c.h"

/* was: the pool counted as nearly full so far. It then needs a little more free space to be normal again, so that the
 * warning does not repeat. */
static inline bool pool_is_nearly_full(const Gantry__PoolReport *report, bool was)
{
	return report->ok && report->free_bytes < report->capacity_bytes / 10 + (was ? report->capacity_bytes / 50 : 0);
}
