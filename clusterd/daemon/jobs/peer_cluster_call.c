#include "clusterd/daemon/jobs/peer_cluster_call.h"

#include <errno.h>
#include <stdlib.h>

#include "clusterd/core/model/migrations/peers.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc_call.h"

#define CONNECT_MS 3000
#define REPLY_MS 15000 /* of one host, which may have to wait for its log */

struct peer_call {
	uv_loop_t *loop;
	Gantry__Peer *peer;
	Gantry__PeerRequest *request;
	struct rpc_call *rpc;
	size_t address, tried;
	bool ended; /* no further address is tried */
	peer_call_cb cb;
	void *data;
};

static void call_peer_cluster_address(struct peer_call *c);

static void on_peer_cluster_rpc_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct peer_call *c = data;
	bool valid = reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_PEER_REPLY;
	Gantry__PeerReply none = GANTRY__PEER_REPLY__INIT;
	struct err reason = *err;

	if (!valid && !c->ended && ++c->tried < c->peer->n_addresses) {
		c->address++;
		call_peer_cluster_address(c);
		return;
	}
	if (reply && !valid)
		err_set(&reason, EPROTO, "%s: %s", c->peer->addresses[c->address],
			reply->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR ? reply->error->text : "invalid reply");
	none.id = c->request->id;
	none.state = PEER_STATE(UNREACHABLE);
	none.reason = reason.text;
	c->cb(c->data, valid ? reply->peer_reply : &none, c->address);
	gantry__peer_request__free_unpacked(c->request, NULL);
	gantry__peer__free_unpacked(c->peer, NULL);
	free(c);
}

static void call_peer_cluster_address(struct peer_call *c)
{
	struct rpc_call_options options = {.port = PORT_CTL,
					   .fingerprint = c->peer->fingerprint,
					   .connect_ms = CONNECT_MS,
					   .timeout_ms = REPLY_MS};
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPeerCall body = GANTRY__CTL_PEER_CALL__INIT;

	c->address %= c->peer->n_addresses;
	options.address = c->peer->addresses[c->address];
	body.secret = c->peer->secret;
	body.request = c->request;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PEER_CALL;
	m.peer_call = &body;
	c->rpc = rpc_call(c->loop, &options, &m, on_peer_cluster_rpc_reply, c);
}

struct peer_call *peer_cluster_call_start(uv_loop_t *loop, const Gantry__Peer *peer, size_t address,
					  const Gantry__PeerRequest *request, peer_call_cb cb, void *data)
{
	struct peer_call *c = mem_alloc(sizeof(*c));

	*c = (struct peer_call){.loop = loop,
				.peer = pb_clone(peer),
				.request = pb_clone(request),
				.address = address,
				.cb = cb,
				.data = data};
	call_peer_cluster_address(c);
	return c;
}

void peer_cluster_call_cancel(struct peer_call *call)
{
	call->ended = true;
	rpc_call_cancel(call->rpc);
}
