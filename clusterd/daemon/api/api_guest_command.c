/* Passes a command for a running guest to the agent of its host (api_query.c). A client connection can have one
 * at a time. */
#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

/* Returns the domain, which has a host, or NULL after sending an error. */
static const Gantry__Domain *check_guest_command(struct api_client *client, uint64_t id, const Gantry__DomainAct *act)
{
	const struct model *model = client->api->ops.model(client->api->data);
	const Gantry__Domain *domain = model_domain(model, act->domain);
	const Gantry__Host *host = domain && *domain->host ? model_host(model, domain->host) : NULL;

	if (client->guest_command) {
		api__send_error(client, id, STATUS(EXISTS),
				"this connection has a command to a guest in progress already");
		return NULL;
	}
	if (!host) {
		api__send_error(client, id, domain ? STATUS(CONSTRAINT) : STATUS(NO_SUCH),
				domain ? "domain '%s' does not run" : "no domain '%s'; see 'clusterctl list'",
				domain ? domain->spec->name : act->domain);
		return NULL;
	}
	return domain;
}

static void send_guest_command(struct api_client *client, uint64_t id, const Gantry__DomainAct *act)
{
	const Gantry__Domain *domain = check_guest_command(client, id, act);
	Gantry__AgentMessage *request;

	if (!domain)
		return;
	request = PB_NEW(Gantry__AgentMessage, gantry__agent_message__init);
	request->body_case = GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACT;
	request->domain_act = pb_clone(act);
	/* The agent may still use the name that the domain had at its start, so the command contains the uuid. */
	pb_set_string(&request->domain_act->domain, domain->spec->uuid);
	api__query_agent(client, &client->guest_command, id, model_host(api__model(client->api), domain->host), request,
			 str_printf("domain '%s'", domain->spec->name));
}

static void on_guest_command_key_claimed(struct api_request *r, const Gantry__CommandResult *result)
{
	if (!r->client || r->client->closing)
		return;
	if (result->status == STATUS(OK))
		send_guest_command(r->client, r->id, r->guest_command);
	else
		api__send_command_result(r, result);
}

/* The command does not pass the log. So its key does, before it: the guest gets it at most once. */
static void claim_key_for_guest_command(struct api_client *client, uint64_t id, const Gantry__DomainAct *act)
{
	Gantry__CmdIdempotencyKeyClaim claim = GANTRY__CMD_IDEMPOTENCY_KEY_CLAIM__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	struct api_request *r = api__request_new(client, id);

	if (!r)
		return;
	r->guest_command = pb_clone(act);
	r->then = on_guest_command_key_claimed;
	command.body_case = GANTRY__COMMAND__BODY_IDEMPOTENCY_KEY_CLAIM;
	command.idempotency_key_claim = &claim;
	api__propose(r, &command);
}

static bool only_reads_guest(const Gantry__DomainAct *act)
{
	return act->guest_command == GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_SCREENSHOT ||
	       act->guest_command == GANTRY__DOMAIN_GUEST_COMMAND__GUEST_COMMAND_CORE;
}

void api__on_guest_command(struct api_client *client, uint64_t id, const Gantry__DomainAct *act)
{
	if (!check_guest_command(client, id, act))
		return;
	if (client->message->dry_run)
		api__send_dry_run_passed(client, id);
	else if (*client->message->idempotency_key && !only_reads_guest(act))
		claim_key_for_guest_command(client, id, act);
	else
		send_guest_command(client, id, act);
}

void api__on_guest_command_next_part(struct api_client *client)
{
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__DomainActMore more = GANTRY__DOMAIN_ACT_MORE__INIT;

	m.body_case = GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACT_MORE;
	m.domain_act_more = &more;
	api__agent_query_send_data(client->guest_command, &m);
}
