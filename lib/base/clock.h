/* The system's clocks. The functions are inline, so that tools/check-pure finds a pure library that reads one. */
#pragma once

#include <stdint.h>
#include <time.h>

/* Returns the time of a clock of clock_gettime(2). */
static inline uint64_t clock_ns(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* The time since 1970. It jumps when the clock is set: use it for timestamps, not for timeouts. */
static inline uint64_t clock_wall_us(void)
{
	return clock_ns(CLOCK_REALTIME) / 1000;
}

static inline uint64_t clock_wall_ms(void)
{
	return clock_ns(CLOCK_REALTIME) / 1000000;
}

/* The time since the boot, for durations and timeouts. It stands still while the host is suspended. */
static inline uint64_t clock_monotonic_ns(void)
{
	return clock_ns(CLOCK_MONOTONIC);
}

static inline uint64_t clock_monotonic_us(void)
{
	return clock_monotonic_ns() / 1000;
}

static inline uint64_t clock_monotonic_ms(void)
{
	return clock_monotonic_ns() / 1000000;
}

/* The time since the boot, including suspension: for deadlines on which other hosts rely. */
static inline uint64_t clock_boot_ms(void)
{
	return clock_ns(CLOCK_BOOTTIME) / 1000000;
}
