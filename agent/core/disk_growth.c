#include "agent/core/disk_growth.h"

#define MIB (1ull << 20)
#define LEAST_BYTES (64 * MIB)
#define SCARCE_BYTES (32 * MIB) /* size of an extension while the pool is nearly full */
#define STEP_MAX_BYTES (1024 * MIB)
#define RATE_MAX (64 * 1024 * MIB)
#define SAFETY 3 /* capacity to keep, in multiples of what the guest is expected to write during one extension */
#define RATE_WINDOW_MS 100 /* a write rate measured over less time is not used */
#define INITIAL_EXTEND_MS 1000
#define DECAY_DIVISOR 4 /* a lower measurement changes the estimate by only a quarter */

static uint64_t max_u64(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* The estimate follows a higher measurement at once, and a lower one slowly. */
static uint64_t update_disk_growth_estimate(uint64_t known, uint64_t now)
{
	return now >= known ? now : known - (known - now) / DECAY_DIVISOR;
}

static void measure_disk_write_rate(struct disk_growth *g, uint64_t end_bytes, uint64_t now_ms)
{
	uint64_t ms = now_ms - g->seen_ms, written = end_bytes > g->end_bytes ? end_bytes - g->end_bytes : 0;

	if (g->seen_ms != 0 && ms < RATE_WINDOW_MS)
		return;
	if (g->seen_ms != 0)
		g->rate = update_disk_growth_estimate(g->rate, min_u64(written / ms * 1000, RATE_MAX));
	g->seen_ms = now_ms;
	g->end_bytes = end_bytes;
}

void disk_growth_record_extend_time(struct disk_growth *g, uint64_t ms)
{
	g->takes_ms = update_disk_growth_estimate(g->takes_ms, ms);
}

/* A step is half of the current size: small volumes stay small, and large ones are not extended all the time. */
static uint64_t thin_disk_extension_bytes(uint64_t device_bytes)
{
	return min_u64(max_u64(device_bytes / 2, LEAST_BYTES), STEP_MAX_BYTES);
}

struct disk_plan disk_growth_plan_extension(struct disk_growth *g, const struct disk_capacity *capacity,
					    uint64_t now_ms)
{
	uint64_t takes_ms = g->takes_ms != 0 ? g->takes_ms : INITIAL_EXTEND_MS, reserve;
	struct disk_plan plan = {0};

	measure_disk_write_rate(g, capacity->end_bytes, now_ms);
	reserve = max_u64(g->rate * takes_ms / 1000 * SAFETY, thin_disk_extension_bytes(capacity->device_bytes) / 2);
	/* QEMU reads a threshold of 0 as "none". */
	plan.report_at = capacity->device_bytes > reserve ? capacity->device_bytes - reserve : 1;
	if (capacity->end_bytes <= plan.report_at)
		return plan;
	plan.grow_to = capacity->scarce ? capacity->device_bytes + SCARCE_BYTES
					: max_u64(capacity->end_bytes + reserve, capacity->device_bytes) +
						  thin_disk_extension_bytes(capacity->device_bytes);
	return plan;
}
