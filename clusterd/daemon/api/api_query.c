/* Sends a request or a guest command to a host's agent, and passes the answers on to the client until the last one.
 * Large answers come in parts, each when the client requests it, so that clusterd does not have to buffer them. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

struct api_query {
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	struct api_query **at;	   /* the client's pointer to this question */
	uint64_t id;
	struct rpc_conn *conn;
	bool open, closing, replied;
	Gantry__AgentMessage *request;
	char *about, *host;
};

static void detach_agent_query_client(struct api_query *q)
{
	if (q->client)
		*q->at = NULL;
	q->client = NULL;
}

void api__agent_query_cancel(struct api_query *q)
{
	if (!q)
		return;
	detach_agent_query_client(q);
	if (!q->closing)
		rpc_conn_close(q->conn, NULL);
	q->closing = true;
}

void api__agent_query_deny(struct api_query *q, const char *why)
{
	if (!q)
		return;
	api__send_error(q->client, q->id, STATUS(PERMISSION), "%s", why);
	api__agent_query_cancel(q);
}

const Gantry__DomainAct *api__guest_command_of_query(const struct api_query *q)
{
	return q && q->request->body_case == GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACT ? q->request->domain_act : NULL;
}

static void on_agent_query_open(struct rpc_conn *conn, void *data)
{
	struct api_query *q = data;

	if (q->closing)
		return;
	q->open = true;
	rpc_send_message(conn, FRAME_AGENT, &q->request->base);
}

static void relay_agent_reply(struct api_query *q, const Gantry__AgentMessage *m)
{
	Gantry__CtlMessage reply = GANTRY__CTL_MESSAGE__INIT;

	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACTED) {
		q->replied = m->domain_acted->ended;
		reply.body_case = GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED;
		reply.domain_acted = m->domain_acted;
		api__send(q->client, q->id, &reply);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_IMAGE_IS) {
		q->replied = m->image_is->ended;
		reply.body_case = GANTRY__CTL_MESSAGE__BODY_IMAGE_IS;
		reply.image_is = m->image_is;
		/* A client that only checks the image needs no passwords. One that restores a domain that the
		 * cluster does not know does. */
		if (q->request->image_read->whole)
			api__send(q->client, q->id, &reply);
		else
			api__send_with_secrets(q->client, q->id, &reply);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR) {
		q->replied = true;
		/* Errors about a domain contain its name already. */
		if (q->request->body_case == GANTRY__AGENT_MESSAGE__BODY_IMAGE_READ)
			api__send_error(q->client, q->id, m->error->status, "%s: %s", q->about, m->error->text);
		else
			api__send_error(q->client, q->id, m->error->status, "%s", m->error->text);
	}
}

static void on_agent_query_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct api_query *q = data;
	Gantry__AgentMessage *m =
		q->closing ? NULL : pb_unpack_bounded(&gantry__agent_message__descriptor, frame->len, frame->payload);

	if (!m)
		return;
	relay_agent_reply(q, m);
	if (q->replied)
		api__agent_query_cancel(q);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void report_no_agent_reply(struct api_client *client, uint64_t id, const char *about, const char *host,
				  const char *why)
{
	api__send_error(client, id, STATUS(UNAVAILABLE), "%s: the agent of %s does not answer: %s", about, host, why);
}

static void agent_query_free(struct api_query *q)
{
	gantry__agent_message__free_unpacked(q->request, NULL);
	free(q->about);
	free(q->host);
	free(q);
}

static void on_agent_query_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct api_query *q = data;
	struct api *api = q->api;

	if (q->client && !q->replied)
		report_no_agent_reply(q->client, q->id, q->about, q->host,
				      rc < 0 ? err->text : "it closed the connection");
	detach_agent_query_client(q);
	agent_query_free(q);
	api->pending--;
	api__finish_close_if_idle(api);
}

void api__query_agent(struct api_client *client, struct api_query **at, uint64_t id, const Gantry__Host *host,
		      Gantry__AgentMessage *request, char *about)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = on_agent_query_open, .on_frame = on_agent_query_frame, .on_close = on_agent_query_close};
	struct api_query *q = mem_alloc(sizeof(*q));
	struct err err = {0};

	q->api = client->api;
	q->id = id;
	q->request = request;
	q->about = about;
	q->host = str_dup(host->name);
	if (api__connect_agent(q->api, host, &callbacks, q, &q->conn, &err) < 0) {
		report_no_agent_reply(client, id, about, host->name, err.text);
		agent_query_free(q);
		return;
	}
	q->api->pending++;
	q->client = client;
	q->at = at;
	*at = q;
}

void api__agent_query_send_data(struct api_query *q, const Gantry__AgentMessage *m)
{
	if (q && q->open && !q->closing)
		rpc_send_message(q->conn, FRAME_AGENT, &m->base);
}
