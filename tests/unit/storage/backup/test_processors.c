#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "storage/backup/cpu_throttle.h"

#define THREADS 64

static atomic_uint inside, most;

static void *compute(void *unused)
{
	unsigned now;

	cpu_throttle_acquire_thread_slot();
	now = ++inside;
	if (now > most)
		most = now;
	usleep(2000);
	inside--;
	cpu_throttle_release_thread_slot();
	return NULL;
}

static void test_backup_compute_threads_are_limited_to_cpu_count(void **state)
{
	pthread_t threads[THREADS];

	cpu_throttle_adjust_thread_limit();
	for (int i = 0; i < THREADS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, compute, NULL), 0);
	cpu_throttle_adjust_thread_limit();
	for (int i = 0; i < THREADS; i++)
		pthread_join(threads[i], NULL);
	assert_int_equal(inside, 0);
	assert_in_range(most, 1, sysconf(_SC_NPROCESSORS_ONLN));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_backup_compute_threads_are_limited_to_cpu_count),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
