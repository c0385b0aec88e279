/* The clock helpers, on clocks that the test sets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/clock.h"

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
	static const time_t seconds[] = {[CLOCK_REALTIME] = 5000000000, [CLOCK_MONOTONIC] = 7, [CLOCK_BOOTTIME] = 9};

	*ret = (struct timespec){.tv_sec = seconds[clock], .tv_nsec = 123456789};
	return 0;
}

static void test_wall_monotonic_and_boot_clocks_are_read_in_correct_units(void **state)
{
	assert_int_equal(clock_wall_ms(), 5000000000123);
	assert_int_equal(clock_wall_us(), 5000000000123456);
	assert_int_equal(clock_monotonic_ms(), 7123);
	assert_int_equal(clock_monotonic_us(), 7123456);
	assert_int_equal(clock_monotonic_ns(), 7123456789);
	assert_int_equal(clock_boot_ms(), 9123);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_wall_monotonic_and_boot_clocks_are_read_in_correct_units),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
