/* What gantry-xenstored and gantry-guest both need of the system. It uses nothing but libc. */
#pragma once

#include <stdint.h>

/* Returns where Xen's clients look for the socket: by XENSTORED_PATH, XENSTORED_RUNDIR, or XS_SOCKET. Free it. */
char *service_xenstored_socket_path(void);
/* Listens on a socket with mode 0600, without blocking, and tells systemd that the program is ready. It creates the
 * directory and replaces a dead server's socket. Returns the descriptor, which the caller owns. Prints why it fails:
 * -EADDRINUSE: a server listens there; -ENAMETOOLONG: the path is too long; otherwise the errno of socket(2), bind(2)
 * or listen(2). */
int service_listen_and_notify_ready(const char *program, const char *path);
/* Connects without waiting. Returns a descriptor that does not block, which the caller owns. -ENAMETOOLONG: the path is
 * too long; otherwise the errno of socket(2) or connect(2). */
int service_connect_unix_socket(const char *path);
/* Ignores SIGPIPE, and returns a descriptor that becomes readable with SIGTERM or SIGINT, or -1 if signalfd(2) fails.
 * Owner: caller. */
int service_open_signalfd(void);
/* Returns a number that differs from start to start, without waiting for entropy. */
uint64_t service_random_seed(void);
