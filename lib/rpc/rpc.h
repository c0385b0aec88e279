/* Framed messages over unix sockets and over TLS (TCP), on libuv. A connection belongs to its creator and exists until
 * rpc_conn_close(); the close callback comes exactly once, and afterwards the pointer is invalid. Limits:
 * LIMIT_FRAME_BYTES, LIMIT_RPC_QUEUE_BYTES, LIMIT_RPC_CLIENTS (or _LOCAL_), LIMIT_RPC_HANDSHAKE_MS. A peer that breaks
 * the framing gets a FRAME_REFUSAL with the reason and is dropped. A refusal from the peer ends the connection with
 * -ECONNREFUSED and the peer's text; on_frame never gets it. A TCP peer that acknowledges nothing, or does not read,
 * for LIMIT_RPC_SILENT_MS is dropped (-ETIMEDOUT). Peers without a certificate (join) are limited in number, time,
 * frame size and queue: LIMIT_RPC_ANONYMOUS*. A TLS stream without a proper end is -ECONNRESET: it was interrupted, or
 * the peer was killed. Programs that use this ignore SIGPIPE (signal(SIGPIPE, SIG_IGN) at the beginning of main),
 * because libuv uses plain write(). All callbacks of a connection may call these functions; none of them calls back
 * before it returns. */
#pragma once

#include <stddef.h>
#include <uv.h>
#include <protobuf-c/protobuf-c.h>

#include "lib/base/err.h"
#include "lib/rpc/frame.h"

struct rpc_conn;
struct rpc_listener;
struct tls_context; /* lib/rpc/tls.h */

struct rpc_callbacks {
	/* The connection is established (with TLS: after the handshake). For the peer's name see
	 * rpc_conn_remote_cert_hostname(). Optional. */
	void (*on_open)(struct rpc_conn *conn, void *data);
	/* A complete frame. The payload is valid during the call. May close the connection. */
	void (*on_frame)(struct rpc_conn *conn, const struct frame *frame, void *data);
	/* Called exactly once. rc 0: closed by us, or a proper end; otherwise a negative errno with err->text
	 * (including the text of a refusal). The connection is freed afterwards. */
	void (*on_close)(struct rpc_conn *conn, int rc, const struct err *err, void *data);
	/* Optional: the queue of unsent bytes fell below the low-water mark (1 MiB) after rpc_conn_queued_bytes() was
	 * above it. */
	void (*on_drain)(struct rpc_conn *conn, void *data);
};

/* Connects. Either fails at once (-ENAMETOOLONG: the path is too long) or calls back: on_open, or on_close with the
 * errno of connect(2). kinds: bit set of 1u << FRAME_* */
int rpc_connect_unix(uv_loop_t *loop, const char *path, uint32_t kinds, const struct rpc_callbacks *cb, void *data,
		     struct rpc_conn **ret, struct err *err);
/* Connects over TLS. address: IP or name, or the IP addresses of a host (lib/rpc/address_list.h), of which the first
 * to answer is used, as if followed by rpc_conn_watch_links(). expected_name: the host name that the peer's certificate
 * must have (NULL: any host of the cluster, as decided by tls). The TLS context must outlive the connection.
 * timeout_ms: for connect and handshake together. Either fails at once (-EINVAL: an invalid port; the errno of
 * socket(2) or connect(2)) or calls back: on_open, or on_close with the error of the name lookup, of connect(2) or of
 * rpc_tls_handshake(), or with -ETIMEDOUT. */
int rpc_connect_tls(uv_loop_t *loop, const char *address, int port, struct tls_context *tls, const char *expected_name,
		    uint32_t timeout_ms, uint32_t kinds, const struct rpc_callbacks *cb, void *data,
		    struct rpc_conn **ret, struct err *err);
struct rpc_websocket_target {
	const char *address;
	int port;
	struct tls_context *tls;  /* of tls_context_for_https() */
	const char *server_name;  /* the DNS name or IP address that the certificate must have */
	const char *path, *token; /* token: "": none */
	uint32_t timeout_ms;
};
/* Connects to a websocket whose messages carry the bytes of the frames. Fails like rpc_connect_tls(); on_close also
 * gets -EPROTO if the server refuses the websocket. */
int rpc_connect_websocket(uv_loop_t *loop, const struct rpc_websocket_target *target, uint32_t kinds,
			  const struct rpc_callbacks *cb, void *data, struct rpc_conn **ret, struct err *err);
/* Extends the timeout of rpc_connect_tls() by LIMIT_RPC_HANDSHAKE_MS if the peer's kernel has accepted the connection.
 * For callers that would only connect again, which costs an overloaded peer another handshake. */
void rpc_conn_allow_slow_handshake(struct rpc_conn *conn);
/* Ends a TLS connection with -ENOLINK as soon as its link is dead and the peer answers at this port of another of its
 * addresses (lib/rpc/link_watch.h). A new connection will then succeed. Replaces an earlier list; does nothing while
 * the connection has no socket. */
void rpc_conn_watch_links(struct rpc_conn *conn, const char *addresses, int port);

/* Listens. on_accept comes before the handshake, and sets the callbacks of the new connection with
 * rpc_conn_set_callbacks(); on_open comes after the handshake. The unix socket is created with mode 0600. A stale
 * socket is replaced; a live one is -EADDRINUSE. */
typedef void (*rpc_accept_cb)(struct rpc_conn *conn, void *data);
/* Listens on a unix socket, and replaces a stale one. -EADDRINUSE: another process listens there; -EEXIST: the path is
 * no socket; -ENAMETOOLONG: it is too long; otherwise the errno of bind(2) or listen(2). Owner of *ret: caller. */
int rpc_listen_unix(uv_loop_t *loop, const char *path, uint32_t kinds, rpc_accept_cb cb, void *data,
		    struct rpc_listener **ret, struct err *err);
/* Listens for TLS connections. client_cert_required false: also accepts peers without a certificate (for join); their
 * rpc_conn_remote_cert_hostname() is NULL. addresses: a list (lib/rpc/address_list.h). Fails like
 * rpc_listener_set_addresses(), but only if it can listen on none of them. Owner of *ret: caller. */
int rpc_listen_tls(uv_loop_t *loop, const char *addresses, int port, struct tls_context *tls, bool client_cert_required,
		   uint32_t kinds, rpc_accept_cb cb, void *data, struct rpc_listener **ret, struct err *err);
/* Makes a TLS listener listen on these addresses and no others; its connections remain. Cheap if nothing is to be done,
 * so call it regularly: an address may be assigned to the host later. The result is that of the first address that
 * fails. -EINVAL: it is no IP address; otherwise the errno of bind(2) or listen(2). */
int rpc_listener_set_addresses(struct rpc_listener *l, const char *addresses, struct err *err);
void rpc_listener_close(
	struct rpc_listener *l); /* Stops listening and frees the listener later; its connections remain. */
/* For a TLS listener: peers whose IP address `admit` rejects are dropped immediately, before the handshake and
 * on_accept. */
typedef bool (*rpc_admit_cb)(void *data, const char *ip);
void rpc_listener_set_ip_filter(struct rpc_listener *l, rpc_admit_cb admit); /* data: as in on_accept */
void rpc_conn_set_callbacks(struct rpc_conn *conn, const struct rpc_callbacks *cb, void *data);

/* Returns the port that it listens on (for 0: the one that the kernel chose); 0 for unix sockets. Cannot fail. */
int rpc_listener_port(const struct rpc_listener *l);

/* Sends a frame. -ENOTCONN before on_open, -EMSGSIZE above LIMIT_FRAME_BYTES (nothing is sent), -EPIPE while closing,
 * -ENOBUFS if the queue limit is exceeded (the connection is then closed). */
int rpc_send(struct rpc_conn *conn, enum frame_kind kind, const void *payload, size_t len);
/* Packs a message, which stays the caller's, and sends it. Fails like rpc_send(). */
int rpc_send_message(struct rpc_conn *conn, enum frame_kind kind, const ProtobufCMessage *message);
/* Sends a payload in two parts without joining them first (header + raw bytes). Fails like rpc_send(). */
int rpc_send_head_and_body(struct rpc_conn *conn, enum frame_kind kind, const void *head, size_t head_len,
			   const void *body, size_t body_len);
size_t rpc_conn_queued_bytes(const struct rpc_conn *conn); /* Returns the number of unsent bytes. */
void rpc_conn_pause_reading(struct rpc_conn *conn, bool paused);
/* Sets the maximum size of the peer's frames, and of its unread data. The defaults are LIMIT_FRAME_BYTES and
 * LIMIT_RPC_QUEUE_BYTES. Applies from the next frame on, including data that have already arrived. */
void rpc_conn_set_size_limits(struct rpc_conn *conn, size_t frame_bytes, size_t queue_bytes);
/* Returns whether the client is only there because of tls_context.admits_revoked_clients. It has no host name. */
bool rpc_conn_has_revoked_key(const struct rpc_conn *conn);
/* Ends the limits of a peer without a certificate, after it has authenticated itself in another way. */
void rpc_conn_set_authenticated(struct rpc_conn *conn);
/* The connection no longer counts against LIMIT_RPC_CLIENTS of its listener. The caller has a limit of its own. */
void rpc_conn_release_client_slot(struct rpc_conn *conn);
/* Returns the host name in the certificate of a TLS peer; NULL for unix sockets and peers without a certificate. */
const char *rpc_conn_remote_cert_hostname(const struct rpc_conn *conn);
/* Returns Certificate.key_fingerprint of a peer that has a host name, otherwise "". Owner: caller. */
char *rpc_conn_remote_key_fingerprint(const struct rpc_conn *conn);
/* Returns the user at the other end of a unix socket; (uid_t)-1: not known. */
uid_t rpc_conn_remote_uid(const struct rpc_conn *conn);
/* Sends a refusal text (optional), flushes the queue for at most 1 s, and closes; on_close comes later with rc 0. */
void rpc_conn_close(struct rpc_conn *conn, const char *refusal);
/* Closes immediately, without waiting for the peer's end, so that repeated connections leave nothing behind. The text
 * (optional) is lost if the kernel cannot send it now. */
void rpc_conn_abort(struct rpc_conn *conn, const char *refusal);
/* Takes the socket out of an open TLS connection for another protocol. *ret_fd: the caller's, blocking. secret:
 * receives len bytes that only the two ends of this connection know (RFC 8446 section 7.5, with this label). Both sides
 * must have agreed on this moment, and nothing may be in transit. The connection itself then ends silently (on_close,
 * rc 0). -EBUSY: there are unsent or unread data; -ENOTCONN: it is no open TLS connection; -EPROTO: the secret cannot
 * be derived; otherwise the errno of fcntl(2). */
int rpc_conn_detach_socket(struct rpc_conn *conn, const char *label, void *secret, size_t len, int *ret_fd,
			   struct err *err);
/* Returns the IP address of the other end; NULL: it has none, or is not connected. Owner: caller. */
char *rpc_conn_remote_ip(const struct rpc_conn *conn);
/* Returns the other end for logs: "10.0.0.2:8001", "/run/gantry/ctl.sock". Never NULL. */
const char *rpc_conn_remote_address(const struct rpc_conn *conn);
