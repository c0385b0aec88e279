/* Averages of the CPU usage: a steady load keeps its value, a short peak affects the minute more than the ten minutes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <unistd.h>

#include "lib/base/cpu_load.h"

/* So many processors for so long, looked at every 2 s. */
static void run(struct cpu_load *l, double load, unsigned seconds)
{
	for (unsigned i = 0; i < seconds; i += 2)
		cpu_load_add_sample(l, l->cpu_ns + (uint64_t)(load * 2e9), l->at_ms + 2000);
}

static void test_steady_cpu_load_averages_to_itself(void **state)
{
	struct cpu_load l = {0};

	cpu_load_add_sample(&l, 5000000000, 1000);
	assert_true(l.load_1m == 0);
	run(&l, 1.5, 10);
	assert_float_equal(l.load_1m, 1.5, 0.001);
	assert_float_equal(l.load_10m, 1.5, 0.001);
	run(&l, 1.5, 3600);
	assert_float_equal(l.load_10m, 1.5, 0.001);
}

static void test_cpu_load_spike_decays_quickly(void **state)
{
	struct cpu_load l = {0};

	cpu_load_add_sample(&l, 0, 1000);
	run(&l, 0.1, 1800);
	run(&l, 2, 60);
	assert_true(l.load_1m > 1.2);
	assert_true(l.load_10m < 0.3);
	run(&l, 0.1, 300);
	assert_true(l.load_1m < 0.15);
}

static void test_cpu_load_average_resets_for_new_process(void **state)
{
	struct cpu_load l = {0};

	cpu_load_add_sample(&l, 0, 1000);
	run(&l, 3, 600);
	cpu_load_add_sample(&l, 5, l.at_ms + 2000);
	assert_true(l.load_10m == 0 && l.age_ms == 0);
}

static void test_proc_stat_and_cpu_pressure_are_parsed(void **state)
{
	uint64_t ns = 7, tick_ns = 1000000000u / (uint64_t)sysconf(_SC_CLK_TCK);

	assert_int_equal(cpu_load_parse_proc_stat("cpu  10 20 30 4000 500 6 7 800 9 9\ncpu0 1 2 3\n", &ns), 0);
	assert_int_equal(ns, 73 * tick_ns);
	assert_int_equal(cpu_load_parse_proc_stat("cpu  10 20", &ns), -EINVAL);
	assert_int_equal(cpu_load_parse_proc_stat("intr 10 20", &ns), -EINVAL);
	assert_int_equal(ns, 73 * tick_ns);
	assert_float_equal(
		cpu_load_parse_pressure("some avg10=1.00 avg60=25.50 avg300=3.00 total=5\nfull avg10=0.00\n", "some"),
		0.255, 1e-6);
	assert_float_equal(cpu_load_parse_pressure("some avg60=25.50\nfull avg10=1.00 avg60=4.00\n", "full"), 0.04,
			   1e-6);
	assert_float_equal(cpu_load_parse_pressure("", "some"), 0, 0);
	assert_int_equal(cpu_load_read_proc_stat(&ns), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_steady_cpu_load_averages_to_itself),
		cmocka_unit_test(test_cpu_load_spike_decays_quickly),
		cmocka_unit_test(test_cpu_load_average_resets_for_new_process),
		cmocka_unit_test(test_proc_stat_and_cpu_pressure_are_parsed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
