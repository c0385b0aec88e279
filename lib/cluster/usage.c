#include "lib/cluster/usage.h"

#include <stdlib.h>

#include "lib/pb/pb.h"

#define PEAK_MIN_INTERVAL_MS 900 /* the kernel counts CPU time in ticks, so shorter measurements are too coarse */

const struct usage_tier usage_tiers[USAGE_TIERS] = {
	{USAGE_STEP_S, 3600}, {120, 86400}, {600, 7 * 86400}, {3600, 31 * 86400}, {12 * 3600, USAGE_KEPT_S},
};

const struct usage_tier *usage_history_tier_for_age(uint64_t last_s)
{
	size_t i = 0;

	while (i < USAGE_TIERS - 1 && usage_tiers[i].kept_s < last_s)
		i++;
	return &usage_tiers[i];
}

struct usage usage_counters_delta(const struct usage_reading *before, const struct usage_reading *now)
{
	uint64_t ms = now->at_ms - before->at_ms;
	struct usage u = {.sum[USAGE_MEASURED_MS] = ms};

	for (size_t i = USAGE_CPUS; i < USAGE_CPU_MS; i++)
		u.sum[i] = now->value[i] * ms;
	for (size_t i = USAGE_CPU_MS; i < USAGE_CPU_PEAK_PERMILLE; i++)
		u.sum[i] = now->value[i] > before->value[i] ? now->value[i] - before->value[i] : 0;
	if (ms >= PEAK_MIN_INTERVAL_MS)
		u.sum[USAGE_CPU_PEAK_PERMILLE] = u.sum[USAGE_CPU_MS] * 1000 / ms;
	return u;
}

void usage_accumulate_counters(struct usage *total, const struct usage *more)
{
	for (size_t i = 0; i < USAGE_CPU_PEAK_PERMILLE; i++)
		total->sum[i] += more->sum[i];
	if (more->sum[USAGE_CPU_PEAK_PERMILLE] > total->sum[USAGE_CPU_PEAK_PERMILLE])
		total->sum[USAGE_CPU_PEAK_PERMILLE] = more->sum[USAGE_CPU_PEAK_PERMILLE];
}

struct usage usage_counters_from_sample(const Gantry__UsageSample *sample)
{
	struct usage u = {0};

	for (size_t i = 0; i < USAGE_SUMS && i < sample->n_sums; i++)
		u.sum[i] = sample->sums[i];
	return u;
}

void usage_sample_set_counters(Gantry__UsageSample *sample, const struct usage *usage)
{
	free(sample->sums);
	sample->sums = mem_dup(usage->sum, sizeof(usage->sum));
	sample->n_sums = USAGE_SUMS;
}

Gantry__UsageSample *usage_sample_new(uint64_t object, uint64_t time_s, const struct usage *usage)
{
	Gantry__UsageSample *sample = PB_NEW(Gantry__UsageSample, gantry__usage_sample__init);

	sample->object = object;
	sample->time_s = time_s;
	usage_sample_set_counters(sample, usage);
	return sample;
}
