/* Whole buffers: short writes, offsets, errors. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/cleanup_fd.h"
#include "lib/base/write_all.h"

static uint8_t sent[1 << 20], received[sizeof(sent)];

static void *receive(void *fd)
{
	ssize_t n;

	for (size_t at = 0; (n = read(*(int *)fd, received + at, sizeof(received) - at)) > 0;)
		at += (size_t)n;
	return NULL;
}

static void test_write_all_loses_no_data_on_full_non_blocking_pipe(void **state)
{
	pthread_t reader;
	int fds[2];

	for (size_t i = 0; i < sizeof(sent); i++)
		sent[i] = (uint8_t)(i % 251);
	assert_int_equal(pipe(fds), 0);
	assert_int_equal(fcntl(fds[1], F_SETFL, O_NONBLOCK), 0);
	assert_int_equal(pthread_create(&reader, NULL, receive, &fds[0]), 0);
	assert_int_equal(write_all(fds[1], sent, sizeof(sent)), 0);
	close(fds[1]);
	pthread_join(reader, NULL);
	close(fds[0]);
	assert_memory_equal(sent, received, sizeof(sent));
}

static void test_a_write_at_an_offset_keeps_the_file_position(void **state)
{
	_cleanup_close_ int fd = memfd_create("file", 0);
	char text[8] = "";

	assert_int_equal(write_all_at(fd, "cd", 2, 2), 0);
	assert_int_equal(write_all(fd, "ab", 2), 0);
	assert_int_equal(pread(fd, text, sizeof(text), 0), 4);
	assert_string_equal(text, "abcd");
}

static void test_write_all_returns_enospc_and_sets_errno_on_full_disk(void **state)
{
	_cleanup_close_ int fd = open("/dev/full", O_WRONLY);

	assert_int_equal(write_all(fd, "a", 1), -ENOSPC);
	assert_int_equal(errno, ENOSPC);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_write_all_loses_no_data_on_full_non_blocking_pipe),
		cmocka_unit_test(test_a_write_at_an_offset_keeps_the_file_position),
		cmocka_unit_test(test_write_all_returns_enospc_and_sets_errno_on_full_disk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
