/* Predictions for the guests that test_convergence.c simulates step by step. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "migrate/prediction.h"

#define MIB (1024.0 * 1024)

struct guest {
	const char *name;
	double ram_mib, set_mib, writes_mib_s, link_mib_s, empty_mib, empty_mib_s;
	struct convergence_limits limits;
	bool offline;
	bool converges, completes, post_copy;
	uint64_t total_ms[2], downtime_ms[2]; /* from, to */
	const char *text;
};

static const struct guest guests[] = {
	{"idle", 2048, 0, 0, 600, 0, 0, {0}, false, true, true, false, {3400, 3500}, {40, 50}, ""},
	{"hardly used",
	 60,
	 10,
	 4,
	 600,
	 1988,
	 1000,
	 {.post_copy = true},
	 false,
	 true,
	 true,
	 false,
	 {2080, 2200},
	 {40, 50},
	 ""},
	{"hardly used, and a deadline",
	 60,
	 10,
	 4,
	 600,
	 1988,
	 1000,
	 {.post_copy = true, .deadline_ms = 6000},
	 false,
	 true,
	 true,
	 false,
	 {2080, 2200},
	 {40, 50},
	 ""},
	{"200 MB/s",
	 2048,
	 1024,
	 200,
	 600,
	 0,
	 0,
	 {.post_copy = true},
	 false,
	 true,
	 true,
	 false,
	 {4500, 5500},
	 {40, 100},
	 ""},
	{"1000 MB/s",
	 2048,
	 1024,
	 1000,
	 600,
	 0,
	 0,
	 {.post_copy = true},
	 false,
	 false,
	 true,
	 true,
	 {7500, 9500},
	 {40, 50},
	 "switches to post-copy"},
	{"1000 MB/s, a deadline",
	 2048,
	 1024,
	 1000,
	 600,
	 0,
	 0,
	 {.post_copy = true, .deadline_ms = 6000},
	 false,
	 false,
	 true,
	 true,
	 {5000, 6000},
	 {40, 50},
	 "to keep the deadline"},
	{"1000 MB/s, nothing allowed",
	 2048,
	 1024,
	 1000,
	 600,
	 0,
	 0,
	 {0},
	 false,
	 false,
	 false,
	 false,
	 {5000, 18000},
	 {0, 0},
	 "allow a longer pause (--max-pause) or --post-copy"},
	{"1000 MB/s, a pause",
	 2048,
	 1024,
	 1000,
	 600,
	 0,
	 0,
	 {.max_pause_ms = 3000},
	 false,
	 false,
	 true,
	 false,
	 {7000, 12000},
	 {1000, 3000},
	 "paused for the rest"},
	{"1000 MB/s, throttled",
	 2048,
	 1024,
	 1000,
	 600,
	 0,
	 0,
	 {.auto_converge = true},
	 false,
	 false,
	 true,
	 false,
	 {9000, 60000},
	 {40, 100},
	 "throttled"},
	{"1000 MB/s, not live",
	 2048,
	 1024,
	 1000,
	 600,
	 0,
	 0,
	 {0},
	 true,
	 true,
	 true,
	 false,
	 {3400, 3500},
	 {3400, 3500},
	 ""},
};

static void test_migration_estimate_matches_guest_workloads(void **state)
{
	for (size_t i = 0; i < sizeof(guests) / sizeof(*guests); i++) {
		const struct guest *g = &guests[i];
		const struct prediction_input in = {
			.copy_bytes = (uint64_t)(g->ram_mib * MIB),
			.bytes_per_s = (uint64_t)(g->link_mib_s * MIB),
			.curve = {.working_set_bytes = g->set_mib * MIB,
				  .tau_s = g->writes_mib_s > 0 ? g->set_mib / g->writes_mib_s : 0},
			.empty_bytes = (uint64_t)(g->empty_mib * MIB),
			.empty_bytes_per_s = (uint64_t)(g->empty_mib_s * MIB),
			.offline = g->offline,
			.limits = g->limits,
		};
		Gantry__MigrationPrediction *p = prediction_simulate_migration(&in);

		if (p->converges != g->converges || p->completes != g->completes || p->post_copy != g->post_copy ||
		    p->total_ms < g->total_ms[0] || p->total_ms > g->total_ms[1] ||
		    p->downtime_ms < g->downtime_ms[0] || p->downtime_ms > g->downtime_ms[1] ||
		    (*g->text ? !strstr(p->text, g->text) : *p->text != 0))
			fail_msg("%s: converges %d, completes %d, post-copy %d, %u rounds, %lu ms, down for %lu ms: %s",
				 g->name, p->converges, p->completes, p->post_copy, p->rounds,
				 (unsigned long)p->total_ms, (unsigned long)p->downtime_ms, p->text);
		gantry__migration_prediction__free_unpacked(p, NULL);
	}
}

static void test_migration_estimate_handles_missing_measurements(void **state)
{
	assert_null(prediction_simulate_migration(&(struct prediction_input){.copy_bytes = 1}));
	assert_null(prediction_simulate_migration(&(struct prediction_input){.bytes_per_s = 1}));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migration_estimate_matches_guest_workloads),
		cmocka_unit_test(test_migration_estimate_handles_missing_measurements),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
