/* The kernel's figures about processes: parsing with any process name, and for single threads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/proc_stat.h"

#define BETWEEN " 1 2 3 4 5 6 7 8 9 10 "					      /* fields 4 to 13 */
#define BEHIND " 0 0 20 0 4 0 8 9 9 18446744073709551615 1 1 0 0 0 0 0 0 0 0 0 0 17 " /* 16 to 38 */

static void test_process_stat_file_is_parsed_with_any_process_name(void **state)
{
	static const char *const names[] = {"(qemu:web1)", "(a) R 1 (b)", "())", "(CPU 0/TCG)"};
	char text[512];

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		struct proc_stat stat = {0};
		snprintf(text, sizeof(text), "123 %s S" BETWEEN "70 30" BEHIND "5 0 0\n", names[i]);
		assert_int_equal(proc_stat_parse(text, &stat), 0);
		assert_false(stat.busy);
		assert_int_equal(stat.cpu_ns, 100 * (1000000000ull / (uint64_t)sysconf(_SC_CLK_TCK)));
		assert_int_equal(stat.cpu, 5);
	}
}

static void test_malformed_process_stat_file_is_rejected(void **state)
{
	static const char *const texts[] = {"",
					    "123 (x",
					    "123 (x)",
					    "123 (x) ",
					    "123 (x) R",
					    "123 (x) R 1 2 3",
					    "123 (x) R" BETWEEN "70 thirty" BEHIND "5 0"};

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		struct proc_stat stat = {.cpu = 77};
		assert_int_equal(proc_stat_parse(texts[i], &stat), -EINVAL);
		assert_int_equal(stat.cpu, 77);
	}
}

static void test_proc_stat_reads_own_process(void **state)
{
	struct proc_stat whole = {0}, thread = {0};

	assert_int_equal(proc_stat_read(getpid(), 0, &whole), 0);
	assert_int_equal(proc_stat_read(getpid(), getpid(), &thread), 0);
	assert_true(whole.busy && thread.busy);
	assert_int_equal(proc_stat_read(getpid(), 1, &thread), -ESRCH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_process_stat_file_is_parsed_with_any_process_name),
					   cmocka_unit_test(test_malformed_process_stat_file_is_rejected),
					   cmocka_unit_test(test_proc_stat_reads_own_process)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
