/* A worker can check neither tokens nor passwords, and nobody would believe it. So it is a proxy for the clients that
 * send one: each of them gets a connection to the worker's member, which authorizes and answers its requests. */
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"

#define CONNECT_MS 5000
#define QUEUED_BYTES_MAX (2u << 20) /* for one side; then the other side is not read */

struct api_forward {
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	struct rpc_conn *conn;
	Gantry__CtlMessage *first; /* until the connection is open */
};

static void send_request_to_member(struct api_forward *f, const Gantry__CtlMessage *m)
{
	if (rpc_send_message(f->conn, FRAME_CTL, &m->base) < 0)
		rpc_conn_abort(f->conn, NULL);
	rpc_conn_pause_reading(f->client->conn, rpc_conn_queued_bytes(f->conn) > QUEUED_BYTES_MAX);
}

static void on_forward_open(struct rpc_conn *conn, void *data)
{
	struct api_forward *f = data;

	/* Only the member knows whether the client's token is valid; it ends the connection if none is in time. */
	rpc_conn_set_size_limits(f->client->conn, LIMIT_FRAME_BYTES, LIMIT_RPC_QUEUE_BYTES);
	send_request_to_member(f, f->first);
	gantry__ctl_message__free_unpacked(TAKE_PTR(f->first), NULL);
}

/* See api__return_request_to_worker(). */
static void handle_request_authorized_by_member(struct api_client *client, Gantry__CtlMessage *m)
{
	m->forwarded = false;
	client->message = m;
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST)
		api__on_cluster_status(client, m->id);
	else
		api__on_certificate_request(client, m);
	client->message = NULL;
}

static void on_forward_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct api_client *client = ((struct api_forward *)data)->client;
	Gantry__CtlMessage *m;

	if (!client || client->closing)
		return;
	m = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);
	if (m && m->forwarded)
		handle_request_authorized_by_member(client, m);
	else
		rpc_send(client->conn, FRAME_CTL, frame->payload, frame->len);
	rpc_conn_pause_reading(conn, rpc_conn_queued_bytes(client->conn) > QUEUED_BYTES_MAX);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_forward_drain(struct rpc_conn *conn, void *data)
{
	const struct api_forward *f = data;

	if (f->client)
		rpc_conn_pause_reading(f->client->conn, false);
}

void api__on_forwarded_client_writable(struct api_client *client)
{
	if (client->forward)
		rpc_conn_pause_reading(client->forward->conn, false);
}

static void refuse_for_lack_of_member(struct api_client *client, uint64_t id, const char *why)
{
	api__send_error(client, id, STATUS(UNAVAILABLE),
			"worker %s cannot pass the request on to a member (%s): try again, or ask a member",
			client->api->config.host, why);
}

/* To the client this is a restart of its clusterd: it connects again, and repeats what has no answer. */
static void on_forward_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct api_forward *f = data;
	struct api *api = f->api;

	if (f->client) {
		/* After a dead link the next one is known to work. */
		if (f->first && rc != -ENOLINK)
			refuse_for_lack_of_member(f->client, f->first->id, err->text);
		f->client->forward = NULL;
		f->client->closing = true;
		rpc_conn_close(f->client->conn, rc < 0 ? err->text : NULL);
	}
	gantry__ctl_message__free_unpacked(f->first, NULL);
	free(f);
	api->n_forwards--;
	api->pending--;
	api__finish_close_if_idle(api);
}

static void connect_client_to_member(struct api_client *client, const Gantry__Host *member, const Gantry__CtlMessage *m)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_forward_open,
						       .on_frame = on_forward_frame,
						       .on_drain = on_forward_drain,
						       .on_close = on_forward_close};
	_cleanup_free_ char *addresses = HOST_ADDRESSES(member);
	struct api_forward *f = mem_alloc(sizeof(*f));
	struct api *api = client->api;
	struct err err = {0};

	*f = (struct api_forward){.api = api, .client = client};
	if (rpc_connect_tls(api->loop, addresses, api->config.port, api->tls, member->name, CONNECT_MS, 1u << FRAME_CTL,
			    &callbacks, f, &f->conn, &err) < 0) {
		refuse_for_lack_of_member(client, m->id, err.text);
		free(f);
		return;
	}
	f->first = pb_clone(m);
	client->forward = f;
	api->n_forwards++;
	api->pending++;
	rpc_conn_pause_reading(client->conn, true);
}

bool api__is_request_for_member(const struct api_client *client, const Gantry__CtlMessage *m)
{
	return client->api->config.worker &&
	       (client->forward || *m->credential || m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN);
}

void api__forward_to_member(struct api_client *client, Gantry__CtlMessage *m)
{
	struct api *api = client->api;
	const Gantry__Host *member;
	uint32_t node_id = 0;

	api->ops.member(api->data, &node_id);
	/* It follows none for a moment when a link or its member has failed. */
	node_id = node_id ?: api__model(api)->state->leader;
	member = m->forwarded ? NULL : model_host_by_node_id(api__model(api), node_id);
	if (!api__https_client_address(client, m))
		pb_set_string(m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN ? &m->login->address : &m->address, NULL);
	m->forwarded = true;
	if (client->forward)
		send_request_to_member(client->forward, m);
	else if (!member || !api->tls)
		refuse_for_lack_of_member(client, m->id, "it knows none");
	else if (api->n_forwards >= LIMIT_API_FORWARDS)
		refuse_for_lack_of_member(client, m->id, "it has too many clients");
	else
		connect_client_to_member(client, member, m);
}

void api__cancel_client_forwarding(struct api_client *client)
{
	if (!client->forward)
		return;
	client->forward->client = NULL;
	rpc_conn_close(client->forward->conn, NULL);
}
