#include "clusterd/daemon/membership_client.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/paths.h"
#include "lib/rpc/rpc_call.h"

struct ask {
	struct ask *next;
	struct membership_client *asks;
	uint32_t node_id;
	struct rpc_call *call;
};

struct membership_client {
	uv_loop_t *loop;
	membership_client_cb cb;
	void *data;
	struct ask *list;
	bool closing;
	uv_idle_t closer;
	void (*on_closed)(void *data);
	void *closed_data;
};

static void on_closer_closed(uv_handle_t *handle)
{
	struct membership_client *asks = handle->data;
	void (*on_closed)(void *) = asks->on_closed;
	void *data = asks->closed_data;

	free(asks);
	on_closed(data);
}

static void maybe_closed(struct membership_client *asks)
{
	if (asks->closing && !asks->list && !uv_is_closing((uv_handle_t *)&asks->closer))
		uv_close((uv_handle_t *)&asks->closer, on_closer_closed);
}

static void on_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct ask *a = data, **at = &a->asks->list;
	struct membership_client *asks = a->asks;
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

struct membership_client *membership_client_new(uv_loop_t *loop, membership_client_cb cb, void *data)
{
	struct membership_client *asks = mem_alloc(sizeof(*asks));

	*asks = (struct membership_client){.loop = loop, .cb = cb, .data = data};
	uv_idle_init(loop, &asks->closer);
	asks->closer.data = asks;
	return asks;
}

void membership_client_start(struct membership_client *asks, const Gantry__Host *host,
			     const Gantry__CtlMessage *question)
{
	/* No TLS context is kept, because its files are created when the host joins, and may change. */
	const struct rpc_call_options options = {.address = host->address,
						 .port = PORT_CTL,
						 .host = host->name,
						 .connect_ms = MEMBERSHIP_CHECK_MS,
						 .timeout_ms = MEMBERSHIP_CHECK_MS};
	struct ask *a = mem_alloc(sizeof(*a));

	*a = (struct ask){.next = asks->list, .asks = asks, .node_id = host->node_id};
	asks->list = a;
	a->call = rpc_call(asks->loop, &options, question, on_reply, a);
}

void membership_client_close(struct membership_client *asks, void (*on_closed)(void *data), void *data)
{
	asks->closing = true;
	asks->on_closed = on_closed;
	asks->closed_data = data;
	for (struct ask *a = asks->list; a; a = a->next)
		rpc_call_cancel(a->call);
	maybe_closed(asks);
}
