#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/link_watch.h"
#include "lib/rpc/rpc_internal.h"
#include "lib/rpc/tcp_connect.h"

#define RPC_FIRST_READ_BYTES (16u << 10)
#define RPC_KEY_CHECK_MS 1000

static void rpc_conn_close_uv_handles(struct rpc_conn *c);
static void rpc_deliver_frames(struct rpc_conn *c);

static void rpc_send_rejection_and_close(struct rpc_conn *c, int rc, const struct err *err);

static void rpc_on_conn_timeout(uv_timer_t *timer)
{
	struct rpc_conn *c = timer->data;
	struct err err = {0};

	switch (c->state) {
	case RPC_CONNECTING:
	case RPC_HANDSHAKE:
		/* The loop runs its timers before it reads, so if it was late, the peer may have answered in time. */
		if (c->state == RPC_HANDSHAKE && !c->timer_extended &&
		    (c->slow_handshake_allowed || rpc__conn_has_unread_data(c))) {
			c->timer_extended = true;
			rpc__conn_set_timer(c, LIMIT_RPC_HANDSHAKE_MS);
			break;
		}
		err_set(&err, ETIMEDOUT, "%s %s", c->label,
			c->listener ? "did not complete its TLS handshake in time: is that host or this one overloaded?"
				    : "does not answer: is the host up, and is the port open in its firewall?");
		rpc__conn_fail(c, -ETIMEDOUT, &err);
		break;
	case RPC_OPEN:
		if (c->write_rc) {
			err_set(&err, -c->write_rc, "%s: %s", c->label, uv_strerror(c->write_rc));
			rpc__conn_fail(c, c->write_rc, &err);
			break;
		}
		err_set(&err, ETIMEDOUT, "the time for a host without a certificate is over (%d s): join again",
			LIMIT_RPC_ANONYMOUS_MS / 1000);
		rpc_send_rejection_and_close(c, -ETIMEDOUT, &err);
		break;
	case RPC_CLOSING:
		rpc_conn_close_uv_handles(c);
		break;
	case RPC_CLOSED:
		break;
	}
}

void rpc__conn_set_timer(struct rpc_conn *c, uint64_t timeout_ms)
{
	/* Starts now, not at the beginning of a turn of the loop, which may have been long. */
	uv_update_time(c->loop);
	uv_timer_start(&c->timer, rpc_on_conn_timeout, timeout_ms, 0);
}

bool rpc__conn_has_unread_data(const struct rpc_conn *c)
{
	uv_os_fd_t fd;
	int unread = 0;

	return uv_fileno(&c->handle, &fd) == 0 && ioctl(fd, FIONREAD, &unread) == 0 && unread > 0;
}

struct rpc_conn *rpc__conn_new(uv_loop_t *loop, uint32_t kinds, char *label)
{
	struct rpc_conn *c = mem_alloc(sizeof(*c));

	c->loop = loop;
	c->label = label;
	frame_parser_init(&c->parser, LIMIT_FRAME_BYTES, kinds);
	c->max_queue = LIMIT_RPC_QUEUE_BYTES;
	return c;
}

static void rpc_conn_free(struct rpc_conn *c)
{
	rpc_tls_free(c->tls);
	websocket_free(c->websocket);
	frame_parser_free(&c->parser);
	buf_free(&c->pending);
	buf_free(&c->sending);
	free(c->cipher_in);
	free(c->label);
	free(c->addresses);
	free(c->expected_name);
	free(c);
}

void rpc__conn_free_unstarted(struct rpc_conn *c)
{
	assert(!c->handles_open);
	rpc_conn_free(c);
}

/* The last step of a connection: all handles are closed and no request is pending. */
static void rpc_conn_free_if_closed(struct rpc_conn *c)
{
	if (c->handles_open || c->resolving)
		return;
	if (c->listener)
		c->listener_ops->on_closed(c);
	if (c->cb.on_close)
		c->cb.on_close(c, c->close_rc, &c->close_err, c->data);
	rpc_conn_free(c);
}

void rpc__conn_on_uv_handle_closed(uv_handle_t *handle)
{
	struct rpc_conn *c = handle->data;

	c->handles_open--;
	rpc_conn_free_if_closed(c);
}

static void rpc_conn_close_uv_handles(struct rpc_conn *c)
{
	if (c->state == RPC_CLOSED)
		return;
	c->state = RPC_CLOSED;
	if (c->in_handshakes)
		c->listener_ops->on_handshake_end(c);
	tcp_connect_cancel(TAKE_PTR(c->racing));
	link_watch_free(TAKE_PTR(c->watch));
	if (c->resolving)
		uv_cancel((uv_req_t *)&c->resolve_req);
	if (!uv_is_closing(&c->handle)) /* otherwise between two addresses of a name */
		uv_close(&c->handle, rpc__conn_on_uv_handle_closed);
	uv_close((uv_handle_t *)&c->timer, rpc__conn_on_uv_handle_closed);
	uv_close((uv_handle_t *)&c->kick, rpc__conn_on_uv_handle_closed);
}

static void rpc_set_close_reason(struct rpc_conn *c, int rc, const struct err *err)
{
	c->close_rc = rc;
	if (err)
		c->close_err = *err;
}

void rpc__conn_fail(struct rpc_conn *c, int rc, const struct err *err)
{
	if (c->state < RPC_CLOSING)
		rpc_set_close_reason(c, rc, err);
	rpc_conn_close_uv_handles(c);
}

static void rpc_on_link_dead(void *data, const char *other)
{
	struct rpc_conn *c = data;
	struct err err = {0};
	uv_os_fd_t fd;

	/* What is unsent must not arrive when the link is back, after the data of a newer connection. */
	if (uv_fileno(&c->handle, &fd) == 0)
		tcp_reset_on_close(fd);
	err_set(&err, ENOLINK, "the cluster link to %s has failed; the host answers at %s", c->label, other);
	rpc__conn_fail(c, -ENOLINK, &err);
}

void rpc_conn_watch_links(struct rpc_conn *conn, const char *addresses, int port)
{
	uv_os_fd_t fd;

	if (conn->state == RPC_CONNECTING || conn->state >= RPC_CLOSING || uv_fileno(&conn->handle, &fd) < 0)
		return;
	if (conn->watch && strcmp(conn->addresses, addresses) == 0)
		return;
	link_watch_free(TAKE_PTR(conn->watch));
	if (addresses != conn->addresses)
		str_set(&conn->addresses, addresses);
	if (address_list_has_several(addresses))
		conn->watch = link_watch_new(conn->loop, fd, addresses, port, rpc_on_link_dead, conn);
}

static void rpc_alloc_read_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct rpc_conn *c = handle->data;
	size_t len = LIMIT_RPC_READ_BYTES;

	if (c->tls && !c->cipher_in)
		c->cipher_in = mem_alloc(len);
	/* Most reads are one small message, whose buffer is freed at once. A large one would make malloc() tidy up. */
	if (!c->tls && !frame_parser_pending_bytes(&c->parser))
		len = RPC_FIRST_READ_BYTES;
	/* Buffers at most one frame of an unauthenticated peer. */
	if (!c->tls && c->parser.max_payload < len)
		len = c->parser.max_payload;
	buf->base = c->tls ? (char *)c->cipher_in : frame_parser_reserve_buffer(&c->parser, len);
	buf->len = len;
}

static void rpc_conn_resume_reading(struct rpc_conn *c);

/* Flushes, shuts the output down and waits for the peer's end. After a plain close() with unread input the kernel would
 * reset the connection, and the peer could lose the last answer or the refusal. */
static void rpc_begin_graceful_close(struct rpc_conn *c, int rc, const struct err *err)
{
	rpc_set_close_reason(c, rc, err);
	if (c->write_rc) {
		rpc_conn_close_uv_handles(c);
		return;
	}
	c->state = RPC_CLOSING;
	if (c->in_handshakes)
		c->listener_ops->on_handshake_end(c);
	uv_idle_stop(&c->kick);
	if (c->tls)
		rpc_tls_shutdown(c->tls);
	rpc__conn_set_timer(c, LIMIT_RPC_CLOSE_MS);
	/* Reads even if reading was paused, because a peer that waits for us to read may not read itself. */
	rpc_conn_resume_reading(c);
	rpc__write_flush(c);
}

static void rpc_queue_rejection_frame(struct rpc_conn *c, const char *text);

/* Like rpc__fail(), after telling the peer the reason. */
static void rpc_send_rejection_and_close(struct rpc_conn *c, int rc, const struct err *err)
{
	if (c->state == RPC_OPEN)
		rpc_queue_rejection_frame(c, err->text);
	if (c->state < RPC_CLOSING)
		rpc_begin_graceful_close(c, rc, err);
}

/* The peer has ended the connection properly, so everything that it sent has been delivered. */
static void rpc_on_peer_closed(struct rpc_conn *c)
{
	struct err err = {0};

	if (c->write_rc) {
		err_set(&err, -c->write_rc, "%s: %s", c->label, uv_strerror(c->write_rc));
		rpc__conn_fail(c, c->write_rc, &err);
	} else if (frame_parser_pending_bytes(&c->parser)) {
		err_set(&err, ECONNRESET, "%s closed the connection in the middle of a message", c->label);
		rpc__conn_fail(c, -ECONNRESET, &err);
	} else {
		rpc__conn_fail(c, 0, NULL);
	}
}

static void rpc_on_eof(struct rpc_conn *c)
{
	struct err err = {0};

	if (c->state == RPC_OPEN && !c->tls) {
		rpc_on_peer_closed(c);
		return;
	}
	if (c->state == RPC_HANDSHAKE)
		err_set(&err, ECONNRESET,
			"%s closed the connection during the handshake: it may have too many connections", c->label);
	else
		err_set(&err, ECONNRESET,
			"%s: the connection was interrupted (the program was killed, or its host stopped)", c->label);
	rpc__conn_fail(c, -ECONNRESET, &err);
}

static void rpc_on_conn_rejected_by_remote(struct rpc_conn *c, const struct frame *frame)
{
	char text[ERR_TEXT_MAX / 2];
	struct err err = {0};
	size_t len = frame->len < sizeof(text) - 1 ? frame->len : sizeof(text) - 1;

	/* The text may be printed on a terminal, so control characters of an unauthenticated peer are removed. */
	for (size_t i = 0; i < len; i++)
		text[i] = frame->payload[i] < 0x20 || frame->payload[i] == 0x7f ? ' ' : (char)frame->payload[i];
	text[len] = '\0';
	err_set(&err, ECONNREFUSED, "%s refused: %s", c->label, text);
	rpc__conn_fail(c, -ECONNREFUSED, &err);
}

static void rpc_deliver_frames(struct rpc_conn *c)
{
	while (c->state == RPC_OPEN && !c->paused) {
		struct err err = {0};
		struct frame frame;
		int rc = frame_parser_next(&c->parser, &frame, &err);

		if (rc < 0)
			rpc_send_rejection_and_close(c, rc, &err);
		else if (rc == 0)
			break;
		else if (frame.kind == FRAME_REFUSAL)
			rpc_on_conn_rejected_by_remote(c, &frame);
		else if (c->cb.on_frame)
			c->cb.on_frame(c, &frame, c->data);
	}
	if (c->state == RPC_OPEN && !c->paused && c->ended)
		rpc_on_peer_closed(c);
}

static void rpc_on_key_check_timer(uv_timer_t *timer)
{
	struct rpc_conn *c = timer->data;
	struct err err = {0};
	int rc = rpc_tls_recheck_peer_key(c->tls, &err);

	if (rc < 0)
		rpc_send_rejection_and_close(c, rc, &err);
}

static void rpc_conn_set_established(struct rpc_conn *c)
{
	c->state = RPC_OPEN;
	if (c->write_rc)
		rpc__conn_set_timer(c, LIMIT_RPC_CLOSE_MS);
	else if (rpc_conn_remote_cert_hostname(c))
		uv_timer_start(&c->timer, rpc_on_key_check_timer, RPC_KEY_CHECK_MS, RPC_KEY_CHECK_MS);
	else
		uv_timer_stop(&c->timer);
	if (c->in_handshakes)
		c->listener_ops->on_handshake_end(c);
	if (c->listener && c->tls && !rpc_tls_peer_name(c->tls)) {
		if (!c->listener_ops->admit_anonymous(c)) {
			struct err err;

			err_set(&err, EBUSY, "too many hosts are joining at the same time: try again in a minute");
			rpc_send_rejection_and_close(c, -EBUSY, &err);
			return;
		}
		rpc_conn_set_size_limits(c, LIMIT_RPC_ANONYMOUS_FRAME_BYTES, LIMIT_RPC_ANONYMOUS_QUEUE_BYTES);
		rpc__conn_set_timer(c, LIMIT_RPC_ANONYMOUS_MS);
	}
	if (c->cb.on_open)
		c->cb.on_open(c, c->data);
	if (c->state == RPC_OPEN && c->paused)
		uv_read_stop(&c->stream);
}

static void rpc_continue_tls_handshake(struct rpc_conn *c)
{
	struct err err = {0};
	bool can_refuse;
	int rc = rpc_tls_handshake(c->tls, &can_refuse, &err);

	rpc__write_flush(c);
	if (c->state != RPC_HANDSHAKE)
		return;
	if (rc < 0 && can_refuse)
		rpc_queue_rejection_frame(c, err.text);
	if (rc < 0)
		rpc_begin_graceful_close(c, rc, &err); /* the TLS alert is queued */
	else if (rc == 1)
		rpc_conn_set_established(c);
}

static size_t rpc_queued_write_bytes(const struct rpc_conn *c);

static void rpc_on_tls_data_received(struct rpc_conn *c, size_t len)
{
	struct err err = {0};
	int rc;

	rpc_tls_feed_ciphertext(c->tls, c->cipher_in, len);
	if (c->in_handshakes)
		c->listener_ops->on_handshake_data(c);
	if (c->state == RPC_HANDSHAKE)
		rpc_continue_tls_handshake(c);
	if (c->state != RPC_OPEN)
		return;
	rc = rpc_tls_read(c->tls, &c->parser, &err);
	if (rc == 1)
		c->ended = true;
	/* TLS key updates that the peer requests are answered, but it must not request them without reading. */
	if (rpc_queued_write_bytes(c) > c->max_queue)
		rc = err_set(&err, ENOBUFS, "%s sends requests without reading the answers", c->label);
	rpc__write_flush(c);
	/* Handles received data before the error: it may be a refusal that explains the error. */
	rpc_deliver_frames(c);
	if (rc < 0 && c->state == RPC_OPEN)
		rpc_begin_graceful_close(c, rc, &err);
}

static void rpc_on_read(uv_stream_t *stream, ssize_t nread, const uv_buf_t *buf)
{
	struct rpc_conn *c = stream->data;
	struct err err = {0};

	if (c->state == RPC_CLOSING) {
		if (nread < 0)
			rpc_conn_close_uv_handles(c);
		return;
	}
	if (c->state == RPC_CLOSED || nread == 0)
		return;
	if (nread == UV_EOF) {
		rpc_on_eof(c);
	} else if (nread < 0) {
		err_set(&err, (int)-nread, "%s: %s", c->label, uv_strerror((int)nread));
		rpc__conn_fail(c, (int)nread, &err);
	} else if (c->tls) {
		rpc_on_tls_data_received(c, (size_t)nread);
	} else {
		frame_parser_commit_bytes(&c->parser, (size_t)nread);
		rpc_deliver_frames(c);
		/* Saves memory, because hundreds of clients are idle most of the time. */
		if (!frame_parser_pending_bytes(&c->parser))
			frame_parser_free(&c->parser);
	}
}

static void rpc_on_resume_reading(uv_idle_t *idle)
{
	struct rpc_conn *c = idle->data;

	uv_idle_stop(idle);
	rpc_deliver_frames(c);
	if (c->state == RPC_OPEN && !c->paused)
		uv_read_start(&c->stream, rpc_alloc_read_buffer, rpc_on_read);
}

/* While closing, continues to read (and drop) data until the peer's end. */
static void rpc_conn_resume_reading(struct rpc_conn *c)
{
	uv_read_start(&c->stream, rpc_alloc_read_buffer, rpc_on_read);
}

void rpc__conn_on_dns_lookup_done(struct rpc_conn *c)
{
	c->resolving = false;
	if (c->state == RPC_CLOSED)
		rpc_conn_free_if_closed(c);
}

void rpc__conn_handles_init(struct rpc_conn *c)
{
	uv_timer_init(c->loop, &c->timer);
	uv_idle_init(c->loop, &c->kick);
	c->handle.data = c->timer.data = c->kick.data = c;
	c->handles_open = 3;
}

void rpc__set_tcp_options(uv_tcp_t *tcp)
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

int rpc__conn_start_io(struct rpc_conn *c, struct tls_context *tls, bool server, bool cert_required,
		       const char *expected_name, struct err *err)
{
	int rc = 0;

	if (tls)
		rc = rpc_tls_new(tls, server, cert_required, expected_name, c->label, &c->pending, &c->tls, err);
	if (rc < 0)
		return rc;
	if (tls)
		rpc_tls_use_websocket(c->tls, c->websocket);
	rc = uv_read_start(&c->stream, rpc_alloc_read_buffer, rpc_on_read);
	if (rc < 0)
		return err_set(err, -rc, "%s: %s", c->label, uv_strerror(rc));
	c->state = tls ? RPC_HANDSHAKE : RPC_OPEN;
	if (!tls)
		rpc_conn_set_established(c);
	else if (!server)
		rpc_continue_tls_handshake(c);
	return 0;
}

void rpc_conn_allow_slow_handshake(struct rpc_conn *conn)
{
	conn->slow_handshake_allowed = true;
}

void rpc_conn_set_callbacks(struct rpc_conn *conn, const struct rpc_callbacks *cb, void *data)
{
	conn->cb = *cb;
	conn->data = data;
}

void rpc_conn_pause_reading(struct rpc_conn *conn, bool paused)
{
	if (conn->paused == paused)
		return;
	conn->paused = paused;
	if (conn->state != RPC_OPEN)
		return;
	if (paused)
		uv_read_stop(&conn->stream);
	else
		/* Deferred, because the caller does not expect on_frame before this returns. */
		uv_idle_start(&conn->kick, rpc_on_resume_reading);
}

void rpc_conn_set_size_limits(struct rpc_conn *conn, size_t frame_bytes, size_t queue_bytes)
{
	conn->parser.max_payload = frame_bytes;
	conn->max_queue = queue_bytes;
}

char *rpc_conn_remote_key_fingerprint(const struct rpc_conn *conn)
{
	return conn->tls ? rpc_tls_peer_key_fingerprint(conn->tls) : str_dup("");
}

const char *rpc_conn_remote_cert_hostname(const struct rpc_conn *conn)
{
	return conn->tls ? rpc_tls_peer_name(conn->tls) : NULL;
}

bool rpc_conn_has_revoked_key(const struct rpc_conn *conn)
{
	return conn->tls && rpc_tls_has_revoked_key(conn->tls);
}

uid_t rpc_conn_remote_uid(const struct rpc_conn *conn)
{
	struct ucred peer = {.uid = (uid_t)-1};
	socklen_t len = sizeof(peer);
	uv_os_fd_t fd;

	if (conn->tls || uv_fileno(&conn->handle, &fd) < 0 || getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) < 0)
		return (uid_t)-1;
	return peer.uid;
}

char *rpc_conn_remote_ip(const struct rpc_conn *conn)
{
	struct sockaddr_storage peer;
	char ip[INET6_ADDRSTRLEN];
	int len = sizeof(peer);

	if (!conn->tls || uv_tcp_getpeername(&conn->tcp, (struct sockaddr *)&peer, &len) < 0 ||
	    uv_ip_name((struct sockaddr *)&peer, ip, sizeof(ip)) < 0)
		return NULL;
	return str_dup(ip);
}

const char *rpc_conn_remote_address(const struct rpc_conn *conn)
{
	return conn->label;
}

void rpc_conn_close(struct rpc_conn *conn, const char *refusal)
{
	if (conn->state >= RPC_CLOSING)
		return;
	if (conn->state != RPC_OPEN) {
		rpc__conn_fail(conn, 0, NULL);
		return;
	}
	if (refusal)
		rpc_queue_rejection_frame(conn, refusal);
	if (conn->state == RPC_OPEN)
		rpc_begin_graceful_close(conn, 0, NULL);
}

void rpc_conn_abort(struct rpc_conn *conn, const char *refusal)
{
	if (refusal && conn->state == RPC_OPEN)
		rpc_queue_rejection_frame(conn, refusal);
	rpc__conn_fail(conn, 0, NULL);
}

static int rpc_dup_blocking_socket(const struct rpc_conn *c, int *ret_fd)
{
	uv_os_fd_t fd;
	int copy = uv_fileno(&c->handle, &fd) == 0 ? fcntl(fd, F_DUPFD_CLOEXEC, 3) : -1;

	if (copy < 0)
		return -errno;
	/* The flag belongs to the socket, not to this descriptor; libuv only closes its own descriptor. */
	if (fcntl(copy, F_SETFL, fcntl(copy, F_GETFL) & ~O_NONBLOCK) < 0) {
		close(copy);
		return -errno;
	}
	*ret_fd = copy;
	return 0;
}

int rpc_conn_detach_socket(struct rpc_conn *conn, const char *label, void *secret, size_t len, int *ret_fd,
			   struct err *err)
{
	int rc;

	if (conn->state != RPC_OPEN || !conn->tls || conn->ended)
		return err_set(err, ENOTCONN, "%s: the TLS connection is not open", conn->label);
	if (rpc_queued_write_bytes(conn) || frame_parser_pending_bytes(&conn->parser))
		return err_set(err, EBUSY, "%s: the connection is still in use", conn->label);
	rc = rpc_tls_export_keying_material(conn->tls, label, secret, len);
	if (rc == 0) {
		uv_read_stop(&conn->stream);
		rc = rpc_dup_blocking_socket(conn, ret_fd);
	}
	if (rc < 0)
		return err_set(err, -rc, "%s: cannot take over the socket: %s", conn->label, strerror(-rc));
	rpc__conn_fail(conn, 0, NULL);
	return 0;
}

/* ---- Output */

enum {
	RPC_LOW_WATER_BYTES = 1 << 20,
	RPC_KEEP_BYTES = 2 << 20,    /* larger buffers are freed when they are empty */
	RPC_RECORD_BYTES = 16 << 10, /* TLS: smaller messages are combined to one record */
	RPC_BATCH_BYTES = 256 << 10, /* TLS: amount that is encrypted before the kernel gets it */
};

static void rpc_reset_and_shrink_buffer(struct buf *b)
{
	/* After a large transfer a connection may stay idle for good, and a member has hundreds of them. */
	bool calm = b->len < RPC_RECORD_BYTES && b->cap > RPC_BATCH_BYTES;

	b->len = 0;
	if (b->cap > RPC_KEEP_BYTES || calm)
		buf_free(b);
}

static size_t rpc_queued_write_bytes(const struct rpc_conn *c)
{
	return c->pending.len + (c->writing ? uv_stream_get_write_queue_size(&c->stream) : 0);
}

/* The peer may have sent a reason before it disconnected, so its last data are read before giving up. */
static void rpc_write_failed(struct rpc_conn *c, int rc)
{
	struct err err = {0};

	if (c->write_rc)
		return;
	c->write_rc = rc;
	rpc_reset_and_shrink_buffer(&c->pending);
	if (c->state == RPC_OPEN && !c->paused) {
		rpc__conn_set_timer(c, LIMIT_RPC_CLOSE_MS);
		return;
	}
	if (c->state == RPC_HANDSHAKE)
		return; /* its timer is already running, and an alert may arrive */
	err_set(&err, -rc, "%s: %s", c->label, uv_strerror(rc));
	rpc__conn_fail(c, rc, &err);
}

static void rpc_on_socket_shutdown(uv_shutdown_t *req, int status)
{
	/* The peer's end or the timer finishes the connection. */
}

static void rpc_shutdown_if_flushed(struct rpc_conn *c)
{
	if (c->state != RPC_CLOSING || c->writing || c->pending.len || c->shutdown_sent)
		return;
	c->shutdown_sent = true;
	if (uv_shutdown(&c->shutdown_req, &c->stream, rpc_on_socket_shutdown) < 0)
		rpc__conn_fail(c, 0, NULL);
}

static void rpc_on_written(uv_write_t *req, int status)
{
	struct rpc_conn *c = req->handle->data;

	c->writing = false;
	rpc_reset_and_shrink_buffer(&c->sending);
	if (c->state == RPC_CLOSED)
		return;
	if (status < 0) {
		rpc_write_failed(c, status);
		return;
	}
	rpc__write_flush(c);
	if (c->state == RPC_OPEN && c->above_low_water && rpc_queued_write_bytes(c) < RPC_LOW_WATER_BYTES) {
		c->above_low_water = false;
		if (c->cb.on_drain)
			c->cb.on_drain(c, c->data);
	}
}

/* Writes what the kernel accepts immediately; libuv gets the rest in a single write. */
static void rpc_write_queued_output(struct rpc_conn *c)
{
	uv_buf_t buf = uv_buf_init((char *)c->pending.data, (unsigned)c->pending.len);
	struct buf swap;
	int rc = uv_try_write(&c->stream, &buf, 1);

	if (rc < 0 && rc != UV_EAGAIN) {
		rpc_write_failed(c, rc);
		return;
	}
	if (rc > 0) {
		buf.base += rc;
		buf.len -= (size_t)rc;
	}
	if (!buf.len) {
		rpc_reset_and_shrink_buffer(&c->pending);
		return;
	}
	swap = c->sending;
	c->sending = c->pending;
	c->pending = swap;
	c->writing = true;
	rc = uv_write(&c->write_req, &c->stream, &buf, 1, rpc_on_written);
	if (rc < 0) {
		c->writing = false;
		rpc_write_failed(c, rc);
	}
}

void rpc__write_flush(struct rpc_conn *c)
{
	if (!c->writing && !c->write_rc && c->pending.len && c->state != RPC_CLOSED)
		rpc_write_queued_output(c);
	rpc_shutdown_if_flushed(c);
}

static int rpc_tls_encrypt_output(struct rpc_conn *c, const uint8_t *data, size_t len)
{
	while (len) {
		size_t now = len < RPC_BATCH_BYTES ? len : RPC_BATCH_BYTES;
		int rc = rpc_tls_write(c->tls, data, now);

		if (rc < 0)
			return rc;
		data += now;
		len -= now;
		if (c->pending.len >= RPC_BATCH_BYTES)
			rpc__write_flush(c);
	}
	return 0;
}

/* The first record contains the header, the head and as much of the body as fits, because a record for 8 bytes would be
 * wasteful. The rest of the body is encrypted in place. */
static int rpc_send_tls(struct rpc_conn *c, const uint8_t *header, const void *head, size_t head_len, const void *body,
			size_t body_len)
{
	uint8_t record[RPC_RECORD_BYTES];
	size_t capacity = sizeof(record) - FRAME_HEADER_BYTES, from_head, from_body;
	int rc;

	from_head = head_len < capacity ? head_len : capacity;
	from_body = body_len < capacity - from_head ? body_len : capacity - from_head;
	memcpy(record, header, FRAME_HEADER_BYTES);
	if (from_head)
		memcpy(record + FRAME_HEADER_BYTES, head, from_head);
	if (from_body)
		memcpy(record + FRAME_HEADER_BYTES + from_head, body, from_body);
	rc = rpc_tls_write(c->tls, record, FRAME_HEADER_BYTES + from_head + from_body);
	if (rc == 0)
		rc = rpc_tls_encrypt_output(c, (const uint8_t *)head + from_head, head_len - from_head);
	if (rc == 0)
		rc = rpc_tls_encrypt_output(c, (const uint8_t *)body + from_body, body_len - from_body);
	rpc__write_flush(c);
	return rc;
}

static void rpc_append_unsent_bytes(struct buf *out, const void *data, size_t len, size_t *skip)
{
	if (*skip >= len) {
		*skip -= len;
		return;
	}
	buf_append(out, (const uint8_t *)data + *skip, len - *skip);
	*skip = 0;
}

static int rpc_send_unencrypted(struct rpc_conn *c, const uint8_t *header, const void *head, size_t head_len,
				const void *body, size_t body_len)
{
	size_t sent = 0;

	if (!c->writing && !c->pending.len) {
		uv_buf_t bufs[3] = {
			uv_buf_init((char *)(uintptr_t)header, FRAME_HEADER_BYTES),
			uv_buf_init((char *)(uintptr_t)head, (unsigned)head_len),
			uv_buf_init((char *)(uintptr_t)body, (unsigned)body_len),
		};
		int rc = uv_try_write(&c->stream, bufs, 3);

		if (rc < 0 && rc != UV_EAGAIN) {
			rpc_write_failed(c, rc);
			return -EPIPE;
		}
		sent = rc > 0 ? (size_t)rc : 0;
	}
	rpc_append_unsent_bytes(&c->pending, header, FRAME_HEADER_BYTES, &sent);
	rpc_append_unsent_bytes(&c->pending, head, head_len, &sent);
	rpc_append_unsent_bytes(&c->pending, body, body_len, &sent);
	rpc__write_flush(c);
	return 0;
}

static int rpc_send_frame(struct rpc_conn *c, enum frame_kind kind, const void *head, size_t head_len, const void *body,
			  size_t body_len)
{
	uint8_t header[FRAME_HEADER_BYTES];

	frame_header_encode(header, kind, (uint32_t)(head_len + body_len));
	return c->tls ? rpc_send_tls(c, header, head, head_len, body, body_len)
		      : rpc_send_unencrypted(c, header, head, head_len, body, body_len);
}

/* Adds a refusal to the queue, if possible. */
static void rpc_queue_rejection_frame(struct rpc_conn *c, const char *text)
{
	if (!c->write_rc)
		rpc_send_frame(c, FRAME_REFUSAL, text, strlen(text), NULL, 0);
}

int rpc_send_head_and_body(struct rpc_conn *conn, enum frame_kind kind, const void *head, size_t head_len,
			   const void *body, size_t body_len)
{
	struct err err = {0};
	int rc;

	if (conn->state < RPC_OPEN)
		return -ENOTCONN;
	if (conn->state != RPC_OPEN || conn->write_rc)
		return -EPIPE;
	if (head_len > LIMIT_FRAME_BYTES || body_len > LIMIT_FRAME_BYTES - head_len)
		return -EMSGSIZE;
	if (rpc_queued_write_bytes(conn) + head_len + body_len > conn->max_queue) {
		rc = err_set(&err, ENOBUFS, "%s does not read: %zu bytes are waiting for it; the connection is dropped",
			     conn->label, rpc_queued_write_bytes(conn));
		rpc__conn_fail(conn, rc, &err);
		return rc;
	}
	rc = rpc_send_frame(conn, kind, head, head_len, body, body_len);
	if (rpc_queued_write_bytes(conn) > RPC_LOW_WATER_BYTES)
		conn->above_low_water = true;
	return rc;
}

int rpc_send(struct rpc_conn *conn, enum frame_kind kind, const void *payload, size_t len)
{
	return rpc_send_head_and_body(conn, kind, payload, len, NULL, 0);
}

int rpc_send_message(struct rpc_conn *conn, enum frame_kind kind, const ProtobufCMessage *message)
{
	struct buf packed = {0};
	int rc;

	pb_pack(message, &packed);
	rc = rpc_send(conn, kind, packed.data, packed.len);
	buf_free(&packed);
	return rc;
}

size_t rpc_conn_queued_bytes(const struct rpc_conn *conn)
{
	return rpc_queued_write_bytes(conn);
}
