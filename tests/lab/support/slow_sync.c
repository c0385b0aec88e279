/* libslow-sync.so: gives clusterd on a lab host a slow system disk (Lab.slow_disk). Loaded by LD_PRELOAD.
 *
 * LAB_SYNC_DELAY names a file with one int64_t: the milliseconds that each sync takes longer. It is read at each call.
 * Files on other file systems than that of the log, such as /run, are not affected.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int64_t delay_ms(void)
{
	const char *path = getenv("LAB_SYNC_DELAY");
	int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	int64_t ms = 0;

	if (fd < 0)
		return 0;
	if (read(fd, &ms, sizeof(ms)) != sizeof(ms))
		ms = 0;
	close(fd);
	return ms;
}

static int sync_slowly(long call, int fd)
{
	struct stat file, log;

	if (fstat(fd, &file) == 0 && stat("/var/lib/gantry", &log) == 0 && file.st_dev == log.st_dev) {
		int64_t ms = delay_ms();
		struct timespec left = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

		/* No signal ends the wait for a disk. */
		while (ms > 0 && nanosleep(&left, &left) < 0)
			continue;
	}
	return (int)syscall(call, fd);
}

int fdatasync(int fildes)
{
	return sync_slowly(SYS_fdatasync, fildes);
}

int fsync(int fd)
{
	return sync_slowly(SYS_fsync, fd);
}
