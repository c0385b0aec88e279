#include "lib/sandbox/log_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"
#include "lib/sandbox/sandbox.h"

#define FLUSH_MS 200

static_assert(LOG_FD_FIRST + LOG_WRITER_STREAMS * LOG_FDS <= SPAWN_FDS_MAX, "too many descriptors");

static int pass_log_file(struct spawn_options *options, const char *path, const char *ending, struct err *err)
{
	_cleanup_free_ char *name = str_printf("%s%s", path, ending);
	int fd = open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return err_set(err, errno, "log %s: %s", name, strerror(errno));
	options->fds[options->n_fds++] = fd;
	return 0;
}

int log_writer_start(const struct log_stream *streams, size_t n, struct err *err)
{
	_cleanup_free_ char *program = sandbox_find_program("lib/sandbox/gantry-log");
	struct spawn_options options = {.program = program,
					.argv = (const char *[]){"gantry-log", NULL},
					SPAWN_FDS(SPAWN_DEV_NULL, SPAWN_DEV_NULL),
					.daemon = true};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++) {
		options.fds[options.n_fds++] = streams[i].pipe;
		rc = pass_log_file(&options, streams[i].path, "", err)
			     ?: pass_log_file(&options, streams[i].path, LOG_WRITER_PREDECESSOR, err);
	}
	rc = rc ?: spawn_start(&options, NULL, err);
	for (size_t i = LOG_FD_FIRST; i < options.n_fds; i++)
		if ((i - LOG_FD_FIRST) % LOG_FDS != LOG_FD_PIPE)
			close(options.fds[i]);
	return rc;
}

/* splice() takes bytes out of a pipe only when they are in the file. */
void log_writer_flush(const char *fifo)
{
	_cleanup_close_ int fd = open(fifo, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
	int unread;

	for (int ms = 0; fd >= 0 && ms < FLUSH_MS && ioctl(fd, FIONREAD, &unread) == 0 && unread > 0; ms++)
		poll(NULL, 0, 1);
}
