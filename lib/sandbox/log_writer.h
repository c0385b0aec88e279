/* Bounded logs for processes that outlive the agent, as by libvirt's virtlogd. They write to a pipe, and a process of
 * gantry-log appends that to a file. At LIMIT_LOG_FILE_BYTES it moves the contents to the file's predecessor. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"

#define LOG_WRITER_STREAMS 2
#define LOG_WRITER_PREDECESSOR ".1" /* follows the name of the file */

/* The descriptors of gantry-log: these for each stream, after its standard input and output. */
enum { LOG_FD_PIPE, LOG_FD_FILE, LOG_FD_PREDECESSOR, LOG_FDS };
#define LOG_FD_FIRST 2

struct log_stream {
	int pipe; /* its reading end; stays open in the caller */
	const char *path;
};

/* Starts gantry-log, which ends when the first pipe has no writer left. Fails with the errno of open(2), or like
 * spawn_start(). */
int log_writer_start(const struct log_stream *streams, size_t n, struct err *err);
/* Waits until all that was written to this FIFO is in its file, but only briefly. */
void log_writer_flush(const char *fifo);
