#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/rpc/rpc_internal.h"

enum { RPC_BACKLOG = 128, RPC_RETRY_MS = 250 };

struct rpc_listener {
	union {
		uv_handle_t handle;
		uv_stream_t stream;
		uv_pipe_t pipe;
		uv_tcp_t tcp;
	};
	uv_timer_t timer; /* interval between checks for peers in the backlog */
	uv_loop_t *loop;
	struct tls_context *tls;
	bool cert_required;
	uint32_t kinds;
	rpc_accept_cb cb;
	rpc_admit_cb admit; /* NULL: admits all */
	void *data;
	char *path;
	bool waiting; /* libuv holds a peer that is not accepted yet */
	bool closing;
	bool retrying;	/* the timer runs because a peer had to wait for room */
	unsigned ticks; /* number of such ticks, at most one per turn of the loop, so that peers do not appear silent
			   when the loop is busy */
	unsigned handles_open, clients, handshakes, anonymous;
	struct rpc_conn *oldest, *newest; /* running handshakes, in the order of their last data */
};

static void rpc_accept_waiting(struct rpc_listener *l);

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

void rpc_listener_close(struct rpc_listener *l)
{
	if (!l || l->closing)
		return;
	l->closing = true;
	if (l->path)
		unlink(l->path);
	uv_close(&l->handle, rpc_on_listener_closed);
	uv_close((uv_handle_t *)&l->timer, rpc_on_listener_closed);
}

static void rpc_on_listener_timer(uv_timer_t *timer)
{
	struct rpc_listener *l = timer->data;

	if (l->retrying)
		l->ticks++;
	l->retrying = false;
	rpc_accept_waiting(l);
}

static void rpc_look_again(struct rpc_listener *l, uint64_t in_ms)
{
	if (!l->waiting || l->closing)
		return;
	l->retrying = in_ms > 0;
	uv_timer_start(&l->timer, rpc_on_listener_timer, in_ms, 0);
}

static void rpc_handshake_link(struct rpc_listener *l, struct rpc_conn *c)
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

static void rpc_handshake_unlink(struct rpc_listener *l, struct rpc_conn *c)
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

static void rpc_handshake_begin(struct rpc_listener *l, struct rpc_conn *c)
{
	c->in_handshakes = true;
	l->handshakes++;
	rpc_handshake_link(l, c);
	rpc__conn_set_timer(c, LIMIT_RPC_HANDSHAKE_MS);
}

void rpc__listener_handshake_heard(struct rpc_conn *c)
{
	c->spoke = true;
	rpc_handshake_unlink(c->listener, c);
	rpc_handshake_link(c->listener, c);
}

void rpc__listener_handshake_done(struct rpc_conn *c)
{
	struct rpc_listener *l = c->listener;

	c->in_handshakes = false;
	rpc_handshake_unlink(l, c);
	l->handshakes--;
	rpc_look_again(l, 0);
}

bool rpc__listener_admit_anonymous(struct rpc_conn *c)
{
	if (c->listener->anonymous >= LIMIT_RPC_ANONYMOUS)
		return false;
	c->listener->anonymous++;
	c->anonymous = true;
	return true;
}

void rpc_conn_trust(struct rpc_conn *conn)
{
	if (!conn->anonymous || conn->state != RPC_OPEN)
		return;
	conn->anonymous = false;
	conn->listener->anonymous--;
	uv_timer_stop(&conn->timer);
	rpc_conn_set_limits(conn, LIMIT_FRAME_BYTES, LIMIT_RPC_QUEUE_BYTES);
}

void rpc__listener_conn_gone(struct rpc_conn *c)
{
	struct rpc_listener *l = c->listener;

	c->listener = NULL;
	if (c->anonymous)
		l->anonymous--;
	l->clients--;
	if (l->closing)
		rpc_listener_maybe_free(l);
}

void rpc_conn_leave_listener(struct rpc_conn *conn)
{
	if (conn->listener && !conn->in_handshakes)
		rpc__listener_conn_gone(conn);
}

/* Returns the port of an accepted TCP peer, or a negative value if it has disconnected. */
static int rpc_peer_ip(const uv_tcp_t *tcp, char ip[INET6_ADDRSTRLEN])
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
static char *rpc_peer_label(const uv_tcp_t *tcp)
{
	char ip[INET6_ADDRSTRLEN];
	int port = rpc_peer_ip(tcp, ip);

	if (port < 0)
		return str_dup("a disconnected peer");
	return str_printf(strchr(ip, ':') ? "[%s]:%d" : "%s:%d", ip, port);
}

static bool rpc_is_admitted(const struct rpc_listener *l, const struct rpc_conn *c)
{
	char ip[INET6_ADDRSTRLEN];

	return !l->tls || !l->admit || (rpc_peer_ip(&c->tcp, ip) >= 0 && l->admit(l->data, ip));
}

void rpc_listener_set_admit(struct rpc_listener *l, rpc_admit_cb admit)
{
	l->admit = admit;
}

void rpc__tcp_settings(uv_tcp_t *tcp)
{
	const int idle_s = LIMIT_RPC_SILENT_MS / 2000, interval_s = 2, count = 3;
	const unsigned timeout_ms = LIMIT_RPC_SILENT_MS;
	uv_os_fd_t fd;

	/* If these options fail, silent peers are only detected later. */
	uv_tcp_nodelay(tcp, 1);
	uv_tcp_keepalive(tcp, 1, (unsigned)idle_s);
	if (uv_fileno((uv_handle_t *)tcp, &fd) < 0)
		return;
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof(count));
	/* Keep-alive does not run while data are unacknowledged; this option is the deadline for that case. */
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
}

static struct rpc_conn *rpc_accept_one(struct rpc_listener *l)
{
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
	l->clients++;
	l->waiting = false;
	if (uv_accept(&l->stream, &c->stream) < 0) {
		c->label = str_dup("a disconnected peer");
		rpc__conn_fail(c, -ECONNABORTED, NULL);
		return NULL;
	}
	c->label = l->tls ? rpc_peer_label(&c->tcp) : str_printf("the client of %s", l->path);
	return c;
}

/* Only sends the reason on unix sockets; over TLS it would need a handshake first. */
static void rpc_turn_away(struct rpc_conn *c)
{
	if (c->tls || c->listener->tls) {
		rpc__conn_fail(c, -EBUSY, NULL);
		return;
	}
	if (rpc__conn_start(c, NULL, true, false, NULL, NULL) < 0)
		rpc__conn_fail(c, -EBUSY, NULL);
	else
		rpc_conn_turn_away(c, "too many connections: close some and try again");
}

/* Returns whether a peer has been silent for the grace time, and not only because we were too busy to read. */
static bool rpc_is_silent(const struct rpc_conn *c)
{
	if (c->listener->ticks - c->heard_tick < LIMIT_RPC_HANDSHAKE_GRACE_MS / RPC_RETRY_MS)
		return false;
	return !rpc__conn_has_unread(c);
}

/* Returns whether a peer has connected and sent nothing, including unread data. */
static bool rpc_is_mute(const struct rpc_conn *c)
{
	return !c->spoke && !rpc__conn_has_unread(c);
}

/* Labels are "ADDRESS:PORT". */
static bool rpc_same_address(const struct rpc_conn *a, const struct rpc_conn *b)
{
	const char *port = strrchr(a->label, ':');

	return port && !strncmp(a->label, b->label, (size_t)(port - a->label) + 1);
}

/* Finds the oldest silent connection of an address that has too many. A host of the cluster at the same address still
 * gets in, because it sends data immediately. Returns NULL if no address has too many. */
static struct rpc_conn *rpc_find_flood(const struct rpc_listener *l)
{
	for (struct rpc_conn *first = l->oldest; first; first = first->next_handshake) {
		unsigned n = 0;

		if (!rpc_is_mute(first))
			continue;
		for (const struct rpc_conn *c = first; c && n < LIMIT_RPC_HANDSHAKES_MUTE; c = c->next_handshake)
			n += !c->spoke && rpc_same_address(first, c);
		if (n == LIMIT_RPC_HANDSHAKES_MUTE)
			return first;
	}
	return NULL;
}

/* Makes room for one more handshake, so that silent connections do not block others. */
static bool rpc_make_room(struct rpc_listener *l)
{
	struct err err = {0};
	struct rpc_conn *c;

	if (l->handshakes < LIMIT_RPC_HANDSHAKES)
		return true;
	c = rpc_find_flood(l);
	for (struct rpc_conn *at = l->oldest; at && !c; at = at->next_handshake)
		c = rpc_is_silent(at) ? at : NULL;
	if (!c)
		return false;
	err_set(&err, EBUSY, "%s sent nothing during its handshake while others were waiting", c->label);
	rpc__conn_fail(c, -EBUSY, &err);
	return true;
}

static void rpc_accept_waiting(struct rpc_listener *l)
{
	struct err err = {0};
	struct rpc_conn *c;
	int rc;

	if (!l->waiting || l->closing)
		return;
	if (!rpc_make_room(l)) {
		rpc_look_again(l, RPC_RETRY_MS);
		return;
	}
	c = rpc_accept_one(l);
	if (!c)
		return;
	if (!rpc_is_admitted(l, c)) {
		rpc__conn_fail(c, -EACCES, NULL);
		return;
	}
	if (l->clients > (l->tls ? LIMIT_RPC_CLIENTS : LIMIT_RPC_LOCAL_CLIENTS)) {
		rpc_turn_away(c);
		return;
	}
	if (l->tls) {
		rpc__tcp_settings(&c->tcp);
		rpc_handshake_begin(l, c);
	}
	l->cb(c, l->data);
	if (c->state != RPC_CONNECTING)
		return;
	rc = rpc__conn_start(c, l->tls, true, l->cert_required, NULL, &err);
	if (rc < 0)
		rpc__conn_fail(c, rc, &err);
}

static void rpc_on_connection(uv_stream_t *stream, int status)
{
	struct rpc_listener *l = stream->data;

	if (status < 0)
		return;
	l->waiting = true;
	rpc_accept_waiting(l);
}

static struct rpc_listener *rpc_listener_new(uv_loop_t *loop, uint32_t kinds, rpc_accept_cb cb, void *data)
{
	struct rpc_listener *l = mem_alloc(sizeof(*l));

	l->loop = loop;
	l->kinds = kinds;
	l->cb = cb;
	l->data = data;
	return l;
}

/* Both handles exist from here on, so an error closes them. */
static void rpc_listener_handles_init(struct rpc_listener *l)
{
	uv_timer_init(l->loop, &l->timer);
	l->handle.data = l->timer.data = l;
	l->handles_open = 2;
}

/* A killed daemon leaves a socket file without a listener. */
static int rpc_remove_stale(const struct sockaddr_un *address, struct err *err)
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

static int rpc_unix_socket(const char *path, struct err *err)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	_cleanup_close_ int fd = -1;
	int rc;

	if (strlen(path) >= sizeof(address.sun_path))
		return err_set(err, ENAMETOOLONG, "socket path %s is too long", path);
	strcpy(address.sun_path, path);
	rc = rpc_remove_stale(&address, err);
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

	fd = rpc_unix_socket(path, err);
	if (fd < 0)
		return fd;
	l = rpc_listener_new(loop, kinds, cb, data);
	l->path = str_dup(path);
	rc = uv_pipe_init(loop, &l->pipe, 0);
	if (rc < 0) {
		close(fd);
		unlink(path);
		rpc_listener_maybe_free(l);
		return err_set(err, -rc, "%s: %s", path, uv_strerror(rc));
	}
	rpc_listener_handles_init(l);
	rc = uv_pipe_open(&l->pipe, fd);
	if (rc < 0)
		close(fd);
	else
		rc = uv_listen(&l->stream, RPC_BACKLOG, rpc_on_connection);
	if (rc < 0) {
		rpc_listener_close(l);
		return err_set(err, -rc, "%s: %s", path, uv_strerror(rc));
	}
	*ret = l;
	return 0;
}

int rpc_listen_tls(uv_loop_t *loop, const char *address, int port, struct tls_context *tls, bool client_cert_required,
		   uint32_t kinds, rpc_accept_cb cb, void *data, struct rpc_listener **ret, struct err *err)
{
	struct sockaddr_storage bind_to = {0};
	struct rpc_listener *l;
	int rc;

	if (uv_ip4_addr(address, port, (struct sockaddr_in *)&bind_to) < 0 &&
	    uv_ip6_addr(address, port, (struct sockaddr_in6 *)&bind_to) < 0)
		return err_set(err, EINVAL, "cannot listen on '%s': not an IP address", address);
	l = rpc_listener_new(loop, kinds, cb, data);
	l->tls = tls;
	l->cert_required = client_cert_required;
	rc = uv_tcp_init(loop, &l->tcp);
	if (rc < 0) {
		rpc_listener_maybe_free(l);
		return err_set(err, -rc, "%s port %d: %s", address, port, uv_strerror(rc));
	}
	rpc_listener_handles_init(l);
	rc = uv_tcp_bind(&l->tcp, (struct sockaddr *)&bind_to, 0);
	if (rc == 0)
		rc = uv_listen(&l->stream, RPC_BACKLOG, rpc_on_connection);
	if (rc < 0) {
		rpc_listener_close(l);
		return err_set(err, -rc, "cannot listen on %s port %d: %s", address, port, uv_strerror(rc));
	}
	*ret = l;
	return 0;
}

int rpc_listener_port(const struct rpc_listener *l)
{
	struct sockaddr_storage address = {0};
	int len = sizeof(address);

	if (!l->tls || uv_tcp_getsockname(&l->tcp, (struct sockaddr *)&address, &len) < 0)
		return 0;
	return ntohs(address.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&address)->sin6_port
						   : ((struct sockaddr_in *)&address)->sin_port);
}
