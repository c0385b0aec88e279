/* When a host whose device reports it as on is switched off. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "clusterd/core/manager/fence_sequence.h"

constexpr uint64_t GRACE_MS = 15'000;
constexpr uint64_t BEGIN_MS = 1000;
constexpr uint64_t END_MS = 300'000;

/* replies: repeated for the queries; 'x' fails at once. Returns when `off` is due, or END_MS. */
static uint64_t time_until_off_ms(const char *replies)
{
	struct fence_sequence s = {};
	size_t queries = 0;

	for (uint64_t now_ms = BEGIN_MS; now_ms < END_MS; now_ms += 500) {
		enum fence_step step =
			fence_sequence_next_step(&s, fence_sequence_grace_end_ms(&s, GRACE_MS, now_ms), now_ms);

		if (step == FENCE_STEP_OFF)
			return now_ms - BEGIN_MS;
		if (step != FENCE_STEP_QUERY)
			continue;
		fence_sequence_begin_step(&s, step, now_ms);
		fence_sequence_on_result(&s, replies[queries++ % strlen(replies)] == 'x' ? -EHOSTUNREACH : -EBUSY, 1,
					 now_ms);
	}
	return END_MS;
}

static void test_device_that_fails_now_and_then_still_switches_off(void **state)
{
	assert_int_equal(time_until_off_ms("."), GRACE_MS);
	assert_in_range(time_until_off_ms("...x"), GRACE_MS, GRACE_MS + FENCE_POLL_MS);
	assert_in_range(time_until_off_ms(".x"), GRACE_MS, GRACE_MS + FENCE_POLL_MS);
}

static void test_two_failures_in_a_row_begin_the_grace_time_anew(void **state)
{
	assert_int_equal(time_until_off_ms("...xx..........."), 5ULL * FENCE_POLL_MS + GRACE_MS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_device_that_fails_now_and_then_still_switches_off),
		cmocka_unit_test(test_two_failures_in_a_row_begin_the_grace_time_anew),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
