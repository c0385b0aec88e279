#include "lib/rpc/rpc_call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/tls.h"

struct rpc_call {
	uv_timer_t deadline;
	struct rpc_conn *conn; /* NULL: closed */
	char *address, *host;
	int port;
	uint32_t connect_ms;
	bool anonymous, idempotent;
	struct tls_context *tls, *own_tls;
	struct buf request;
	Gantry__CtlMessage *reply;
	int rc;
	struct err err;
	rpc_call_cb cb;
	void *data;
};

static bool rpc_call_has_result(const struct rpc_call *call)
{
	return call->reply || call->rc < 0;
}

static void complete_rpc_call_on_close(uv_handle_t *handle)
{
	struct rpc_call *call = handle->data;

	call->cb(call->data, call->rc, call->reply, &call->err);
	gantry__ctl_message__free_unpacked(call->reply, NULL);
	tls_context_free(call->own_tls);
	/* The request may contain a token. */
	if (call->request.data)
		explicit_bzero(call->request.data, call->request.len);
	buf_free(&call->request);
	free(call->address);
	free(call->host);
	free(call);
}

/* Closes without waiting for the server, which may hang. An earlier result is kept. */
static void abort_rpc_call(struct rpc_call *call, int error, const char *reason)
{
	if (!rpc_call_has_result(call))
		call->rc = err_set(&call->err, error, "%s: %s", rpc_conn_remote_address(call->conn), reason);
	rpc_conn_abort(call->conn, NULL);
}

static void on_rpc_call_deadline(uv_timer_t *timer)
{
	abort_rpc_call(timer->data, ETIMEDOUT, "no reply in time");
}

static void send_rpc_request_on_open(struct rpc_conn *conn, void *data)
{
	struct rpc_call *call = data;

	/* After any other error the connection closes by itself. */
	if (rpc_send(conn, FRAME_CTL, call->request.data, call->request.len) == -EMSGSIZE)
		abort_rpc_call(call, EMSGSIZE, "the request is too large");
}

static void on_rpc_call_reply_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct rpc_call *call = data;

	call->reply = pb_unpack(&gantry__ctl_message__descriptor, frame->len, frame->payload);
	if (call->reply)
		rpc_conn_close(conn, NULL);
	else
		abort_rpc_call(call, EBADMSG, "invalid reply");
}

static int rpc_call_connect(struct rpc_call *call);

static void on_rpc_call_conn_closed(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct rpc_call *call = data;

	if (rc == -ENOLINK && call->idempotent && !rpc_call_has_result(call) && rpc_call_connect(call) == 0)
		return;
	if (!rpc_call_has_result(call))
		call->rc = rc < 0 ? err_set(&call->err, -rc, "%s", err->text)
				  : err_set(&call->err, ENODATA, "%s closed the connection",
					    rpc_conn_remote_address(conn));
	call->conn = NULL;
	uv_close((uv_handle_t *)&call->deadline, complete_rpc_call_on_close);
}

static int rpc_call_connect(struct rpc_call *call)
{
	static const struct rpc_callbacks callbacks = {.on_open = send_rpc_request_on_open,
						       .on_frame = on_rpc_call_reply_frame,
						       .on_close = on_rpc_call_conn_closed};
	int rc = rpc_connect_tls(call->deadline.loop, call->address, call->port, call->tls, call->host,
				 call->connect_ms, 1u << FRAME_CTL, &callbacks, call, &call->conn, &call->err);

	if (rc == 0 && call->anonymous)
		rpc_conn_set_size_limits(call->conn, LIMIT_RPC_ANONYMOUS_FRAME_BYTES, LIMIT_RPC_ANONYMOUS_QUEUE_BYTES);
	return rc;
}

static int rpc_call_apply_options(struct rpc_call *call, const struct rpc_call_options *o)
{
	int rc = 0;

	if (o->fingerprint)
		rc = tls_context_for_peer_cluster(o->fingerprint, &call->own_tls, &call->err);
	else if (!o->tls)
		rc = tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &call->own_tls, &call->err);
	if (rc == 0 && o->seeks_members) {
		str_set(&call->own_tls->host_keys_path, PATH_PKI_HOST_KEYS);
		call->own_tls->accepts_unlisted_keys = true;
	}
	call->tls = call->own_tls ?: o->tls;
	call->address = str_dup(o->address);
	call->host = o->host ? str_dup(o->host) : NULL;
	call->port = o->port;
	call->connect_ms = o->connect_ms;
	call->anonymous = o->fingerprint;
	call->idempotent = o->idempotent;
	return rc;
}

struct rpc_call *rpc_call(uv_loop_t *loop, const struct rpc_call_options *options, const Gantry__CtlMessage *request,
			  rpc_call_cb cb, void *data)
{
	struct rpc_call *call = mem_alloc(sizeof(*call));
	Gantry__CtlMessage numbered = *request;

	call->cb = cb;
	call->data = data;
	numbered.id = request->id ?: 1;
	pb_pack(&numbered.base, &call->request);
	uv_timer_init(loop, &call->deadline);
	call->deadline.data = call;
	call->rc = rpc_call_apply_options(call, options) ?: rpc_call_connect(call);
	if (call->rc < 0)
		uv_close((uv_handle_t *)&call->deadline, complete_rpc_call_on_close);
	else
		uv_timer_start(&call->deadline, on_rpc_call_deadline, options->timeout_ms, 0);
	return call;
}

void rpc_call_cancel(struct rpc_call *call)
{
	if (call && call->conn)
		abort_rpc_call(call, ECANCELED, "the call was cancelled");
}
