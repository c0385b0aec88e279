#include "lib/rpc/agent_probes.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/base/deadlines.h"
#include "lib/base/hash_table.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

#define CONNECT_MS 2000
#define UNUSED_MS (3 * DEADLINE_AGENT_PROBE_MS)
#define SILENT_MS 5000 /* after a gap TCP repeats ever more rarely, and a new connection is faster */

struct probe {
	struct agent_probes *probes;
	uint32_t node_id;
	struct rpc_conn *conn;
	struct tls_context *tls;
	Gantry__AgentHello *hello; /* the newest one */
	uint64_t used_ms;
	uint64_t replied_ms; /* 0: never; a busy host needs long for its handshake */
};

struct agent_probes {
	uv_loop_t *loop;
	agent_probes_cb cb;
	void *data;
	struct hash_table by_node;
	void (*on_closed)(void *data); /* set while it closes */
	void *closed_data;
};

static void free_probes_if_closed(struct agent_probes *probes)
{
	void (*on_closed)(void *) = probes->on_closed;
	void *data = probes->closed_data;

	if (!on_closed || probes->by_node.n)
		return;
	hash_table_free(&probes->by_node);
	free(probes);
	on_closed(data);
}

/* Does nothing while the connection is not open yet. */
static void greet_probed_agent(struct rpc_conn *conn, void *data)
{
	const struct probe *p = data;
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;

	m.body_case = GANTRY__AGENT_MESSAGE__BODY_HELLO;
	m.hello = p->hello;
	(void)rpc_send_message(conn, FRAME_AGENT, &m.base);
}

static void on_probed_agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct probe *p = data;
	Gantry__AgentMessage *m = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);

	p->replied_ms = uv_now(p->probes->loop);
	if (m && m->body_case == GANTRY__AGENT_MESSAGE__BODY_HELLO)
		p->probes->cb(p->probes->data, p->node_id, m->hello);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void on_probed_agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct probe *p = data;
	struct agent_probes *probes = p->probes;

	hash_table_remove(&probes->by_node, p->node_id, p);
	if (rc == -ECONNREFUSED && !probes->on_closed)
		probes->cb(probes->data, p->node_id, NULL);
	gantry__agent_hello__free_unpacked(p->hello, NULL);
	tls_context_free(p->tls);
	free(p);
	free_probes_if_closed(probes);
}

/* Returns NULL if no attempt can be made. */
static struct probe *connect_to_probed_agent(struct agent_probes *probes, uint32_t node_id, const char *name,
					     const char *addresses)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = greet_probed_agent, .on_frame = on_probed_agent_frame, .on_close = on_probed_agent_close};
	struct probe *p = mem_alloc(sizeof(*p));
	struct err err = {0};

	*p = (struct probe){.probes = probes, .node_id = node_id};
	/* Loaded each time, because the files may change. */
	if (tls_context_load(PATH_PKI_CA, PATH_PKI_CERT, PATH_PKI_KEY, &p->tls, &err) < 0 ||
	    rpc_connect_tls(probes->loop, addresses, PORT_MIGRATION, p->tls, name, CONNECT_MS, 1u << FRAME_AGENT,
			    &callbacks, p, &p->conn, &err) < 0) {
		tls_context_free(p->tls);
		free(p);
		return NULL;
	}
	rpc_conn_allow_slow_handshake(p->conn);
	hash_table_add(&probes->by_node, node_id)->item = p;
	return p;
}

void agent_probes_send(struct agent_probes *probes, uint32_t node_id, const char *name, const char *addresses,
		       const Gantry__AgentHello *hello)
{
	const struct hash_entry *e = hash_table_next_match(&probes->by_node, node_id, NULL);
	struct probe *p = e ? e->item : connect_to_probed_agent(probes, node_id, name, addresses);

	if (!p)
		return;
	p->used_ms = uv_now(probes->loop);
	gantry__agent_hello__free_unpacked(p->hello, NULL);
	p->hello = pb_clone(hello);
	if (e)
		greet_probed_agent(p->conn, p);
}

void agent_probes_close_unused(struct agent_probes *probes)
{
	HASH_TABLE_EACH (e, &probes->by_node) {
		const struct probe *p = e->item;

		if (uv_now(probes->loop) - p->used_ms > UNUSED_MS)
			rpc_conn_close(p->conn, NULL);
		else if (p->replied_ms && uv_now(probes->loop) - p->replied_ms > SILENT_MS)
			rpc_conn_abort(p->conn, NULL);
	}
}

struct agent_probes *agent_probes_new(uv_loop_t *loop, agent_probes_cb cb, void *data)
{
	struct agent_probes *probes = mem_alloc(sizeof(*probes));

	*probes = (struct agent_probes){.loop = loop, .cb = cb, .data = data};
	return probes;
}

void agent_probes_close(struct agent_probes *probes, void (*on_closed)(void *data), void *data)
{
	probes->on_closed = on_closed;
	probes->closed_data = data;
	HASH_TABLE_EACH (e, &probes->by_node)
		rpc_conn_abort(((struct probe *)e->item)->conn, NULL);
	free_probes_if_closed(probes);
}
