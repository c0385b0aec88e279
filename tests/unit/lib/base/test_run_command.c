/* A program that cannot be killed, like one that waits for a disk without a path, does not block its caller. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <uv.h>
#include <cmocka.h>

#include "lib/base/run_command.h"

static bool killed_in_vain;

/* Instead of the C library's, for the whole program. */
int kill(pid_t pid, int sig)
{
	killed_in_vain = true;
	return 0;
}

static int next_file(void)
{
	int fd = dup(STDERR_FILENO);

	close(fd);
	return fd;
}

static void test_unkillable_command_does_not_block_caller(void **state)
{
	const char *lasts[] = {"sleep", "5", NULL}, *quick[] = {"true", NULL}, *waits[] = {"sleep", "3", NULL};
	int files = next_file();
	struct err err;

	assert_int_equal(command_run_get_first_line(lasts, 100, NULL, NULL, &err), -ETIMEDOUT);
	assert_true(killed_in_vain);
	assert_true(next_file() > files);
	assert_int_equal(command_run_get_first_line(quick, 0, NULL, NULL, &err), 0);
	assert_int_equal(command_run_get_first_line(waits, 0, NULL, NULL, &err), 0);
	assert_int_equal(command_run_get_first_line(quick, 0, NULL, NULL, &err), 0);
	assert_int_equal(next_file(), files);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_unkillable_command_does_not_block_caller),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
