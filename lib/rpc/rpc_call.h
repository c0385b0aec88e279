/* One request to a clusterd on a TLS connection of its own: connect, send, await the reply, close. For streams and for
 * several requests on one connection use lib/rpc/rpc.h. */
#pragma once

#include "lib/rpc/rpc.h"
#include "proto/ctl.pb-c.h"

struct rpc_call;

struct rpc_call_options {
	const char *address; /* as for rpc_connect_tls() */
	int port;
	const char *host;	 /* the name that the server's certificate must have; NULL: any */
	struct tls_context *tls; /* borrowed until the callback; NULL: this host's certificate is loaded for the call */
	/* Instead of tls, for another cluster: the fingerprint of its CA. The call presents no certificate, and the
	 * reply is limited to LIMIT_RPC_ANONYMOUS_FRAME_BYTES. */
	const char *fingerprint;
	uint32_t connect_ms; /* timeout of connection and handshake */
	uint32_t timeout_ms; /* timeout of the whole call */
	bool idempotent;     /* if the link dies, the request is repeated on another one */
	bool seeks_members;  /* without tls: the server is of this cluster; see tls_context.accepts_unlisted_keys */
};

/* rc 0: reply is the server's first message, which may be an error; it is freed after the callback. Otherwise reply is
 * NULL and err has the reason. -ETIMEDOUT; -ECANCELED; -EBADMSG: the reply is invalid; -ENODATA: the server closed the
 * connection without one; -EMSGSIZE: the request is too large; -ECONNREFUSED, -ECONNRESET and the other errors of a
 * connection; those of tls_context_load(). */
typedef void (*rpc_call_cb)(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err);

/* Starts a call; options and request need not outlive this function. cb is called exactly once, from the loop, within
 * timeout_ms and after the connection has been closed. The returned handle is valid until then. */
struct rpc_call *rpc_call(uv_loop_t *loop, const struct rpc_call_options *options, const Gantry__CtlMessage *request,
			  rpc_call_cb cb, void *data);
/* Stops waiting. cb is still called: with -ECANCELED, unless the call already has a result. call may be NULL. */
void rpc_call_cancel(struct rpc_call *call);
