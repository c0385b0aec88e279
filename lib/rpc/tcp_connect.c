#include "lib/rpc/tcp_connect.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/socket_address.h"
#include "lib/rpc/address_list.h"

/* After a refusal on one link the others have this long. A silent one must not hide that the host runs. */
#define AFTER_REFUSAL_MS 500

struct attempt {
	struct attempt *next;
	struct tcp_connect *connect;
	uv_poll_t poll;
	int fd;
	char *address;
};

struct tcp_connect {
	uv_timer_t timer;
	char *addresses;
	const char *untried;
	const struct sockaddr_storage *source; /* borrowed; NULL: the kernel chooses */
	int port;
	uint64_t deadline_ms;
	struct attempt *attempts;
	int rc; /* of those that have failed */
	tcp_connect_cb cb;
	void *data;
};

/* Hosts of a cluster are near each other, where BBR has no advantage. Without its pacing (a timer for each 64 KiB) both
 * ends of a migration need about 30 % less CPU time. This has to be set before the socket connects, because the pacing
 * stays on. Other congestion controls of the system are kept. */
int tcp_socket_new(int family)
{
	int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	char name[16] = "";
	socklen_t len = sizeof(name);

	if (fd < 0)
		return -errno;
	if (getsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, name, &len) == 0 && !strncmp(name, "bbr", 3))
		(void)setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "cubic", strlen("cubic"));
	return fd;
}

void tcp_reset_on_close(int fd)
{
	const struct linger at_once = {.l_onoff = 1};

	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
}

static void free_attempt(uv_handle_t *poll)
{
	struct attempt *a = poll->data;

	free(a->address);
	free(a);
}

/* Returns its socket. The attempt itself is freed in the next turn of the loop. */
static int end_attempt(struct attempt *a)
{
	struct attempt **at = &a->connect->attempts;

	while (*at != a)
		at = &(*at)->next;
	*at = a->next;
	uv_close((uv_handle_t *)&a->poll, free_attempt);
	return a->fd;
}

static void free_tcp_connect(uv_handle_t *timer)
{
	struct tcp_connect *c = timer->data;

	free(c->addresses);
	free(c);
}

void tcp_connect_cancel(struct tcp_connect *c)
{
	if (!c)
		return;
	while (c->attempts) {
		int fd = end_attempt(c->attempts);

		tcp_reset_on_close(fd);
		close(fd);
	}
	uv_close((uv_handle_t *)&c->timer, free_tcp_connect);
}

static void finish_tcp_connect(struct tcp_connect *c, int fd, const char *address)
{
	tcp_connect_cancel(c);
	c->cb(c->data, fd, address);
}

static void record_failure(struct tcp_connect *c, int rc)
{
	uint64_t until_ms = uv_now(c->timer.loop) + AFTER_REFUSAL_MS;

	if (c->rc != -ECONNREFUSED)
		c->rc = rc;
	if (rc == -ECONNREFUSED && until_ms < c->deadline_ms)
		c->deadline_ms = until_ms;
}

static void on_connect_timer(uv_timer_t *timer);

/* Returns false while the kernel is still connecting. Otherwise the attempt has ended, and with a success c as well. */
static bool collect_attempt(struct attempt *a)
{
	struct tcp_connect *c = a->connect;
	struct sockaddr_storage peer;
	socklen_t peer_len = sizeof(peer), len = sizeof(int);
	int error = 0;

	if (getpeername(a->fd, (struct sockaddr *)&peer, &peer_len) == 0) {
		finish_tcp_connect(c, end_attempt(a), a->address);
		return true;
	}
	if (getsockopt(a->fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 && !error)
		return false;
	record_failure(c, error ? -error : -errno);
	close(end_attempt(a));
	uv_timer_start(&c->timer, on_connect_timer, 0, 0);
	return true;
}

static void on_attempt_ready(uv_poll_t *poll, int status, int events)
{
	(void)collect_attempt(poll->data);
}

static int begin_attempt(struct tcp_connect *c, const char *address)
{
	struct sockaddr_storage to;
	struct attempt *a;
	int fd, rc;

	if (!socket_address_parse(address, c->port, &to))
		return -EINVAL;
	fd = tcp_socket_new(to.ss_family);
	if (fd < 0)
		return fd;
	a = mem_alloc(sizeof(*a));
	rc = c->source && bind(fd, (const struct sockaddr *)c->source, sizeof(*c->source)) < 0 ? -errno : 0;
	if (rc == 0 && connect(fd, (struct sockaddr *)&to, sizeof(to)) < 0 && errno != EINPROGRESS)
		rc = -errno;
	rc = rc ?: uv_poll_init_socket(c->timer.loop, &a->poll, fd);
	if (rc < 0) {
		close(fd);
		free(a);
		return rc;
	}
	a->next = c->attempts;
	a->connect = c;
	a->fd = fd;
	a->address = str_dup(address);
	a->poll.data = c->attempts = a;
	uv_poll_start(&a->poll, UV_WRITABLE, on_attempt_ready);
	return 0;
}

static void begin_next_attempt(struct tcp_connect *c)
{
	int rc = -EINVAL;

	for (char *address; rc < 0 && (address = address_list_next(&c->untried)); free(address)) {
		rc = begin_attempt(c, address);
		if (rc < 0)
			record_failure(c, rc);
	}
}

static void arm_connect_timer(struct tcp_connect *c)
{
	uint64_t now_ms = uv_now(c->timer.loop), left_ms = c->deadline_ms > now_ms ? c->deadline_ms - now_ms : 0;

	uv_timer_start(&c->timer, on_connect_timer, !c->attempts ? 0 : *c->untried ? TCP_CONNECT_NEXT_MS : left_ms, 0);
}

static void on_connect_timer(uv_timer_t *timer)
{
	struct tcp_connect *c = timer->data;

	/* The loop runs its timers before it polls, so if it was late, an answer may have come in time. */
	for (struct attempt *a = c->attempts; a; a = a->next)
		if (collect_attempt(a))
			return;
	if (*c->untried)
		begin_next_attempt(c);
	else if (!c->attempts || uv_now(timer->loop) >= c->deadline_ms) {
		finish_tcp_connect(c, c->attempts && c->rc != -ECONNREFUSED ? -ETIMEDOUT : c->rc, NULL);
		return;
	}
	arm_connect_timer(c);
}

static struct tcp_connect *start_from_source(uv_loop_t *loop, const struct sockaddr_storage *source,
					     const char *addresses, int port, uint32_t timeout_ms, tcp_connect_cb cb,
					     void *data)
{
	struct tcp_connect *c = mem_alloc(sizeof(*c));

	*c = (struct tcp_connect){.addresses = str_dup(addresses), .port = port, .rc = -EINVAL, .cb = cb, .data = data};
	c->untried = c->addresses;
	c->source = source;
	uv_update_time(loop);
	c->deadline_ms = uv_now(loop) + timeout_ms;
	uv_timer_init(loop, &c->timer);
	c->timer.data = c;
	begin_next_attempt(c);
	arm_connect_timer(c);
	return c;
}

struct tcp_connect *tcp_connect_start(uv_loop_t *loop, const char *addresses, int port, uint32_t timeout_ms,
				      tcp_connect_cb cb, void *data)
{
	return start_from_source(loop, NULL, addresses, port, timeout_ms, cb, data);
}

static void store_socket(void *data, int fd, const char *address)
{
	*(int *)data = fd;
}

static int connect_in_own_loop(const struct sockaddr_storage *source, const char *addresses, int port,
			       uint32_t timeout_ms)
{
	uv_loop_t loop;
	int fd = uv_loop_init(&loop);

	if (fd < 0)
		return fd;
	start_from_source(&loop, source, addresses, port, timeout_ms, store_socket, &fd);
	uv_run(&loop, UV_RUN_DEFAULT);
	uv_loop_close(&loop);
	return fd;
}

int tcp_connect_blocking(const char *addresses, int port, uint32_t timeout_ms)
{
	int fd = connect_in_own_loop(NULL, addresses, port, timeout_ms);

	if (fd >= 0)
		(void)fcntl(fd, F_SETFL, 0);
	return fd;
}

bool tcp_probe_blocking(const char *source, const char *address, int port, uint32_t timeout_ms)
{
	struct sockaddr_storage from;
	int fd = socket_address_parse(source, 0, &from) ? connect_in_own_loop(&from, address, port, timeout_ms)
							: -EINVAL;

	if (fd < 0)
		return fd == -ECONNREFUSED || fd == -ECONNRESET;
	tcp_reset_on_close(fd);
	close(fd);
	return true;
}
