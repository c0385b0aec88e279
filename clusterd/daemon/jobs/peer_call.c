#include "clusterd/daemon/jobs/peer_call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/migrations/peers.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

#define CONNECT_MS 3000
#define ANSWER_MS 15000 /* of one host, which may have to wait for its log */

struct peer_call {
	uv_timer_t timer;
	Gantry__Peer *peer;
	Gantry__PeerAsk *ask;
	struct tls_context *tls;
	struct rpc_conn *conn; /* NULL: none is open */
	size_t address, tried;
	bool ended; /* no further address is tried */
	Gantry__PeerAnswer *answer;
	struct err trouble; /* with the last address */
	peer_call_cb cb;
	void *data;
};

static void on_timer_closed(uv_handle_t *timer)
{
	struct peer_call *c = timer->data;
	Gantry__PeerAnswer none = GANTRY__PEER_ANSWER__INIT;

	none.id = c->ask->id;
	none.state = PEER_STATE(UNREACHABLE);
	none.reason = c->trouble.text;
	c->cb(c->data, c->answer ?: &none, c->address);
	gantry__peer_answer__free_unpacked(c->answer, NULL);
	gantry__peer_ask__free_unpacked(c->ask, NULL);
	gantry__peer__free_unpacked(c->peer, NULL);
	tls_context_free(c->tls);
	free(c);
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct peer_call *c = data;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPeerCall body = GANTRY__CTL_PEER_CALL__INIT;

	body.secret = c->peer->secret;
	body.ask = c->ask;
	m.id = 1;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PEER_CALL;
	m.peer_call = &body;
	rpc_conn_set_limits(conn, LIMIT_RPC_ANONYMOUS_FRAME_BYTES, LIMIT_RPC_ANONYMOUS_QUEUE_BYTES);
	rpc_send_message(conn, FRAME_CTL, &m.base);
}

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct peer_call *c = data;
	Gantry__CtlMessage *m = pb_unpack(&gantry__ctl_message__descriptor, frame->len, frame->payload);

	if (m && m->body_case == GANTRY__CTL_MESSAGE__BODY_PEER_SAID && !c->answer)
		c->answer = pb_clone(m->peer_said);
	else
		err_set(&c->trouble, EPROTO, "%s: %s", rpc_conn_address(conn),
			m && m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? m->error->text : "invalid answer");
	gantry__ctl_message__free_unpacked(m, NULL);
	rpc_conn_close(conn, NULL);
}

static void on_silence(uv_timer_t *timer)
{
	struct peer_call *c = timer->data;

	err_set(&c->trouble, ETIMEDOUT, "%s does not answer", rpc_conn_address(c->conn));
	rpc_conn_close(c->conn, NULL);
}

static void try_next(struct peer_call *c);

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct peer_call *c = data;

	c->conn = NULL;
	if (rc < 0)
		c->trouble = *err;
	try_next(c);
}

static void try_next(struct peer_call *c)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};

	while (!c->answer && !c->ended && c->tried < c->peer->n_addresses) {
		c->address = (c->address + (c->tried++ > 0)) % c->peer->n_addresses;
		if (rpc_connect_tls(c->timer.loop, c->peer->addresses[c->address], PORT_CTL, c->tls, NULL, CONNECT_MS,
				    1u << FRAME_CTL, &callbacks, c, &c->conn, &c->trouble) == 0) {
			uv_timer_start(&c->timer, on_silence, ANSWER_MS, 0);
			return;
		}
	}
	uv_close((uv_handle_t *)&c->timer, on_timer_closed);
}

struct peer_call *peer_call_start(uv_loop_t *loop, const Gantry__Peer *peer, size_t address, const Gantry__PeerAsk *ask,
				  peer_call_cb cb, void *data)
{
	struct peer_call *c = mem_alloc(sizeof(*c));

	*c = (struct peer_call){
		.peer = pb_clone(peer), .ask = pb_clone(ask), .address = address, .cb = cb, .data = data};
	uv_timer_init(loop, &c->timer);
	c->timer.data = c;
	err_set(&c->trouble, ECONNRESET, "it has closed the connection");
	c->ended = tls_context_for_peer(peer->fingerprint, &c->tls, &c->trouble) < 0;
	try_next(c);
	return c;
}

void peer_call_end(struct peer_call *call)
{
	call->ended = true;
	if (call->conn)
		rpc_conn_close(call->conn, NULL);
}
