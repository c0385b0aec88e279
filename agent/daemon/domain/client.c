#include "agent/daemon/domain/client.h"

void client_send(struct client *c, const Gantry__AgentMessage *message)
{
	if (c->conn)
		rpc_send_message(c->conn, FRAME_AGENT, &message->base);
}

void client_send_error(struct client *c, Gantry__Status status, const char *text)
{
	Gantry__AgentError error = GANTRY__AGENT_ERROR__INIT;
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;

	error.status = status;
	error.text = (char *)text;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_ERROR;
	message.error = &error;
	client_send(c, &message);
}

void client_register_pending_check(struct client *c, struct check *check, enum check_kind kind)
{
	*check = (struct check){.client = c, .kind = kind};
	c->checks[kind] = check;
}

void client_send_check_result(struct check *check, const Gantry__AgentMessage *message)
{
	if (!check->client)
		return;
	check->client->checks[check->kind] = NULL;
	client_send(check->client, message);
}

void client_broadcast_to_clusterd(struct host *h, const Gantry__AgentMessage *message)
{
	for (struct client *c = h->clients; c; c = c->next)
		if (c->wants_reports)
			client_send(c, message);
}
