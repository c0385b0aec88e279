#include "hypervisor/xenstore/daemon/xenstored_server.h"

#include "hypervisor/xenstore/core/xenstore.h"
#include "hypervisor/xenstore/service.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/clock.h"

enum {
	PAUSE_MS = 20,	    /* of a guest that is too fast for the host, or sent garbage */
	RETRY_MAX_MS = 500, /* between two attempts to reach a guest's port */
	HOST_READ_BYTES = 65536,
	GUEST_READ_BYTES = 4096,
	EVENTS_AT_ONCE = 64,
	POLL_US = 100,
	POLL_PAUSE_US = 2000,
};

/* A client of the socket, or a guest's port. The link of a port outlives its connections. */
struct connection {
	struct connection *next, *next_waiting;
	struct store_client *client; /* NULL without a connection */
	char *path;		     /* of a port */
	uint64_t due_ms;	     /* while it is waiting; 0: in the next round */
	int fd;
	uint32_t domid;
	uint32_t polled; /* its events in epoll */
	uint16_t retry_ms;
	bool waiting; /* for its turn, or for the next attempt to connect */
	bool gone;    /* it is freed at the end of the round, when no event of epoll names it any more */
};

struct server {
	struct store *store;
	struct connection *links, *waiting;
	struct connection listener, signals;
	int epoll;
	uint64_t poll_from_us;
	bool some_gone;
	bool in_demand; /* the last request came from the host, within POLL_US */
};

static void feed_xenstore_event(struct server *server, struct connection *link, enum store_event_kind kind,
				const void *data, size_t size)
{
	xenstore_handle_event(server->store, &(struct store_event){kind, link->client, data, size});
}

/* A link that waits for nothing is not in epoll, which would report a hangup again and again. */
static void set_epoll_events(struct server *server, struct connection *link, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = link};

	if (events == link->polled)
		return;
	epoll_ctl(server->epoll,
		  !events	 ? EPOLL_CTL_DEL
		  : link->polled ? EPOLL_CTL_MOD
				 : EPOLL_CTL_ADD,
		  link->fd, &event);
	link->polled = events;
}

static void schedule_xs_conn_wakeup(struct server *server, struct connection *link, unsigned ms)
{
	if (link->waiting)
		return;
	link->due_ms = ms ? clock_monotonic_ms() + ms : 0;
	link->waiting = true;
	link->next_waiting = server->waiting;
	server->waiting = link;
}

static struct connection *add_xenstore_connection(struct server *server)
{
	struct connection *link = mem_alloc(sizeof(*link));

	link->next = server->links;
	server->links = link;
	return link;
}

static void close_xenstore_connection(struct server *server, struct connection *link)
{
	if (!link->client)
		return;
	feed_xenstore_event(server, link, STORE_CLOSED, NULL, 0);
	close(link->fd);
	link->client = NULL;
	link->polled = 0;
}

static void remove_xenstore_connection(struct server *server, struct connection *link)
{
	close_xenstore_connection(server, link);
	link->gone = server->some_gone = true;
}

static void on_xenstore_connection_lost(struct server *server, struct connection *link)
{
	if (!link->path) {
		remove_xenstore_connection(server, link);
		return;
	}
	close_xenstore_connection(server, link);
	link->retry_ms = PAUSE_MS;
	schedule_xs_conn_wakeup(server, link, PAUSE_MS);
}

static void start_xenstore_connection(struct server *server, struct connection *link, int fd)
{
	link->fd = fd;
	link->client = xenstore_open_client(server->store, link->domid, link);
	if (link->client)
		set_epoll_events(server, link, EPOLLIN);
	else
		close(fd); /* released meanwhile: STORE_DETACH follows */
}

static void connect_domain_xs_socket(struct server *server, struct connection *link)
{
	int fd = service_connect_unix_socket(link->path);

	if (fd >= 0) {
		start_xenstore_connection(server, link, fd);
		return;
	}
	link->retry_ms = link->retry_ms < RETRY_MAX_MS - PAUSE_MS ? link->retry_ms + PAUSE_MS : RETRY_MAX_MS;
	schedule_xs_conn_wakeup(server, link, link->retry_ms);
}

/* A domain has one port, and a port one domain. An empty path only removes the domain's port. */
static void set_domain_xs_socket_path(struct server *server, uint32_t domid, const char *path)
{
	struct connection *port = NULL;

	for (struct connection *link = server->links; link; link = link->next) {
		if (!link->path || link->gone)
			continue;
		if (link->domid == domid && !strcmp(link->path, path))
			port = link;
		else if (link->domid == domid || !strcmp(link->path, path))
			remove_xenstore_connection(server, link);
	}
	if (!port && *path) {
		port = add_xenstore_connection(server);
		port->domid = domid;
		port->path = str_dup(path);
	}
	if (port && !port->client)
		connect_domain_xs_socket(server, port);
}

static void serve_xenstore_connection(struct server *server, const struct store_action *action)
{
	struct connection *link = action->owner;
	size_t left = action->output->len;

	if (left) {
		ssize_t sent = send(link->fd, action->output->data, left, MSG_NOSIGNAL);

		/* A client that has closed its end may have left requests behind; reading finds the end. */
		if (sent < 0)
			sent = errno == EPIPE || errno == ECONNRESET ? (ssize_t)left : 0;
		left -= (size_t)sent;
		if (sent)
			feed_xenstore_event(server, link, STORE_SENT, NULL, (size_t)sent);
	}
	if (action->need == STORE_NEEDS_CLOSE) {
		on_xenstore_connection_lost(server, link);
		return;
	}
	if (action->need == STORE_NEEDS_TURN || action->need == STORE_NEEDS_PAUSE)
		schedule_xs_conn_wakeup(server, link, action->need == STORE_NEEDS_PAUSE ? PAUSE_MS : 0);
	set_epoll_events(server, link,
			 (action->need == STORE_NEEDS_INPUT ? EPOLLIN : 0) |
				 (left && action->need != STORE_NEEDS_PAUSE ? EPOLLOUT : 0));
}

static void run_xenstore_actions(struct server *server)
{
	struct store_action action;

	while (xenstore_next_action(server->store, &action)) {
		if (action.kind == STORE_SERVE)
			serve_xenstore_connection(server, &action);
		else
			set_domain_xs_socket_path(server, action.domid, action.path);
	}
}

static void accept_xenstore_client(struct server *server)
{
	int fd = accept4(server->listener.fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd >= 0) {
		start_xenstore_connection(server, add_xenstore_connection(server), fd);
	} else if (errno != EAGAIN) { /* no descriptors: the client stays in the queue */
		set_epoll_events(server, &server->listener, 0);
		schedule_xs_conn_wakeup(server, &server->listener, PAUSE_MS);
	}
}

static void handle_xs_socket_event(struct server *server, struct connection *link, uint32_t events)
{
	char data[HOST_READ_BYTES];
	ssize_t got;

	if (!(link->polled & EPOLLIN) || events == EPOLLOUT) {
		feed_xenstore_event(server, link, STORE_TURN, NULL, 0);
		return;
	}
	got = recv(link->fd, data, link->domid ? GUEST_READ_BYTES : HOST_READ_BYTES, 0);
	if (got > 0)
		feed_xenstore_event(server, link, STORE_RECEIVED, data, (size_t)got);
	else if (got == 0 || errno != EAGAIN)
		on_xenstore_connection_lost(server, link);
}

static void wake_xenstore_connection(struct server *server, struct connection *link)
{
	if (link == &server->listener)
		set_epoll_events(server, link, EPOLLIN);
	else if (link->client)
		feed_xenstore_event(server, link, STORE_TURN, NULL, 0);
	else if (!link->gone)
		connect_domain_xs_socket(server, link);
	run_xenstore_actions(server);
}

/* Wakes the links that are due. Returns the time until the next one is, or -1. */
static int wake_due_xs_connections(struct server *server)
{
	struct connection *round = server->waiting;
	uint64_t now = round ? clock_monotonic_ms() : 0, first = UINT64_MAX;

	server->waiting = NULL;
	while (round) {
		struct connection *link = round;

		round = link->next_waiting;
		if (link->due_ms > now && !link->gone) {
			link->next_waiting = server->waiting;
			server->waiting = link;
		} else {
			link->waiting = false;
			wake_xenstore_connection(server, link);
		}
	}
	for (const struct connection *link = server->waiting; link; link = link->next_waiting)
		first = link->due_ms < first ? link->due_ms : first;
	return first == UINT64_MAX ? -1 : first > now ? (int)(first - now) : 0;
}

static void free_closed_xs_connections(struct server *server)
{
	server->some_gone = false;
	for (struct connection **at = &server->links; *at;) {
		struct connection *link = *at;

		if (link->gone && !link->waiting) {
			*at = link->next;
			free(link->path);
			free(link);
		} else {
			server->some_gone |= link->gone;
			at = &link->next;
		}
	}
}

/* A client that waits for each answer sends its next request within microseconds, and waking this process takes longer
 * than serving it. So the process polls before it sleeps, as QEMU's I/O threads do, but only while the host's own
 * clients ask at that pace. Polling in vain may have kept the client from this processor, so a pause follows. */
static int wait_for_epoll_events(struct server *server, struct epoll_event *events, int timeout_ms)
{
	uint64_t now_us = clock_monotonic_us(), until_us = now_us + POLL_US;
	int n = 0;

	if (server->in_demand && timeout_ms && now_us >= server->poll_from_us) {
		while (!n && clock_monotonic_us() < until_us)
			n = epoll_wait(server->epoll, events, EVENTS_AT_ONCE, 0);
		if (!n)
			server->poll_from_us = until_us + POLL_PAUSE_US;
	}
	if (!n)
		n = epoll_wait(server->epoll, events, EVENTS_AT_ONCE, timeout_ms);
	server->in_demand =
		n > 0 && !((struct connection *)events[0].data.ptr)->domid && clock_monotonic_us() < until_us;
	return n;
}

static int run_xenstored_event_loop(struct server *server)
{
	for (;;) {
		struct epoll_event events[EVENTS_AT_ONCE];
		int timeout_ms = wake_due_xs_connections(server), n;

		if (server->some_gone)
			free_closed_xs_connections(server);
		n = wait_for_epoll_events(server, events, timeout_ms);
		if (n < 0 && errno != EINTR)
			return -errno;
		for (int i = 0; i < n; i++) {
			struct connection *link = events[i].data.ptr;

			if (link == &server->signals)
				return 0;
			if (link == &server->listener)
				accept_xenstore_client(server);
			else if (link->client)
				handle_xs_socket_event(server, link, events[i].events);
			run_xenstore_actions(server);
		}
	}
}

int xenstored_serve(int listener, int signals)
{
	struct server server = {.listener.fd = listener, .signals.fd = signals, .epoll = epoll_create1(EPOLL_CLOEXEC)};
	int rc;

	if (server.epoll < 0)
		return -errno;
	server.store = xenstore_new(service_random_seed());
	set_epoll_events(&server, &server.listener, EPOLLIN);
	set_epoll_events(&server, &server.signals, EPOLLIN);
	rc = run_xenstored_event_loop(&server);
	for (struct connection *link = server.links; link; link = link->next) {
		remove_xenstore_connection(&server, link);
		link->waiting = false;
	}
	free_closed_xs_connections(&server);
	xenstore_free(server.store);
	close(server.epoll);
	return rc;
}
