#include "clusterd/daemon/place_asks.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/paths.h"
#include "lib/rpc/rpc_call.h"

struct ask {
	struct ask *next;
	struct place_asks *asks;
	uint32_t node_id;
	struct rpc_call *call;
};

struct place_asks {
	uv_loop_t *loop;
	place_asks_cb cb;
	void *data;
	struct ask *list;
	bool closing;
	uv_idle_t closer;
	void (*on_closed)(void *data);
	void *closed_data;
};

static void on_closer_closed(uv_handle_t *handle)
{
	struct place_asks *asks = handle->data;
	void (*on_closed)(void *) = asks->on_closed;
	void *data = asks->closed_data;

	free(asks);
	on_closed(data);
}

static void maybe_closed(struct place_asks *asks)
{
	if (asks->closing && !asks->list && !uv_is_closing((uv_handle_t *)&asks->closer))
		uv_close((uv_handle_t *)&asks->closer, on_closer_closed);
}

static void on_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct ask *a = data, **at = &a->asks->list;
	struct place_asks *asks = a->asks;
	/* Only a running machine can refuse a connection. */
	bool running = rc == 0 || rc == -EBADMSG || rc == -ECONNREFUSED || rc == -ECONNRESET;

	while (*at != a)
		at = &(*at)->next;
	*at = a->next;
	if (!asks->closing)
		asks->cb(asks->data, a->node_id, running ? 0 : rc, reply, err->text);
	free(a);
	maybe_closed(asks);
}

struct place_asks *place_asks_new(uv_loop_t *loop, place_asks_cb cb, void *data)
{
	struct place_asks *asks = mem_alloc(sizeof(*asks));

	*asks = (struct place_asks){.loop = loop, .cb = cb, .data = data};
	uv_idle_init(loop, &asks->closer);
	asks->closer.data = asks;
	return asks;
}

void place_asks_start(struct place_asks *asks, const Gantry__Host *host, const Gantry__CtlMessage *question)
{
	/* No TLS context is kept, because its files are created when the host joins, and may change. */
	const struct rpc_call_options options = {.address = host->address,
						 .port = PORT_CTL,
						 .host = host->name,
						 .connect_ms = PLACE_ASK_MS,
						 .timeout_ms = PLACE_ASK_MS};
	struct ask *a = mem_alloc(sizeof(*a));

	*a = (struct ask){.next = asks->list, .asks = asks, .node_id = host->node_id};
	asks->list = a;
	a->call = rpc_call(asks->loop, &options, question, on_reply, a);
}

void place_asks_close(struct place_asks *asks, void (*on_closed)(void *data), void *data)
{
	asks->closing = true;
	asks->on_closed = on_closed;
	asks->closed_data = data;
	for (struct ask *a = asks->list; a; a = a->next)
		rpc_call_cancel(a->call);
	maybe_closed(asks);
}
