#include "migrate/qemu_channel.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/limits.h"

#define BATCH_BYTES (1 << 20)
#define LITTLE_BYTES (128 << 10)
#define WINDOW_BYTES_PER_US 2500 /* 20 Gbit/s */
#define WINDOW_MAX_BYTES (32 << 20)

/* root may exceed the system's maximum; otherwise the kernel reduces the size, which only costs speed. */
static void set_socket_buffer(int fd, int forced, int option, int bytes)
{
	if (setsockopt(fd, SOL_SOCKET, forced, &bytes, sizeof(bytes)) < 0)
		(void)setsockopt(fd, SOL_SOCKET, option, &bytes, sizeof(bytes));
}

void qemu_channel_set_send_buffer(int fd, bool much)
{
	set_socket_buffer(fd, SO_SNDBUFFORCE, SO_SNDBUF, much ? LIMIT_MIGRATION_SOCKET_BYTES : LITTLE_BYTES);
}

void qemu_channel_set_backlog(int fd, int bytes)
{
	set_socket_buffer(fd, SO_SNDBUFFORCE, SO_SNDBUF, bytes / 2); /* the kernel doubles it */
}

static struct tcp_info get_tcp_info(int fd)
{
	struct tcp_info info = {0};
	socklen_t len = sizeof(info);

	(void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len);
	return info;
}

static int tcp_window_bytes(int fd, int least)
{
	uint64_t bytes = (uint64_t)get_tcp_info(fd).tcpi_min_rtt * WINDOW_BYTES_PER_US;

	return bytes > WINDOW_MAX_BYTES ? WINDOW_MAX_BYTES : bytes > (uint64_t)least ? (int)bytes : least;
}

void qemu_channel_set_tcp_window(int fd)
{
	int bytes = tcp_window_bytes(fd, LIMIT_MIGRATION_SOCKET_BYTES);

	set_socket_buffer(fd, SO_SNDBUFFORCE, SO_SNDBUF, bytes);
	set_socket_buffer(fd, SO_RCVBUFFORCE, SO_RCVBUF, bytes);
}

void qemu_channel_grow_recv_buffer(int fd)
{
	set_socket_buffer(fd, SO_RCVBUFFORCE, SO_RCVBUF, tcp_window_bytes(fd, 2 * BATCH_BYTES));
}

uint64_t qemu_channel_set_recv_batching(int fd, bool wanted, uint64_t *received)
{
	uint64_t arrived = get_tcp_info(fd).tcpi_bytes_received - *received;
	int bytes = wanted && arrived >= BATCH_BYTES ? BATCH_BYTES : 1;

	*received += arrived;
	(void)setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &bytes, sizeof(bytes));
	return arrived;
}

int qemu_channel_socketpair(const char *name, int ret_fds[2], struct err *err)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	size_t len;
	int fds[2], rc;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0)
		return err_set(err, errno, "socket pair for QEMU's migration stream: %s", strerror(errno));
	qemu_channel_set_send_buffer(fds[0], true);
	qemu_channel_set_send_buffer(fds[1], true);
	if (name) {
		/* Any local user could take an abstract name that it can predict. */
		snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1, "%s%s-%08x", QEMU_CHANNEL_NAME, name,
			 arc4random());
		len = offsetof(struct sockaddr_un, sun_path) + 1 + strlen(address.sun_path + 1);
		if (bind(fds[1], (struct sockaddr *)&address, (socklen_t)len) < 0) {
			rc = err_set(err, errno, "socket pair for QEMU's migration stream: name '%s': %s",
				     address.sun_path + 1, strerror(errno));
			close(fds[0]);
			close(fds[1]);
			return rc;
		}
	}
	memcpy(ret_fds, fds, sizeof(fds));
	return 0;
}
