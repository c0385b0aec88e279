/* Relays a console: client <-> this clusterd <-> the agent of the domain's host, which is connected through its
 * socket on this host and over TLS otherwise. A client connection can have one console. If one side reads slowly,
 * clusterd stops reading from the other side, so that it does not have to buffer the data. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/address_list.h"

#define AGENT_CONNECT_MS 5000

struct api_console {
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	struct rpc_conn *conn;
	bool open, closing;
	Gantry__ConsoleOpen *request;
	char *name;	  /* of the domain, for messages */
	struct buf early; /* input received before the agent was connected */
};

static void send_console_closed(struct api_console *c, const char *reason)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleClose body = GANTRY__CONSOLE_CLOSE__INIT;

	if (!c->client)
		return;
	body.reason = (char *)reason;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE;
	message.console_close = &body;
	api__send(c->client, c->id, &message);
}

static void detach_console_client(struct api_console *c)
{
	if (c->client && !c->client->closing)
		rpc_conn_pause_reading(c->client->conn, false);
	if (c->client)
		c->client->console = NULL;
	c->client = NULL;
}

static void disconnect_console(struct api_console *c)
{
	detach_console_client(c);
	if (!c->closing)
		rpc_conn_close(c->conn, NULL);
	c->closing = true;
}

static int send_console_msg_to_agent(struct api_console *c, Gantry__AgentMessage *m)
{
	return rpc_send_message(c->conn, FRAME_AGENT, &m->base);
}

static void send_console_input(struct api_console *c, const void *data, size_t len)
{
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__ConsoleData body = GANTRY__CONSOLE_DATA__INIT;

	body.data = (ProtobufCBinaryData){.data = (uint8_t *)data, .len = len};
	m.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA;
	m.console_data = &body;
	send_console_msg_to_agent(c, &m);
}

static void on_console_agent_open(struct rpc_conn *conn, void *data)
{
	struct api_console *c = data;
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__AgentHello hello = GANTRY__AGENT_HELLO__INIT;

	if (c->closing)
		return;
	c->open = true;
	hello.program = (char *)"console";
	hello.version = (char *)GANTRY_VERSION;
	hello.host = (char *)c->api->config.host;
	m.body_case = GANTRY__AGENT_MESSAGE__BODY_HELLO;
	m.hello = &hello;
	send_console_msg_to_agent(c, &m);
	m.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_OPEN;
	m.console_open = c->request;
	send_console_msg_to_agent(c, &m);
	if (c->early.len)
		send_console_input(c, c->early.data, c->early.len);
	buf_free(&c->early);
}

static void relay_console_output(struct api_console *c, Gantry__ConsoleData *data)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	if (!c->client)
		return;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA;
	message.console_data = data;
	api__send(c->client, c->id, &message);
	if (!c->client->closing && rpc_conn_queued_bytes(c->client->conn) > LIMIT_CONSOLE_QUEUE_BYTES)
		rpc_conn_pause_reading(c->conn, true);
}

static void on_console_agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct api_console *c = data;
	Gantry__AgentMessage *m = pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);

	if (!m || c->closing) {
		if (!m)
			disconnect_console(c);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA) {
		relay_console_output(c, m->console_data);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_CONSOLE_CLOSE) {
		send_console_closed(c, m->console_close->reason);
		disconnect_console(c);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR) {
		if (c->client)
			api__send_error(c->client, c->id, m->error->status, "%s", m->error->text);
		disconnect_console(c);
	}
	if (m)
		gantry__agent_message__free_unpacked(m, NULL);
}

static void on_console_agent_writable(struct rpc_conn *conn, void *data)
{
	struct api_console *c = data;

	if (c->client && !c->client->closing)
		rpc_conn_pause_reading(c->client->conn, false);
}

static void on_console_agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct api_console *c = data;
	struct api *api = c->api;

	if (!c->closing && !c->open && c->client)
		api__send_error(c->client, c->id, STATUS(UNAVAILABLE),
				"console of %s: its host's agent does not answer: %s", c->name,
				rc < 0 ? err->text : "it closed the connection");
	else if (!c->closing)
		send_console_closed(c, rc < 0 ? err->text : "the agent closed the console");
	detach_console_client(c);
	gantry__console_open__free_unpacked(c->request, NULL);
	buf_free(&c->early);
	free(c->name);
	free(c);
	api->pending--;
	api__finish_close_if_idle(api);
}

int api__connect_agent(struct api *api, const Gantry__Host *host, const struct rpc_callbacks *callbacks, void *data,
		       struct rpc_conn **ret, struct err *err)
{
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);

	if (!strcmp(host->name, api->config.host))
		return rpc_connect_unix(api->loop, api->config.agent_socket, 1u << FRAME_AGENT, callbacks, data, ret,
					err);
	if (!api->tls)
		return err_set(err, ENOENT, "this host has no certificate of the cluster yet");
	return rpc_connect_tls(api->loop, addresses, api->config.agent_port, api->tls, host->name, AGENT_CONNECT_MS,
			       1u << FRAME_AGENT, callbacks, data, ret, err);
}

void api__on_console_open(struct api_client *client, uint64_t id, Gantry__ConsoleOpen *open)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_console_agent_open,
						       .on_frame = on_console_agent_frame,
						       .on_close = on_console_agent_close,
						       .on_drain = on_console_agent_writable};
	struct api *api = client->api;
	const struct model *model = api->ops.model(api->data);
	const Gantry__Domain *domain = model_domain(model, open->domain);
	const Gantry__Host *host;
	struct api_console *c;
	struct err err = {0};

	if (client->console) {
		api__send_error(client, id, STATUS(EXISTS), "this connection has a console open already");
		return;
	}
	if (!domain) {
		api__send_error(client, id, STATUS(NO_SUCH), "no domain '%s'; see 'clusterctl list'", open->domain);
		return;
	}
	host = domain->host[0] ? model_host(model, domain->host) : NULL;
	if (!host) {
		api__send_error(client, id, STATUS(UNAVAILABLE),
				"domain '%s' does not run; start it with 'clusterctl start %s'", domain->spec->name,
				domain->spec->name);
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->api = api;
	c->id = id;
	c->request = pb_clone(open);
	/* Another domain may get this name meanwhile, but not the uuid. */
	pb_set_string(&c->request->domain, domain->spec->uuid);
	c->name = str_dup(domain->spec->name);
	if (api__connect_agent(api, host, &callbacks, c, &c->conn, &err) < 0) {
		api__send_error(client, id, STATUS(UNAVAILABLE), "console of %s: the agent of %s does not answer: %s",
				domain->spec->name, host->name, err.text);
		gantry__console_open__free_unpacked(c->request, NULL);
		free(c->name);
		free(c);
		return;
	}
	api->pending++;
	c->client = client;
	client->console = c;
}

void api__on_console_data(struct api_client *client, const Gantry__ConsoleData *data)
{
	struct api_console *c = client->console;

	/* Drops input that arrives after the console was closed. */
	if (!c || c->closing)
		return;
	if (!c->open) {
		if (c->early.len + data->data.len <= LIMIT_CONSOLE_QUEUE_BYTES)
			buf_append(&c->early, data->data.data, data->data.len);
		return;
	}
	send_console_input(c, data->data.data, data->data.len);
	if (rpc_conn_queued_bytes(c->conn) > LIMIT_CONSOLE_QUEUE_BYTES)
		rpc_conn_pause_reading(client->conn, true);
}

void api__on_console_close(struct api_client *client)
{
	if (client->console)
		disconnect_console(client->console);
}

void api__console_client_gone(struct api_client *client)
{
	if (client->console)
		disconnect_console(client->console);
}

void api__console_end(struct api_client *client, const char *why)
{
	if (!client->console)
		return;
	send_console_closed(client->console, why);
	disconnect_console(client->console);
}

const char *api__console_domain(const struct api_client *client)
{
	return client->console ? client->console->request->domain : NULL;
}

void api__on_console_client_writable(struct api_client *client)
{
	if (client->console && !client->console->closing)
		rpc_conn_pause_reading(client->console->conn, false);
}
