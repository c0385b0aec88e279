/* Writes the usage history of a whole year, as clusterd would have it now; for tools/bench api.
 *
 *     usage_load FILE < DOMAINS        each line: UUID CREATED_MS
 *
 * The domains never stop, are spread over HOSTS, and have all devices busy: from a tenth to ten times an ordinary
 * server's load. Each step is written host by host. The last minutes are added as new measurements. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "clusterd/store/usage_db.h"
#include "lib/base/limits.h"

#define HOSTS 10
#define LIVE_S 300

static uint64_t objects[LIMIT_DOMAINS];
static size_t n_objects;

static void check(int rc, const struct err *err)
{
	if (rc == 0)
		return;
	fprintf(stderr, "usage_load: %s\n", err->text);
	exit(1);
}

static Gantry__UsageSample *sample(uint64_t object, uint64_t time_s, uint32_t step_s)
{
	/* In a second. */
	static const uint64_t ordinary[USAGE_SUMS] = {
		[USAGE_CPU_MS] = 400,	     [USAGE_RECEIVED_BYTES] = 500000, [USAGE_SENT_BYTES] = 800000,
		[USAGE_READ_BYTES] = 900000, [USAGE_WRITTEN_BYTES] = 600000,  [USAGE_READS] = 40,
		[USAGE_WRITES] = 60,	     [USAGE_READ_US] = 30000,	      [USAGE_WRITE_US] = 70000,
	};
	static const uint64_t tenths[] = {1, 3, 10, 30, 100};
	struct usage_reading before = {.at_ms = 1}, now = {.at_ms = 1 + step_s * 1000ull};

	for (size_t i = 0; i < USAGE_SUMS; i++)
		now.value[i] = ordinary[i] * step_s * tenths[object % 5] * (uint64_t)(500 + rand() % 1000) / 10000;
	now.value[USAGE_CPUS] = 8;
	now.value[USAGE_MEMORY_MIB] = 16384;
	now.value[USAGE_MEMORY_USED_MIB] = 8192 + (uint64_t)rand() % 8192;
	struct usage used = usage_counters_delta(&before, &now);

	return usage_sample_new(object, time_s, &used);
}

static void write_step(struct usage_db *db, uint32_t step_s, uint64_t time_s, bool live)
{
	static Gantry__UsageSample *samples[LIMIT_DOMAINS];
	struct err err;

	for (size_t host = 0; host < HOSTS; host++) {
		size_t n = 0;

		for (size_t i = host; i < n_objects; i += HOSTS)
			samples[n++] = sample(objects[i], time_s, step_s);
		check(live ? usage_db_add(db, samples, n, &err) : usage_db_merge(db, step_s, samples, n, &err), &err);
		while (n > 0)
			gantry__usage_sample__free_unpacked(samples[--n], NULL);
	}
}

int main(int argc, char **argv)
{
	uint64_t now_s = (uint64_t)time(NULL) / USAGE_STEP_S * USAGE_STEP_S, created_ms;
	struct usage_db *db;
	struct err err;
	char uuid[40];

	if (argc != 2) {
		fputs("usage: usage_load FILE < DOMAINS\n", stderr);
		return 2;
	}
	while (n_objects < LIMIT_DOMAINS && scanf("%39s %" SCNu64, uuid, &created_ms) == 2)
		objects[n_objects++] = usage_series_id_of_domain(uuid, created_ms);
	check(usage_db_open(argv[1], &db, &err), &err);
	for (uint64_t time_s = now_s - USAGE_KEPT_S; time_s < now_s; time_s += USAGE_STEP_S) {
		for (const struct usage_tier *t = usage_tiers; t < usage_tiers + USAGE_TIERS; t++)
			if (time_s % t->step_s == 0 && time_s + t->kept_s >= now_s && time_s + LIVE_S < now_s)
				write_step(db, t->step_s, time_s, false);
		if (time_s + LIVE_S >= now_s)
			write_step(db, USAGE_STEP_S, time_s, true);
		if (time_s % 86400 == 0)
			check(usage_db_expire_and_commit(db, time_s, &err), &err);
	}
	check(usage_db_expire_and_commit(db, now_s, &err), &err);
	usage_db_close(db);
	return 0;
}
