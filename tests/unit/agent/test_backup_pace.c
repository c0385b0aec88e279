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
		uint64_t rest_ms = backup_pace_next_pause_ms(&w->pace, w->requests, 1 + w->now_ms + ms);

		w->requests += rest_ms ? alone * rest_ms / 1000 : beside * BACKUP_PACE_WORK_MS / 1000;
		worked_ms += rest_ms ? 0 : BACKUP_PACE_WORK_MS;
		ms += rest_ms ? rest_ms : BACKUP_PACE_WORK_MS;
	}
	w->now_ms += ms;
	return (struct outcome){(unsigned)((w->requests - before) * 100000 / ms / alone),
				(unsigned)(worked_ms * 100 / ms)};
}

static void test_backup_is_not_throttled_for_idle_guest(void **state)
{
	assert_int_equal(run(&(struct world){0}, 3, 1).backup_percent, 100);
}

static void test_backup_is_barely_throttled_if_it_does_not_slow_guest_io(void **state)
{
	assert_in_range(run(&(struct world){0}, 5000, 5000).backup_percent, 75, 80);
}

static void test_backup_throttling_preserves_guest_io_share(void **state)
{
	for (uint64_t beside = 2000; beside <= 4000; beside += 500)
		assert_in_range(run(&(struct world){0}, 5000, beside).guest_percent, 90, 93);
}

static void test_throttled_backup_always_makes_progress(void **state)
{
	assert_in_range(run(&(struct world){0}, 5000, 20).backup_percent, 12, 15);
}

static void test_backup_speeds_up_when_guest_io_ends(void **state)
{
	struct world w = {0};

	run(&w, 5000, 1000);
	assert_in_range(run(&w, 1, 1).backup_percent, 94, 100);
}

static void test_backup_throttle_ignores_counter_reset(void **state)
{
	struct backup_pace pace = {0};

	assert_int_equal(backup_pace_next_pause_ms(&pace, 9000, 1000), 0);
	assert_int_equal(backup_pace_next_pause_ms(&pace, 5, 2000), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_is_not_throttled_for_idle_guest),
		cmocka_unit_test(test_backup_is_barely_throttled_if_it_does_not_slow_guest_io),
		cmocka_unit_test(test_backup_throttling_preserves_guest_io_share),
		cmocka_unit_test(test_throttled_backup_always_makes_progress),
		cmocka_unit_test(test_backup_speeds_up_when_guest_io_ends),
		cmocka_unit_test(test_backup_throttle_ignores_counter_reset),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
