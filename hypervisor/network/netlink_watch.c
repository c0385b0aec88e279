#include "hypervisor/network/netlink_watch.h"

#include <errno.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/clock.h"

#define SETTLE_MS 20 /* for the rest of a burst */
#define PAUSE_FACTOR 9
#define PAUSE_MAX_MS 5000
#define DISCARD_MAX 1024 /* messages in one turn of the loop */

struct netlink_watch {
	int fd;
	uv_poll_t poll;
	uv_timer_t timer;
	uint64_t not_before_ms;
	void (*changed)(void *data);
	void *data;
};

static void on_netlink_changes_settled(uv_timer_t *timer)
{
	struct netlink_watch *w = timer->data;
	const uint64_t began_ms = clock_monotonic_ms();
	uint64_t pause_ms;

	w->changed(w->data);
	pause_ms = (clock_monotonic_ms() - began_ms) * PAUSE_FACTOR;
	w->not_before_ms = clock_monotonic_ms() + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
}

static void on_netlink_readable(uv_poll_t *poll, int status, int events)
{
	struct netlink_watch *w = poll->data;
	const uint64_t now_ms = clock_monotonic_ms();
	char byte;

	for (int i = 0; i < DISCARD_MAX && (recv(w->fd, &byte, 1, 0) >= 0 || errno == ENOBUFS); i++)
		;
	/* An overrun is an error of the socket, for which libuv stops polling. */
	if (status < 0)
		uv_poll_start(poll, UV_READABLE, on_netlink_readable);
	if (!uv_is_active((uv_handle_t *)&w->timer))
		uv_timer_start(&w->timer, on_netlink_changes_settled,
			       w->not_before_ms > now_ms + SETTLE_MS ? w->not_before_ms - now_ms : SETTLE_MS, 0);
}

int netlink_watch_start(uv_loop_t *loop, enum netlink_subject subject, void (*changed)(void *data), void *data,
			struct err *err)
{
	static const struct {
		int protocol, group;
	} subjects[] = {[NETLINK_WATCH_LINKS] = {NETLINK_ROUTE, RTNLGRP_LINK},
			[NETLINK_WATCH_IPV4] = {NETLINK_ROUTE, RTNLGRP_IPV4_IFADDR},
			[NETLINK_WATCH_IPV6] = {NETLINK_ROUTE, RTNLGRP_IPV6_IFADDR},
			[NETLINK_WATCH_TC] = {NETLINK_ROUTE, RTNLGRP_TC},
			[NETLINK_WATCH_NFTABLES] = {NETLINK_NETFILTER, NFNLGRP_NFTABLES}};
	const struct sockaddr_nl at = {.nl_family = AF_NETLINK, .nl_groups = 1u << (subjects[subject].group - 1)};
	const int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, subjects[subject].protocol);
	struct netlink_watch *w;

	if (fd < 0 || bind(fd, (const struct sockaddr *)&at, sizeof(at)) < 0) {
		const int rc = err_set(err, errno, "cannot subscribe to netlink events: %s", strerror(errno));

		if (fd >= 0)
			close(fd);
		return rc;
	}
	w = mem_alloc(sizeof(*w));
	*w = (struct netlink_watch){.fd = fd, .changed = changed, .data = data};
	uv_poll_init(loop, &w->poll, fd);
	uv_timer_init(loop, &w->timer);
	w->poll.data = w->timer.data = w;
	uv_poll_start(&w->poll, UV_READABLE, on_netlink_readable);
	return 0;
}
