/* gantry-log: copies pipes to bounded files. See log_writer.h. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "lib/base/limits.h"
#include "lib/sandbox/log_writer.h"
#include "lib/sandbox/sandbox.h"

#define PIPE_BYTES 65536
#define PAUSE_MS                                                                                                       \
	10 /* QEMU writes single bytes. This also limits the rate at which a guest writes to the host's disk. */

/* Returns the end of the file, after making space in it; negative: there is none. */
static off_t rotate_log_if_full(int file, int predecessor)
{
	off_t end = lseek(file, 0, SEEK_END), from = end - LIMIT_LOG_FILE_BYTES;

	if (from < 0)
		return end;
	if (ftruncate(predecessor, 0) == 0 && lseek(predecessor, 0, SEEK_SET) == 0)
		sendfile(predecessor, file, &from, LIMIT_LOG_FILE_BYTES);
	return ftruncate(file, 0);
}

/* Drops what the disk does not take, so that the writer never waits for space. Returns the number of bytes. */
static ssize_t copy_pipe_to_log(int pipe)
{
	static char dropped[PIPE_BYTES];
	off_t end = rotate_log_if_full(pipe + LOG_FD_FILE, pipe + LOG_FD_PREDECESSOR);
	ssize_t n = end < 0 ? -1
			    : splice(pipe, NULL, pipe + LOG_FD_FILE, &end,
				     MIN(PIPE_BYTES, LIMIT_LOG_FILE_BYTES - (size_t)end), SPLICE_F_NONBLOCK);

	return n < 0 ? read(pipe, dropped, sizeof(dropped)) : n;
}

int main(void)
{
	struct pollfd pipes[LOG_WRITER_STREAMS];
	struct err err;
	nfds_t n = 0;

	for (int fd = LOG_FD_FIRST; n < LOG_WRITER_STREAMS && fcntl(fd + LOG_FD_PREDECESSOR, F_GETFD) >= 0;
	     fd += LOG_FDS) {
		fcntl(fd, F_SETFL, O_NONBLOCK);
		pipes[n++] = (struct pollfd){.fd = fd, .events = POLLIN};
	}
	if (n == 0) {
		fputs("gantry-log is started by gantry-agent, to write the logs of a domain\n", stderr);
		return 2;
	}
	if (sandbox_enter(&(struct sandbox){.flags = SANDBOX_LANDLOCK}, &err) < 0) {
		lseek(LOG_FD_FIRST + LOG_FD_FILE, 0, SEEK_END);
		dprintf(LOG_FD_FIRST + LOG_FD_FILE, "gantry-log: %s\n", err.text);
		return 1;
	}
	while (poll(pipes, n, -1) > 0 || errno == EINTR) {
		bool copied = false;

		for (nfds_t i = 0; i < n; i++)
			copied |= pipes[i].revents & POLLIN && copy_pipe_to_log(pipes[i].fd) > 0;
		if (!copied && pipes[0].revents & POLLHUP)
			return 0;
		poll(NULL, 0, PAUSE_MS);
	}
	return 1;
}
