/* The number of concurrent migrations in a drain, chosen by the speed of the finished ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/manager_internal.h"
#include "tests/unit/model_fixture.h"

#define MIB (1ull << 20)
#define NOW_MS 10000000

static void done(struct fixture *f, unsigned at_once, unsigned n, uint64_t total_ms, uint64_t ended_ms)
{
	for (unsigned i = 0; i < n; i++) {
		Gantry__Task *task = PB_NEW(Gantry__Task, gantry__task__init);

		task->id = f->m.state->next_task_id++;
		task->kind = KIND(MIGRATE);
		task->state = TASK(DONE);
		task->at_once = at_once;
		task->ended_ms = ended_ms;
		pb_set_string(&task->source, "hostA");
		pb_set_string(&task->destination, i % 2 ? "hostB" : "hostC");
		task->figures = PB_NEW(Gantry__MigrationFigures, gantry__migration_figures__init);
		task->figures->total_ms = total_ms;
		task->figures->transferred_bytes = 128 * MIB;
		PB_APPEND(f->m.state, tasks, task);
	}
}

static unsigned pace(const struct fixture *f, const char *host)
{
	const struct manager mgr = {.wall_ms = NOW_MS};

	return manager__migration_concurrency(&mgr, &f->m, host);
}

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
}

static void test_drain_concurrency_rises_while_throughput_improves(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(pace(&f, "hostA"), 2);
	done(&f, 2, 1, 1000, NOW_MS);
	assert_int_equal(pace(&f, "hostA"), 2);
	done(&f, 2, 1, 1000, NOW_MS);
	assert_int_equal(pace(&f, "hostA"), 4);
	assert_int_equal(pace(&f, "hostB"), 2);
	/* Each takes longer, and together they are quicker. */
	done(&f, 4, 4, 1500, NOW_MS);
	assert_int_equal(pace(&f, "hostA"), 8);
	/* No more than this, however quick. */
	done(&f, 8, 8, 1500, NOW_MS);
	assert_int_equal(pace(&f, "hostA"), 8);
	fixture_end(&f);
}

static void test_drain_concurrency_stops_rising_on_saturated_link(void **state)
{
	struct fixture f;

	start(&f);
	done(&f, 2, 2, 1000, NOW_MS);
	done(&f, 4, 4, 2000, NOW_MS);
	assert_int_equal(pace(&f, "hostA"), 2);
	fixture_end(&f);
}

static void test_drain_concurrency_ignores_stale_measurements(void **state)
{
	struct fixture f;

	start(&f);
	done(&f, 2, 4, 1000, NOW_MS - 2000000);
	assert_int_equal(pace(&f, "hostA"), 2);
	fixture_end(&f);
}

static void test_drain_obeys_configured_migration_limit(void **state)
{
	struct fixture f;

	start(&f);
	done(&f, 2, 4, 1000, NOW_MS);
	assert_int_equal(fixture_set(&f, "migration-concurrent", "3"), 0);
	assert_int_equal(pace(&f, "hostA"), 3);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_drain_concurrency_rises_while_throughput_improves),
		cmocka_unit_test(test_drain_concurrency_stops_rising_on_saturated_link),
		cmocka_unit_test(test_drain_concurrency_ignores_stale_measurements),
		cmocka_unit_test(test_drain_obeys_configured_migration_limit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
