/* Decides when a host is short of disk space or memory. Each limit is wider for a condition that has begun (`was`), so
 * that a value near it does not make the condition flap. Pure. */
#pragma once

#include <stdint.h>

#define PRESSURE_DISK_BYTES (UINT64_C(4) << 30)
#define PRESSURE_DISK_PERCENT 10
#define PRESSURE_INODES 1000
#define PRESSURE_MEMORY_BYTES (UINT64_C(100) << 20)
#define PRESSURE_STALL_PERCENT 10

/* A large file system is only short of space below PRESSURE_DISK_BYTES. */
static inline bool host_pressure_lacks_space(uint64_t capacity_bytes, uint64_t free_bytes, bool was)
{
	uint64_t share = capacity_bytes / 100 * PRESSURE_DISK_PERCENT;
	uint64_t least = share < PRESSURE_DISK_BYTES ? share : PRESSURE_DISK_BYTES;

	return free_bytes < least + (was ? least / 4 : 0);
}

/* File systems that allocate inodes on demand report a total of 0. */
static inline bool host_pressure_lacks_inodes(uint64_t total, uint64_t unused, bool was)
{
	return total && unused < (was ? 2 : 1) * PRESSURE_INODES;
}

static inline bool host_pressure_lacks_memory(uint64_t available_bytes, bool was)
{
	return available_bytes < (was ? 2 : 1) * PRESSURE_MEMORY_BYTES;
}

/* stalled: the share of the last minute, 0 to 1, in which all tasks that had work waited for memory. */
static inline bool host_pressure_is_thrashing(double stalled, bool was)
{
	return stalled * 100 * (was ? 2 : 1) >= PRESSURE_STALL_PERCENT;
}
