/* LD_PRELOAD for tools/bench log: each fdatasync(), with which SQLite commits, takes SLOW_SYNC_MS longer. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fd)
{
	usleep(1000 * (useconds_t)atoi(getenv("SLOW_SYNC_MS") ?: "0"));
	return (int)syscall(SYS_fdatasync, fd);
}
