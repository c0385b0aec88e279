/* The rests of a backup, beside guests whose rates of requests are known. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/backup_pace.h"

struct world {
	struct backup_pace pace;
	uint64_t now_ms, requests;
};
struct outcome {
	unsigned guest_percent;	 /* of its rate without a backup */
	unsigned backup_percent; /* of the time in which it works */
};

/* The guest has these requests per second, for two minutes. */
static struct outcome run(struct world *w, uint64_t alone, uint64_t beside)
{
	uint64_t ms = 0, worked_ms = 0, before = w->requests;

	while (ms < 120000) {
		uint64_t rest_ms = backup_pace_look(&w->pace, w->requests, 1 + w->now_ms + ms);

		w->requests += rest_ms ? alone * rest_ms / 1000 : beside * BACKUP_PACE_WORK_MS / 1000;
		worked_ms += rest_ms ? 0 : BACKUP_PACE_WORK_MS;
		ms += rest_ms ? rest_ms : BACKUP_PACE_WORK_MS;
	}
	w->now_ms += ms;
	return (struct outcome){(unsigned)((w->requests - before) * 100000 / ms / alone),
				(unsigned)(worked_ms * 100 / ms)};
}

static void test_a_backup_never_rests_for_an_idle_guest(void **state)
{
	assert_int_equal(run(&(struct world){0}, 3, 1).backup_percent, 100);
}

static void test_it_only_rests_to_measure_if_it_costs_the_guest_nothing(void **state)
{
	assert_in_range(run(&(struct world){0}, 5000, 5000).backup_percent, 75, 80);
}

static void test_a_guest_that_is_slowed_keeps_its_share_and_no_more(void **state)
{
	for (uint64_t beside = 2000; beside <= 4000; beside += 500)
		assert_in_range(run(&(struct world){0}, 5000, beside).guest_percent, 90, 93);
}

static void test_it_goes_on_whatever_it_costs(void **state)
{
	assert_in_range(run(&(struct world){0}, 5000, 20).backup_percent, 12, 15);
}

static void test_it_is_fast_again_when_the_guest_has_finished(void **state)
{
	struct world w = {0};

	run(&w, 5000, 1000);
	assert_in_range(run(&w, 1, 1).backup_percent, 94, 100);
}

static void test_counters_that_begin_again_are_no_rate(void **state)
{
	struct backup_pace pace = {0};

	assert_int_equal(backup_pace_look(&pace, 9000, 1000), 0);
	assert_int_equal(backup_pace_look(&pace, 5, 2000), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_backup_never_rests_for_an_idle_guest),
		cmocka_unit_test(test_it_only_rests_to_measure_if_it_costs_the_guest_nothing),
		cmocka_unit_test(test_a_guest_that_is_slowed_keeps_its_share_and_no_more),
		cmocka_unit_test(test_it_goes_on_whatever_it_costs),
		cmocka_unit_test(test_it_is_fast_again_when_the_guest_has_finished),
		cmocka_unit_test(test_counters_that_begin_again_are_no_rate),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
