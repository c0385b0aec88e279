#include "clusterd/daemon/membership_client.h"

#include <errno.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_call.h"

struct request {
	struct request *next;
	struct membership_client *client;
	uint32_t node_id;
	struct rpc_call *call;
};

struct membership_client {
	uv_loop_t *loop;
	membership_client_cb cb;
	void *data;
	struct request *list;
	bool closing;
	uv_idle_t closer;
	void (*on_closed)(void *data);
	void *closed_data;
};

static void on_membership_client_closed(uv_handle_t *handle)
{
	struct membership_client *client = handle->data;
	void (*on_closed)(void *) = client->on_closed;
	void *data = client->closed_data;

	free(client);
	on_closed(data);
}

static void close_idle_membership_client(struct membership_client *client)
{
	if (client->closing && !client->list && !uv_is_closing((uv_handle_t *)&client->closer))
		uv_close((uv_handle_t *)&client->closer, on_membership_client_closed);
}

static void on_membership_query_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct request *a = data, **at = &a->client->list;
	struct membership_client *client = a->client;
	/* Only a running machine can refuse a connection. */
	bool running = rc == 0 || rc == -EBADMSG || rc == -ECONNREFUSED || rc == -ECONNRESET;

	while (*at != a)
		at = &(*at)->next;
	*at = a->next;
	if (!client->closing)
		client->cb(client->data, a->node_id, running ? 0 : rc, reply, err->text);
	free(a);
	close_idle_membership_client(client);
}

struct membership_client *membership_client_new(uv_loop_t *loop, membership_client_cb cb, void *data)
{
	struct membership_client *client = mem_alloc(sizeof(*client));

	*client = (struct membership_client){.loop = loop, .cb = cb, .data = data};
	uv_idle_init(loop, &client->closer);
	client->closer.data = client;
	return client;
}

void membership_client_send_query(struct membership_client *client, const Gantry__Host *host,
				  const Gantry__CtlMessage *query)
{
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);
	/* No TLS context is kept, because its files are created when the host joins, and may change. */
	const struct rpc_call_options options = {.address = addresses,
						 .port = PORT_CTL,
						 .host = host->name,
						 .seeks_members = true,
						 .connect_ms = MEMBERSHIP_CHECK_MS,
						 .timeout_ms = MEMBERSHIP_CHECK_MS};
	struct request *a = mem_alloc(sizeof(*a));

	*a = (struct request){.next = client->list, .client = client, .node_id = host->node_id};
	client->list = a;
	a->call = rpc_call(client->loop, &options, query, on_membership_query_reply, a);
}

bool membership_client_is_pending(const struct membership_client *client, uint32_t node_id)
{
	for (const struct request *a = client->list; a; a = a->next)
		if (a->node_id == node_id)
			return true;
	return false;
}

void membership_client_close(struct membership_client *client, void (*on_closed)(void *data), void *data)
{
	client->closing = true;
	client->on_closed = on_closed;
	client->closed_data = data;
	for (struct request *a = client->list; a; a = a->next)
		rpc_call_cancel(a->call);
	close_idle_membership_client(client);
}
