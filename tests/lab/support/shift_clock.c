/* libshift-clock.so: gives a daemon of a lab host a wall clock of its own (Lab.clock). Loaded by LD_PRELOAD.
 *
 * LAB_CLOCK names a file with one int64_t: the seconds that CLOCK_REALTIME is off. It is mapped, so that a change is
 * seen at the next call. The monotonic clocks are left alone, as setting a clock leaves them alone.
 *
 * QEMU keeps the kernel's clock: it waits until times of day that it has read, and the kernel, which ends the wait,
 * knows nothing of this one.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *shift;

__attribute__((constructor)) static void shift_map(void)
{
	bool qemu = strncmp(program_invocation_short_name, "qemu-", 5) == 0;
	const char *path = qemu ? NULL : getenv("LAB_CLOCK");
	int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	void *mapped;

	if (fd < 0)
		return;
	mapped = mmap(NULL, sizeof(*shift), PROT_READ, MAP_SHARED, fd, 0);
	if (mapped != MAP_FAILED)
		shift = mapped;
	close(fd);
}

int clock_gettime(clockid_t clock, struct timespec *ret_now)
{
	/* The system call, as the library's own function is the one that is replaced here. */
	int rc = (int)syscall(SYS_clock_gettime, clock, ret_now);

	if (rc == 0 && shift && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
		ret_now->tv_sec += *shift;
	return rc;
}

int gettimeofday(struct timeval *restrict ret_now, void *restrict zone)
{
	struct timespec now;

	(void)zone;
	clock_gettime(CLOCK_REALTIME, &now);
	ret_now->tv_sec = now.tv_sec;
	ret_now->tv_usec = now.tv_nsec / 1000;
	return 0;
}

time_t time(time_t *ret_now)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret_now)
		*ret_now = now.tv_sec;
	return now.tv_sec;
}
