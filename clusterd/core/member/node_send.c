/* Sends messages and gossip between members and workers. */
#include "clusterd/core/member/node_internal.h"

void node__send_packed_worker_message(struct node *n, uint32_t to, const struct buf *packed, bool may_wait)
{
	struct node_action a = {.type = NODE_ACTION_WORKER_SEND};

	a.u.send.to = to;
	a.u.send.data = packed->data;
	a.u.send.len = packed->len;
	a.u.send.may_wait = may_wait;
	node__emit_action(n, &a);
}

void node__send_worker_message(struct node *n, uint32_t node_id, const Gantry__WorkerMessage *m, bool may_wait)
{
	struct buf packed = {0};

	pb_pack(m, &packed);
	node__send_packed_worker_message(n, node_id, &packed, may_wait);
	buf_free(&packed);
}

void node__relay_gossip(struct node *n, uint32_t to, uint32_t sender, uint32_t kind, const uint8_t *data, size_t len)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;
	Gantry__WorkerGossip body = GANTRY__WORKER_GOSSIP__INIT;

	body.sender = sender;
	body.kind = kind;
	body.data = (ProtobufCBinaryData){.data = (uint8_t *)data, .len = len};
	m.body_case = GANTRY__WORKER_MESSAGE__BODY_GOSSIP;
	m.gossip = &body;
	for (size_t i = 0; i < n->serve.n; i++) {
		const struct node_served *w = &n->serve.workers[i];

		if (w->listens && w->node_id != sender && (!to || w->node_id == to))
			node__send_worker_message(n, w->node_id, &m, !to);
	}
}

void node__on_gossip(struct node *n, uint32_t sender, uint32_t kind, const uint8_t *data, size_t len)
{
	node__relay_gossip(n, 0, sender, kind, data, len);
	node__emit_action(n,
			  &(struct node_action){.type = NODE_ACTION_GOSSIP,
						.u.soft = {.sender = sender, .kind = kind, .data = data, .len = len}});
}
