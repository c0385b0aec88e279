/* Shared by rpc.c (connections), rpc_listen.c (listeners) and rpc_connect.c (outgoing connections). */
#pragma once

#include "lib/base/limits.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/rpc_tls.h"

enum rpc_state {
	RPC_CONNECTING, /* resolving or connecting */
	RPC_HANDSHAKE,	/* TLS */
	RPC_OPEN,
	RPC_CLOSING, /* flushes the queue, then waits for the peer's end; both for at most LIMIT_RPC_CLOSE_MS */
	RPC_CLOSED,  /* handles are being closed */
};

/* What an accepted connection tells its listener, which counts clients and handshakes. */
struct rpc_listener_ops {
	void (*on_handshake_data)(struct rpc_conn *c);
	void (*on_handshake_end)(struct rpc_conn *c);
	bool (*admit_anonymous)(struct rpc_conn *c); /* false: there are too many peers without a certificate */
	void (*on_closed)(struct rpc_conn *c);
};

struct rpc_conn {
	enum rpc_state state;
	uv_loop_t *loop;
	union {
		uv_handle_t handle;
		uv_stream_t stream;
		uv_pipe_t pipe;
		uv_tcp_t tcp;
	};
	uv_timer_t timer; /* for connect and handshake, the time of anonymous peers, checks of the peer's key, and
			     closing */
	uv_idle_t kick;	  /* delivers frames that were held back while reading was paused */
	uv_write_t write_req;
	uv_shutdown_t shutdown_req;
	uv_connect_t connect_req;
	uv_getaddrinfo_t resolve_req;
	struct sockaddr_storage address;
	struct tcp_connect *racing; /* while it connects to a host with several addresses */
	char *expected_name;	    /* this and the next two: for that attempt */
	struct tls_context *context;
	int port;
	struct link_watch *watch;
	char *addresses; /* of the host, for `racing` and `watch` */

	struct rpc_callbacks cb;
	void *data;
	char *label; /* rpc_conn_remote_address() */

	struct rpc_tls *tls;
	struct websocket *websocket; /* NULL: frames travel directly in TLS */
	struct frame_parser parser;
	uint8_t *cipher_in; /* TLS: the result of one read, LIMIT_RPC_READ_BYTES */
	/* Output: libuv has `sending` (while `writing`); `pending` collects further data. */
	struct buf pending, sending;
	size_t max_queue;
	bool writing;
	bool above_low_water;
	int write_rc; /* the first failed write; the peer's last data are still read */

	struct rpc_listener *listener; /* the listener of an accepted connection; reference-counted */
	const struct rpc_listener_ops *listener_ops;
	struct rpc_conn *next_handshake, *prev_handshake;
	unsigned heard_tick; /* handshake: the listener's tick when the peer last sent something or connected */
	bool spoke;	     /* handshake: the peer has sent something */
	bool in_handshakes, anonymous, timer_extended, slow_handshake_allowed;

	bool paused, ended; /* ended: the peer has ended properly; frames may still be in the parser */
	bool resolving, shutdown_sent;
	unsigned handles_open;
	int close_rc;
	struct err close_err;
};

/* ---- rpc.c */
struct rpc_conn *rpc__conn_new(uv_loop_t *loop, uint32_t kinds, char *label);
/* Called when the stream is connected: unix sockets are open, TLS starts its handshake. Fails like rpc_tls_new() or
 * uv_read_start(). */
int rpc__conn_start_io(struct rpc_conn *c, struct tls_context *tls, bool server, bool cert_required,
		       const char *expected_name, struct err *err);
/* Ends the connection immediately with this error; on_close comes later. The first error counts. */
void rpc__conn_fail(struct rpc_conn *c, int rc, const struct err *err);
void rpc__conn_set_timer(struct rpc_conn *c, uint64_t timeout_ms);
/* Returns whether the kernel has data of the peer that a busy loop has not read yet. */
bool rpc__conn_has_unread_data(const struct rpc_conn *c);
/* Initializes all handles except the stream, which the caller has initialized. */
void rpc__conn_handles_init(struct rpc_conn *c);
void rpc__conn_on_dns_lookup_done(struct rpc_conn *c);
/* For uv_close() of one of its handles. */
void rpc__conn_on_uv_handle_closed(uv_handle_t *handle);
void rpc__conn_free_unstarted(struct rpc_conn *c);
void rpc__write_flush(struct rpc_conn *c);
void rpc__set_tcp_options(uv_tcp_t *tcp);
