/* Connects to the first address of a host that answers. As in RFC 8305 the attempts begin one after the other, and the
 * earlier ones go on meanwhile. So a dead link costs TCP_CONNECT_NEXT_MS, and nothing has to remember that it is dead.
 */
#pragma once

#include <stdint.h>
#include <uv.h>

#define TCP_CONNECT_NEXT_MS 100

struct tcp_connect;

/* fd: the connected socket, non-blocking, which the callee owns; address: that of the list which has answered.
 * Otherwise fd is negative and address NULL. -ECONNREFUSED: the host runs, but nothing listens; -ETIMEDOUT; -EINVAL:
 * the list has no IP address; or another errno of socket(2) or connect(2). */
typedef void (*tcp_connect_cb)(void *data, int fd, const char *address);

/* addresses: IP addresses (lib/rpc/address_list.h), copied. cb is called once, from the loop, unless the attempt is
 * cancelled. The returned handle is valid until then. */
struct tcp_connect *tcp_connect_start(uv_loop_t *loop, const char *addresses, int port, uint32_t timeout_ms,
				      tcp_connect_cb cb, void *data);
/* c may be NULL. */
void tcp_connect_cancel(struct tcp_connect *c);
/* The same for a program without a loop. Returns a blocking socket, which the caller owns. -ECONNREFUSED, -ETIMEDOUT,
 * -EINVAL and others: as for the callback. */
int tcp_connect_blocking(const char *addresses, int port, uint32_t timeout_ms);
/* Returns whether a host answers a connection from the local address `source`, if only with a refusal. The connection
 * ends with a reset, which leaves no state on either host. */
bool tcp_probe_blocking(const char *source, const char *address, int port, uint32_t timeout_ms);

/* Returns a non-blocking socket for a connection to another host, or the errno of socket(2). Owner: caller. */
int tcp_socket_new(int family);
/* Makes close(2) reset the connection: unsent data are dropped, and no state is left behind. */
void tcp_reset_on_close(int fd);
