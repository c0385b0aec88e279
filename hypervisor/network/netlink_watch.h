/* Tells its owner that the kernel has announced changes. The messages are not read: the owner observes the state
 * again, so it does not matter if the socket overruns and loses some. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"

enum netlink_subject {
	NETLINK_WATCH_LINKS, /* network interfaces */
	NETLINK_WATCH_IPV4,  /* their addresses */
	NETLINK_WATCH_IPV6,
	NETLINK_WATCH_TC,	/* their queueing disciplines and filters */
	NETLINK_WATCH_NFTABLES, /* tables, chains, rules and sets */
};

/* Calls changed() some milliseconds after a change, also after the caller's own; once for a burst of them, and so
 * rarely that it takes at most a tenth of the time. The watch lives as long as the loop. Fails with the errno of
 * socket(2) or bind(2). */
int netlink_watch_start(uv_loop_t *loop, enum netlink_subject subject, void (*changed)(void *data), void *data,
			struct err *err);
