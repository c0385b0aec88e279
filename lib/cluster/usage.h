/* What a host or domain has used in some time, and the steps in which the history keeps it. Everything is a sum over
 * the measured time, so that samples of any length and of several hosts can be added. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "proto/usage.pb-c.h"

/* The order is that of UsageSample.sums and of the columns in clusterd/store/usage_db.c. */
enum usage_sum {
	USAGE_MEASURED_MS,
	/* Levels, multiplied by the measured milliseconds. */
	USAGE_CPUS,
	USAGE_MEMORY_MIB,
	USAGE_MEMORY_USED_MIB,
	/* Counters. */
	USAGE_CPU_MS,
	USAGE_RECEIVED_BYTES,
	USAGE_SENT_BYTES,
	USAGE_READ_BYTES,
	USAGE_WRITTEN_BYTES,
	USAGE_READS,
	USAGE_WRITES,
	USAGE_READ_US, /* time that the reads took */
	USAGE_WRITE_US,
	/* A maximum, not a sum: of one CPU, in the busiest measurement. */
	USAGE_CPU_PEAK_PERMILLE,
	USAGE_SUMS
};

struct usage {
	uint64_t sum[USAGE_SUMS];
};

/* The levels and counters of a host or domain at one moment. */
struct usage_reading {
	uint64_t at_ms; /* monotonic; 0: no reading */
	uint64_t value[USAGE_SUMS];
};

#define USAGE_STEP_S 10 /* between two measurements */
#define USAGE_TIERS 5
#define USAGE_DEFAULT_S 3600
#define USAGE_KEPT_S (366 * 86400)

/* Each step is a multiple of the one before it, and starts at a multiple of its length. */
extern const struct usage_tier {
	uint32_t step_s, kept_s;
} usage_tiers[USAGE_TIERS];

/* Returns the finest tier that reaches so far back, or the last one. */
const struct usage_tier *usage_history_tier_for_age(uint64_t last_s);
/* Returns what was used between two readings. A counter that has decreased, because a device was removed, adds 0. */
struct usage usage_counters_delta(const struct usage_reading *before, const struct usage_reading *now);
void usage_accumulate_counters(struct usage *total, const struct usage *more);
/* Sums that the sample lacks are 0, and those of a newer release are ignored. */
struct usage usage_counters_from_sample(const Gantry__UsageSample *sample);
void usage_sample_set_counters(Gantry__UsageSample *sample, const struct usage *usage);
/* Creates a sample of an object's usage. Owner: caller. */
Gantry__UsageSample *usage_sample_new(uint64_t object, uint64_t time_s, const struct usage *usage);
