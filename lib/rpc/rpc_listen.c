/* Listeners: their sockets, and the limits on clients and handshakes. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/cleanup_fd.h"
#include "lib/rpc/socket_address.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_internal.h"

enum { RPC_BACKLOG = 128, RPC_RETRY_MS = 250 };

/* One address of a listener. */
struct rpc_socket {
	union {
		uv_handle_t handle;
		uv_stream_t stream;
		uv_pipe_t pipe;
		uv_tcp_t tcp;
	};
	struct rpc_socket *next;
	struct rpc_listener *listener;
	char *ip;
	uint64_t waiting; /* libuv holds a peer that is not accepted yet, the listener's n-th; 0: none */
};

struct rpc_listener {
	struct rpc_socket *sockets;
	int port;
	uv_timer_t timer; /* interval between checks for peers in the backlog */
	uv_loop_t *loop;
	struct tls_context *tls;
	bool cert_required;
	uint32_t kinds;
	rpc_accept_cb cb;
	rpc_admit_cb admit; /* NULL: admits all */
	void *data;
	char *path;
	uint64_t arrivals;
	bool closing;
	bool retrying;	/* the timer runs because a peer had to wait for space */
	unsigned ticks; /* number of such ticks, at most one per turn of the loop, so that peers do not appear silent
			   when the loop is busy */
	unsigned handles_open, clients, handshakes, anonymous;
	struct rpc_conn *oldest, *newest; /* running handshakes, in the order of their last data */
};

static void rpc_admit_next_waiting_client(struct rpc_listener *l);

static void rpc_listener_maybe_free(struct rpc_listener *l)
{
	if (l->handles_open || l->clients)
		return;
	free(l->path);
	free(l);
}

static void rpc_on_listener_closed(uv_handle_t *handle)
{
	struct rpc_listener *l = handle->data;

	l->handles_open--;
	rpc_listener_maybe_free(l);
}

static void rpc_on_socket_closed(uv_handle_t *handle)
{
	struct rpc_socket *s = handle->data;
	struct rpc_listener *l = s->listener;

	free(s->ip);
	free(s);
	l->handles_open--;
	rpc_listener_maybe_free(l);
}

static void rpc_close_socket(struct rpc_socket **at)
{
	struct rpc_socket *s = *at;

	*at = s->next;
	uv_close(&s->handle, rpc_on_socket_closed);
}

/* Returns the socket whose peer has waited longest, or NULL. */
static struct rpc_socket *rpc_find_waiting_socket(const struct rpc_listener *l)
{
	struct rpc_socket *first = NULL;

	for (struct rpc_socket *s = l->sockets; s; s = s->next)
		if (s->waiting && (!first || s->waiting < first->waiting))
			first = s;
	return first;
}

void rpc_listener_close(struct rpc_listener *l)
{
	if (!l || l->closing)
		return;
	l->closing = true;
	if (l->path)
		unlink(l->path);
	while (l->sockets)
		rpc_close_socket(&l->sockets);
	uv_close((uv_handle_t *)&l->timer, rpc_on_listener_closed);
}

static void rpc_on_accept_retry_timer(uv_timer_t *timer)
{
	struct rpc_listener *l = timer->data;

	if (l->retrying)
		l->ticks++;
	l->retrying = false;
	rpc_admit_next_waiting_client(l);
}

static void rpc_schedule_accept(struct rpc_listener *l, uint64_t in_ms)
{
	if (!rpc_find_waiting_socket(l))
		return;
	l->retrying = in_ms > 0;
	uv_timer_start(&l->timer, rpc_on_accept_retry_timer, in_ms, 0);
}

static void rpc_track_pending_handshake(struct rpc_listener *l, struct rpc_conn *c)
{
	c->heard_tick = l->ticks;
	c->next_handshake = NULL;
	c->prev_handshake = l->newest;
	if (l->newest)
		l->newest->next_handshake = c;
	else
		l->oldest = c;
	l->newest = c;
}

static void rpc_untrack_pending_handshake(struct rpc_listener *l, struct rpc_conn *c)
{
	if (c->prev_handshake)
		c->prev_handshake->next_handshake = c->next_handshake;
	else
		l->oldest = c->next_handshake;
	if (c->next_handshake)
		c->next_handshake->prev_handshake = c->prev_handshake;
	else
		l->newest = c->prev_handshake;
	c->next_handshake = c->prev_handshake = NULL;
}

static void rpc_acquire_handshake_slot(struct rpc_listener *l, struct rpc_conn *c)
{
	c->in_handshakes = true;
	l->handshakes++;
	rpc_track_pending_handshake(l, c);
	rpc__conn_set_timer(c, LIMIT_RPC_HANDSHAKE_MS);
}

static void rpc_reset_handshake_idle_time(struct rpc_conn *c)
{
	c->spoke = true;
	rpc_untrack_pending_handshake(c->listener, c);
	rpc_track_pending_handshake(c->listener, c);
}

static void rpc_release_handshake_slot(struct rpc_conn *c)
{
	struct rpc_listener *l = c->listener;

	c->in_handshakes = false;
	rpc_untrack_pending_handshake(l, c);
	l->handshakes--;
	rpc_schedule_accept(l, 0);
}

/* Returns false if there are too many peers without a certificate. */
static bool rpc_admit_client_without_cert(struct rpc_conn *c)
{
	if (c->listener->anonymous >= LIMIT_RPC_ANONYMOUS)
		return false;
	c->listener->anonymous++;
	c->anonymous = true;
	return true;
}

void rpc_conn_set_authenticated(struct rpc_conn *conn)
{
	if (!conn->anonymous || conn->state != RPC_OPEN)
		return;
	conn->anonymous = false;
	conn->listener->anonymous--;
	uv_timer_stop(&conn->timer);
	rpc_conn_set_size_limits(conn, LIMIT_FRAME_BYTES, LIMIT_RPC_QUEUE_BYTES);
}

static void rpc_listener_release_conn(struct rpc_conn *c)
{
	struct rpc_listener *l = c->listener;

	c->listener = NULL;
	if (c->anonymous)
		l->anonymous--;
	l->clients--;
	if (l->closing)
		rpc_listener_maybe_free(l);
}

static const struct rpc_listener_ops listener_ops = {
	.on_handshake_data = rpc_reset_handshake_idle_time,
	.on_handshake_end = rpc_release_handshake_slot,
	.admit_anonymous = rpc_admit_client_without_cert,
	.on_closed = rpc_listener_release_conn,
};

void rpc_conn_release_client_slot(struct rpc_conn *conn)
{
	if (conn->listener && !conn->in_handshakes)
		rpc_listener_release_conn(conn);
}

/* Returns the port of an accepted TCP peer, or a negative value if it has disconnected. */
static int rpc_get_remote_ip_and_port(const uv_tcp_t *tcp, char ip[INET6_ADDRSTRLEN])
{
	struct sockaddr_storage address = {0};
	int len = sizeof(address);

	if (uv_tcp_getpeername(tcp, (struct sockaddr *)&address, &len) < 0)
		return -ENOTCONN;
	if (address.ss_family == AF_INET6) {
		uv_ip6_name((struct sockaddr_in6 *)&address, ip, INET6_ADDRSTRLEN);
		return ntohs(((struct sockaddr_in6 *)&address)->sin6_port);
	}
	uv_ip4_name((struct sockaddr_in *)&address, ip, INET6_ADDRSTRLEN);
	return ntohs(((struct sockaddr_in *)&address)->sin_port);
}

/* "10.0.0.2:40112" */
static char *rpc_format_peer_address(const uv_tcp_t *tcp)
{
	char ip[INET6_ADDRSTRLEN];
	int port = rpc_get_remote_ip_and_port(tcp, ip);

	if (port < 0)
		return str_dup("a disconnected peer");
	return str_printf(strchr(ip, ':') ? "[%s]:%d" : "%s:%d", ip, port);
}

static bool rpc_is_peer_ip_allowed(const struct rpc_listener *l, const struct rpc_conn *c)
{
	char ip[INET6_ADDRSTRLEN];

	return !l->tls || !l->admit || (rpc_get_remote_ip_and_port(&c->tcp, ip) >= 0 && l->admit(l->data, ip));
}

void rpc_listener_set_ip_filter(struct rpc_listener *l, rpc_admit_cb admit)
{
	l->admit = admit;
}

static struct rpc_conn *rpc_accept_one_client(struct rpc_socket *s)
{
	struct rpc_listener *l = s->listener;
	struct rpc_conn *c = rpc__conn_new(l->loop, l->kinds, NULL);
	int rc;

	if (l->tls)
		rc = uv_tcp_init(l->loop, &c->tcp);
	else
		rc = uv_pipe_init(l->loop, &c->pipe, 0);
	if (rc < 0) {
		rpc__conn_free_unstarted(c);
		return NULL;
	}
	rpc__conn_handles_init(c);
	c->listener = l;
	c->listener_ops = &listener_ops;
	l->clients++;
	s->waiting = 0;
	rpc_schedule_accept(l, 0); /* for the other sockets */
	if (uv_accept(&s->stream, &c->stream) < 0) {
		c->label = str_dup("a disconnected peer");
		rpc__conn_fail(c, -ECONNABORTED, NULL);
		return NULL;
	}
	c->label = l->tls ? rpc_format_peer_address(&c->tcp) : str_printf("the client of %s", l->path);
	return c;
}

/* Only sends the reason on unix sockets; over TLS it would need a handshake first. */
static void rpc_reject_client_over_limit(struct rpc_conn *c)
{
	if (c->tls || c->listener->tls) {
		rpc__conn_fail(c, -EBUSY, NULL);
		return;
	}
	if (rpc__conn_start_io(c, NULL, true, false, NULL, NULL) < 0)
		rpc__conn_fail(c, -EBUSY, NULL);
	else
		rpc_conn_abort(c, "too many connections: close some and try again");
}

/* Returns whether a peer has been silent for the grace time, and not only because we were too busy to read. */
static bool rpc_is_handshake_idle(const struct rpc_conn *c)
{
	if (c->listener->ticks - c->heard_tick < LIMIT_RPC_HANDSHAKE_GRACE_MS / RPC_RETRY_MS)
		return false;
	return !rpc__conn_has_unread_data(c);
}

/* Returns whether a peer has connected and sent nothing, including unread data. */
static bool rpc_peer_has_sent_nothing(const struct rpc_conn *c)
{
	return !c->spoke && !rpc__conn_has_unread_data(c);
}

/* Labels are "ADDRESS:PORT". */
static bool rpc_conns_have_same_ip(const struct rpc_conn *a, const struct rpc_conn *b)
{
	const char *port = strrchr(a->label, ':');

	return port && !strncmp(a->label, b->label, (size_t)(port - a->label) + 1);
}

/* Finds the oldest silent connection of an address that has too many. A host of the cluster at the same address still
 * gets in, because it sends data immediately. Returns NULL if no address has too many. */
static struct rpc_conn *rpc_find_silent_handshake_over_ip_limit(const struct rpc_listener *l)
{
	for (struct rpc_conn *first = l->oldest; first; first = first->next_handshake) {
		unsigned n = 0;

		if (!rpc_peer_has_sent_nothing(first))
			continue;
		for (const struct rpc_conn *c = first; c && n < LIMIT_RPC_HANDSHAKES_MUTE; c = c->next_handshake)
			n += !c->spoke && rpc_conns_have_same_ip(first, c);
		if (n == LIMIT_RPC_HANDSHAKES_MUTE)
			return first;
	}
	return NULL;
}

/* Makes space for one more handshake, so that silent connections do not block others. */
static bool rpc_ensure_free_handshake_slot(struct rpc_listener *l)
{
	struct err err = {0};
	struct rpc_conn *c;

	if (l->handshakes < LIMIT_RPC_HANDSHAKES)
		return true;
	c = rpc_find_silent_handshake_over_ip_limit(l);
	for (struct rpc_conn *at = l->oldest; at && !c; at = at->next_handshake)
		c = rpc_is_handshake_idle(at) ? at : NULL;
	if (!c)
		return false;
	err_set(&err, EBUSY, "%s sent nothing during its handshake while others were waiting", c->label);
	rpc__conn_fail(c, -EBUSY, &err);
	return true;
}

static void rpc_admit_next_waiting_client(struct rpc_listener *l)
{
	struct rpc_socket *s = rpc_find_waiting_socket(l);
	struct err err = {0};
	struct rpc_conn *c;
	int rc;

	if (!s)
		return;
	if (!rpc_ensure_free_handshake_slot(l)) {
		rpc_schedule_accept(l, RPC_RETRY_MS);
		return;
	}
	c = rpc_accept_one_client(s);
	if (!c)
		return;
	if (!rpc_is_peer_ip_allowed(l, c)) {
		rpc__conn_fail(c, -EACCES, NULL);
		return;
	}
	if (l->clients > (l->tls ? LIMIT_RPC_CLIENTS : LIMIT_RPC_LOCAL_CLIENTS)) {
		rpc_reject_client_over_limit(c);
		return;
	}
	if (l->tls) {
		rpc__set_tcp_options(&c->tcp);
		rpc_acquire_handshake_slot(l, c);
	}
	l->cb(c, l->data);
	if (c->state != RPC_CONNECTING)
		return;
	rc = rpc__conn_start_io(c, l->tls, true, l->cert_required, NULL, &err);
	if (rc < 0)
		rpc__conn_fail(c, rc, &err);
}

static void rpc_on_incoming_connection(uv_stream_t *stream, int status)
{
	struct rpc_socket *s = stream->data;

	if (status < 0)
		return;
	s->waiting = ++s->listener->arrivals;
	rpc_admit_next_waiting_client(s->listener);
}

static struct rpc_listener *rpc_listener_new(uv_loop_t *loop, uint32_t kinds, rpc_accept_cb cb, void *data)
{
	struct rpc_listener *l = mem_alloc(sizeof(*l));

	l->loop = loop;
	l->kinds = kinds;
	l->cb = cb;
	l->data = data;
	uv_timer_init(loop, &l->timer);
	l->timer.data = l;
	l->handles_open = 1;
	return l;
}

/* Makes a socket the listener's first. ip NULL: a unix socket. libuv creates no descriptor yet, so this cannot fail. */
static struct rpc_socket *rpc_add_socket(struct rpc_listener *l, const char *ip)
{
	struct rpc_socket *s = mem_alloc(sizeof(*s));

	if (ip)
		uv_tcp_init(l->loop, &s->tcp);
	else
		uv_pipe_init(l->loop, &s->pipe, 0);
	s->next = l->sockets;
	s->listener = l;
	s->ip = str_dup(ip);
	s->handle.data = l->sockets = s;
	l->handles_open++;
	return s;
}

/* A killed daemon leaves a socket file without a listener. */
static int rpc_remove_stale_socket(const struct sockaddr_un *address, struct err *err)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	const char *path = address->sun_path;
	struct stat st;

	if (lstat(path, &st) < 0)
		return errno == ENOENT ? 0 : err_set(err, errno, "%s: %s", path, strerror(errno));
	if (!S_ISSOCK(st.st_mode))
		return err_set(err, EEXIST, "%s exists but is not a socket: move it away", path);
	if (fd < 0)
		return err_set(err, errno, "%s: %s", path, strerror(errno));
	if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) == 0 || errno == EAGAIN)
		return err_set(err, EADDRINUSE, "%s: another daemon is already listening there", path);
	if (errno != ECONNREFUSED)
		return err_set(err, errno, "%s: %s", path, strerror(errno));
	if (unlink(path) < 0)
		return err_set(err, errno, "%s: %s", path, strerror(errno));
	return 0;
}

static int rpc_bind_unix_socket(const char *path, struct err *err)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_close_ int fd = -1;
	int rc;

	if (strlen(path) >= sizeof(address.sun_path))
		return err_set(err, ENAMETOOLONG, "socket path %s is too long", path);
	strcpy(address.sun_path, path);
	rc = rpc_remove_stale_socket(&address, err);
	if (rc < 0)
		return rc;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	/* Linux gives the file the mode of the socket, so it is never accessible to others, not even for a moment. */
	if (fd < 0 || fchmod(fd, 0600) < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return err_set(err, errno, "%s: %s", path, strerror(errno));
	return TAKE_FD(fd);
}

int rpc_listen_unix(uv_loop_t *loop, const char *path, uint32_t kinds, rpc_accept_cb cb, void *data,
		    struct rpc_listener **ret, struct err *err)
{
	struct rpc_listener *l;
	int fd, rc;

	fd = rpc_bind_unix_socket(path, err);
	if (fd < 0)
		return fd;
	l = rpc_listener_new(loop, kinds, cb, data);
	l->path = str_dup(path);
	rc = uv_pipe_open(&rpc_add_socket(l, NULL)->pipe, fd);
	if (rc < 0)
		close(fd);
	else
		rc = uv_listen(&l->sockets->stream, RPC_BACKLOG, rpc_on_incoming_connection);
	if (rc < 0) {
		rpc_listener_close(l);
		return err_set(err, -rc, "%s: %s", path, uv_strerror(rc));
	}
	*ret = l;
	return 0;
}

static int rpc_get_local_port(const uv_tcp_t *tcp)
{
	struct sockaddr_storage address = {0};
	int len = sizeof(address);

	if (uv_tcp_getsockname(tcp, (struct sockaddr *)&address, &len) < 0)
		return 0;
	return ntohs(address.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&address)->sin6_port
						   : ((struct sockaddr_in *)&address)->sin_port);
}

static int rpc_listen_on_address(struct rpc_listener *l, const char *ip, struct err *err)
{
	struct sockaddr_storage bind_to = {0};
	struct rpc_socket *s;
	int rc;

	for (s = l->sockets; s; s = s->next)
		if (strcmp(s->ip, ip) == 0)
			return 0;
	if (!socket_address_parse(ip, l->port, &bind_to))
		return err_set(err, EINVAL, "cannot listen on '%s': not an IP address", ip);
	s = rpc_add_socket(l, ip);
	rc = uv_tcp_bind(&s->tcp, (struct sockaddr *)&bind_to, 0);
	if (rc == 0)
		rc = uv_listen(&s->stream, RPC_BACKLOG, rpc_on_incoming_connection);
	if (rc < 0) {
		rpc_close_socket(&l->sockets);
		return err_set(err, -rc, "cannot listen on %s port %d: %s", ip, l->port, uv_strerror(rc));
	}
	l->port = rpc_get_local_port(&s->tcp);
	return 0;
}

int rpc_listener_set_addresses(struct rpc_listener *l, const char *addresses, struct err *err)
{
	int rc = 0;

	for (struct rpc_socket **at = &l->sockets; *at;) {
		if (address_list_contains(addresses, (*at)->ip))
			at = &(*at)->next;
		else
			rpc_close_socket(at);
	}
	for (char *ip; (ip = address_list_next(&addresses)); free(ip)) {
		int one = rpc_listen_on_address(l, ip, rc < 0 ? NULL : err);

		rc = rc ?: one;
	}
	return rc == 0 && !l->sockets ? err_set(err, EINVAL, "cannot listen on '': not an IP address") : rc;
}

int rpc_listen_tls(uv_loop_t *loop, const char *addresses, int port, struct tls_context *tls, bool client_cert_required,
		   uint32_t kinds, rpc_accept_cb cb, void *data, struct rpc_listener **ret, struct err *err)
{
	struct rpc_listener *l = rpc_listener_new(loop, kinds, cb, data);
	int rc;

	l->tls = tls;
	l->cert_required = client_cert_required;
	l->port = port;
	rc = rpc_listener_set_addresses(l, addresses, err);
	if (!l->sockets) {
		rpc_listener_close(l);
		return rc;
	}
	*ret = l;
	return 0;
}

int rpc_listener_port(const struct rpc_listener *l)
{
	return l->port;
}
