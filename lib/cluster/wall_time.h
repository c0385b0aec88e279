/* Times that were read from a wall clock, which may have been wrong. All are milliseconds since 1970. Pure. */
#pragma once

#include <stdint.h>

#define WALL_TIME_SKEW_MS 600000 /* up to this, a time in the future is taken for the difference between two hosts */

/* Returns whether one of the two clocks was wrong. now_ms 0: it is unknown. */
static inline bool wall_time_is_future(uint64_t time_ms, uint64_t now_ms)
{
	return now_ms && time_ms > now_ms + WALL_TIME_SKEW_MS;
}

/* Returns when something was done last, or 0 (never) if that is in the future: it must not put off the next time. */
static inline uint64_t wall_time_or_never(uint64_t time_ms, uint64_t now_ms)
{
	return wall_time_is_future(time_ms, now_ms) ? 0 : time_ms;
}

/* Returns the later of two times, leaving out those in the future; 0 if both are. */
static inline uint64_t wall_time_latest(uint64_t a_ms, uint64_t b_ms, uint64_t now_ms)
{
	uint64_t a = wall_time_or_never(a_ms, now_ms), b = wall_time_or_never(b_ms, now_ms);

	return a > b ? a : b;
}

/* Returns whether periodic work that was done at last_ms is due again. */
static inline bool wall_time_is_due(uint64_t last_ms, uint64_t interval_ms, uint64_t now_ms)
{
	return wall_time_or_never(last_ms, now_ms) + interval_ms <= now_ms;
}
