#include "storage/backup/cpu_throttle.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/clock.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static unsigned busy, most = UINT_MAX;

/* Returns the seconds that all processors together have been idle; proc(5), "stat". */
static double read_cpu_idle_seconds(void)
{
	FILE *f = fopen("/proc/stat", "re");
	unsigned long long idle = 0, wait = 0;

	if (f) {
		if (fscanf(f, "cpu %*u %*u %*u %llu %llu", &idle, &wait) != 2)
			idle = wait = 0;
		fclose(f);
	}
	return (double)(idle + wait) / (double)sysconf(_SC_CLK_TCK);
}

/* Waits for those that still compute, but not long: one may read a disk that does not answer. */
static void set_max_backup_threads(unsigned n)
{
	uint64_t now_us = clock_wall_us();
	const struct timespec until = {.tv_sec = now_us / 1000000 + 1, .tv_nsec = now_us % 1000000 * 1000};

	pthread_mutex_lock(&lock);
	most = n;
	while (!most && busy && pthread_cond_timedwait(&changed, &lock, &until) == 0)
		;
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
}

void cpu_throttle_adjust_thread_limit(void)
{
	const struct timespec interval = {.tv_nsec = CPU_THROTTLE_SAMPLE_MS * 1000000};
	double before, idle;

	set_max_backup_threads(0);
	before = read_cpu_idle_seconds();
	nanosleep(&interval, NULL);
	idle = (read_cpu_idle_seconds() - before) * 1000 / CPU_THROTTLE_SAMPLE_MS;
	set_max_backup_threads(idle < 1.5 ? 1 : (unsigned)(idle + 0.5));
}

void cpu_throttle_acquire_thread_slot(void)
{
	pthread_mutex_lock(&lock);
	while (busy >= most)
		pthread_cond_wait(&changed, &lock);
	busy++;
	pthread_mutex_unlock(&lock);
}

void cpu_throttle_release_thread_slot(void)
{
	pthread_mutex_lock(&lock);
	busy--;
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
}
