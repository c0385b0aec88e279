/* A TLS session between byte buffers, without sockets or loop. Internal to rpc. Received data are borrowed by
 * rpc_tls_feed_ciphertext() and used up by the next handshake or read; data to send are appended to the buffer from the
 * start, which the owner empties. Errors name the peer by `label`. */
#pragma once

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/rpc/frame.h"
#include "lib/rpc/tls.h"
#include "lib/rpc/websocket.h"

struct rpc_tls;

/* Creates a TLS session. out must outlive the session. cert_required: servers only. expected_name may be NULL. -ENOMEM:
 * OpenSSL cannot create it. Owner of *ret: caller. */
int rpc_tls_new(struct tls_context *tls, bool server, bool cert_required, const char *expected_name, const char *label,
		struct buf *out, struct rpc_tls **ret, struct err *err);
struct rpc_tls *rpc_tls_free(struct rpc_tls *t);
/* Makes a client's session carry its data in this websocket, which it borrows, and whose opening becomes a part of the
 * handshake. NULL: in none. */
void rpc_tls_use_websocket(struct rpc_tls *t, struct websocket *ws);
void rpc_tls_feed_ciphertext(struct rpc_tls *t, const void *data, size_t len);
/* Returns 1 if the handshake is done and the peer is the expected one; 0 while waiting for the peer; -EACCES if one
 * side does not accept the other's certificate; -EPROTO for any other failure of TLS. *ret_can_refuse: the session
 * works (a refusal can be sent), only the peer's names are wrong. */
int rpc_tls_handshake(struct rpc_tls *t, bool *ret_can_refuse, struct err *err);
/* Decrypts all available data into the parser. Returns 1 if the peer has ended the session properly, 0 otherwise. Fails
 * like rpc_tls_handshake(). */
int rpc_tls_read(struct rpc_tls *t, struct frame_parser *parser, struct err *err);
/* Encrypts data into the session's output. -EPIPE: the session has failed or ended. */
int rpc_tls_write(struct rpc_tls *t, const void *data, size_t len);
/* Ends the output, so that the peer can tell this from an interruption. */
void rpc_tls_shutdown(struct rpc_tls *t);
/* Exports keying material for other purposes (RFC 8446 section 7.5). -EPROTO: OpenSSL cannot derive it. */
int rpc_tls_export_keying_material(struct rpc_tls *t, const char *label, void *out, size_t len);
/* See rpc_conn_remote_key_fingerprint(). */
char *rpc_tls_peer_key_fingerprint(const struct rpc_tls *t);
/* Returns the peer's host name; NULL without a certificate or before the handshake. */
const char *rpc_tls_peer_name(const struct rpc_tls *t);
bool rpc_tls_has_revoked_key(const struct rpc_tls *t);
/* Fails like host_key_check(). */
int rpc_tls_recheck_peer_key(struct rpc_tls *t, struct err *err);
