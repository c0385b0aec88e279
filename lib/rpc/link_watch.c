#include "lib/rpc/link_watch.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/tcp_connect.h"

#define POLL_MS 100
#define PROBE_TIMEOUT_MS 1000
#define PROBE_AGAIN_MS 500
#define DEAD_AFTER_PROBES 2 /* one SYN may be lost by chance, or just before all links are back */
#define IDLE_PROBE_S 1
#define IDLE_PROBES 120 /* the kernel's own verdict is left to the caller's timeouts */

struct link_watch {
	uv_timer_t timer;
	int fd, port;
	char own[INET6_ADDRSTRLEN]; /* the peer's address on this connection */
	char *addresses;	    /* `own` first */
	struct tcp_connect *probe;
	unsigned lost_probes; /* in a row, to another link */
	void (*on_dead)(void *data, const char *other);
	void *data;
};

void tcp_probe_when_idle(int fd)
{
	const int on = 1, seconds = IDLE_PROBE_S, count = IDLE_PROBES;

	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof(seconds));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof(seconds));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof(count));
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
}

bool tcp_is_stalled(int fd)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 && (info.tcpi_retransmits || info.tcpi_probes);
}

static void poll_watched_socket(uv_timer_t *timer);

static void on_link_probe_result(void *data, int fd, const char *address)
{
	struct link_watch *w = data;

	w->probe = NULL;
	if (fd >= 0) {
		tcp_reset_on_close(fd);
		close(fd);
	}
	w->lost_probes = fd >= 0 && strcmp(address, w->own) != 0 && tcp_is_stalled(w->fd) ? w->lost_probes + 1 : 0;
	if (w->lost_probes == DEAD_AFTER_PROBES)
		w->on_dead(w->data, address);
	else
		uv_timer_start(&w->timer, poll_watched_socket, w->lost_probes ? 0 : PROBE_AGAIN_MS, POLL_MS);
}

static void poll_watched_socket(uv_timer_t *timer)
{
	struct link_watch *w = timer->data;

	if (!tcp_is_stalled(w->fd)) {
		w->lost_probes = 0;
		return;
	}
	uv_timer_stop(timer);
	w->probe = tcp_connect_start(timer->loop, w->addresses, w->port, PROBE_TIMEOUT_MS, on_link_probe_result, w);
}

struct link_watch *link_watch_new(uv_loop_t *loop, int fd, const char *addresses, int port,
				  void (*on_dead)(void *data, const char *other), void *data)
{
	struct link_watch *w = mem_alloc(sizeof(*w));
	struct sockaddr_storage peer;
	socklen_t len = sizeof(peer);
	struct buf list = {0};

	*w = (struct link_watch){.fd = fd, .port = port, .on_dead = on_dead, .data = data};
	if (getpeername(fd, (struct sockaddr *)&peer, &len) == 0)
		uv_ip_name((struct sockaddr *)&peer, w->own, sizeof(w->own));
	buf_printf(&list, "%s", w->own);
	for (char *address; (address = address_list_next(&addresses)); free(address))
		if (strcmp(address, w->own) != 0)
			buf_printf(&list, ",%s", address);
	w->addresses = str_dup(buf_str(&list));
	buf_free(&list);
	tcp_probe_when_idle(fd);
	uv_timer_init(loop, &w->timer);
	w->timer.data = w;
	uv_timer_start(&w->timer, poll_watched_socket, POLL_MS, POLL_MS);
	return w;
}

static void free_closed_watch(uv_handle_t *timer)
{
	struct link_watch *w = timer->data;

	free(w->addresses);
	free(w);
}

void link_watch_free(struct link_watch *w)
{
	if (!w)
		return;
	tcp_connect_cancel(w->probe);
	uv_close((uv_handle_t *)&w->timer, free_closed_watch);
}
