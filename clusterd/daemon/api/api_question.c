/* Sends a request or a guest command to a host's agent, and passes the answers on to the client until the last one.
 * Large answers come in parts, each when the client requests it, so that clusterd does not have to buffer them. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

struct api_question {
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	struct api_question **at;  /* the client's pointer to this question */
	uint64_t id;
	struct rpc_conn *conn;
	bool open, closing, answered;
	Gantry__AgentMessage *request;
	char *about, *host;
};

static void forget_client(struct api_question *q)
{
	if (q->client)
		*q->at = NULL;
	q->client = NULL;
}

void api__question_drop(struct api_question *q)
{
	if (!q)
		return;
	forget_client(q);
	if (!q->closing)
		rpc_conn_close(q->conn, NULL);
	q->closing = true;
}

void api__question_end(struct api_question *q, const char *why)
{
	if (!q)
		return;
	api__error(q->client, q->id, STATUS(PERMISSION), "%s", why);
	api__question_drop(q);
}

const Gantry__DomainAct *api__question_act(const struct api_question *q)
{
	return q && q->request->body_case == GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACT ? q->request->domain_act : NULL;
}

static void on_open(struct rpc_conn *conn, void *data)
{
	struct api_question *q = data;

	if (q->closing)
		return;
	q->open = true;
	rpc_send_message(conn, FRAME_AGENT, &q->request->base);
}

static void pass_on(struct api_question *q, const Gantry__AgentMessage *m)
{
	Gantry__CtlMessage answer = GANTRY__CTL_MESSAGE__INIT;

	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACTED) {
		q->answered = m->domain_acted->ended;
		answer.body_case = GANTRY__CTL_MESSAGE__BODY_DOMAIN_ACTED;
		answer.domain_acted = m->domain_acted;
		api__send(q->client, q->id, &answer);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_POOL_CHECKED) {
		q->answered = true;
		answer.body_case = GANTRY__CTL_MESSAGE__BODY_POOL_CHECKED;
		answer.pool_checked = m->pool_checked;
		api__send(q->client, q->id, &answer);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_NETWORK_FACTS) {
		q->answered = true;
		answer.body_case = GANTRY__CTL_MESSAGE__BODY_NETWORK_FACTS;
		answer.network_facts = m->network_facts;
		api__send(q->client, q->id, &answer);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_IMAGE_IS) {
		q->answered = m->image_is->ended;
		answer.body_case = GANTRY__CTL_MESSAGE__BODY_IMAGE_IS;
		answer.image_is = m->image_is;
		/* A client that only checks the image needs no passwords. One that restores a domain that the
		 * cluster does not know does. */
		if (q->request->image_read->whole)
			api__send(q->client, q->id, &answer);
		else
			api__send_whole(q->client, q->id, &answer);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_ERROR) {
		q->answered = true;
		/* Errors about a domain contain its name already. */
		if (q->request->body_case == GANTRY__AGENT_MESSAGE__BODY_IMAGE_READ)
			api__error(q->client, q->id, m->error->status, "%s: %s", q->about, m->error->text);
		else
			api__error(q->client, q->id, m->error->status, "%s", m->error->text);
	}
}

static void on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct api_question *q = data;
	Gantry__AgentMessage *m = q->closing ? NULL : gantry__agent_message__unpack(NULL, frame->len, frame->payload);

	if (!m)
		return;
	pass_on(q, m);
	if (q->answered)
		api__question_drop(q);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void no_answer(struct api_client *client, uint64_t id, const char *about, const char *host, const char *why)
{
	api__error(client, id, STATUS(UNAVAILABLE), "%s: the agent of %s does not answer: %s", about, host, why);
}

static void question_free(struct api_question *q)
{
	gantry__agent_message__free_unpacked(q->request, NULL);
	free(q->about);
	free(q->host);
	free(q);
}

static void on_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct api_question *q = data;
	struct api *api = q->api;

	if (q->client && !q->answered)
		no_answer(q->client, q->id, q->about, q->host, rc < 0 ? err->text : "it closed the connection");
	forget_client(q);
	question_free(q);
	api->pending--;
	api__maybe_closed(api);
}

void api__ask_agent(struct api_client *client, struct api_question **at, uint64_t id, const Gantry__Host *host,
		    Gantry__AgentMessage *request, char *about)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_open, .on_frame = on_frame, .on_close = on_close};
	struct api_question *q = mem_alloc(sizeof(*q));
	struct err err = {0};

	q->api = client->api;
	q->id = id;
	q->request = request;
	q->about = about;
	q->host = str_dup(host->name);
	if (api__connect_agent(q->api, host, &callbacks, q, &q->conn, &err) < 0) {
		no_answer(client, id, about, host->name, err.text);
		question_free(q);
		return;
	}
	q->api->pending++;
	q->client = client;
	q->at = at;
	*at = q;
}

void api__question_more(struct api_question *q, const Gantry__AgentMessage *m)
{
	if (q && q->open && !q->closing)
		rpc_send_message(q->conn, FRAME_AGENT, &m->base);
}
