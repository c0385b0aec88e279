/* Passes a command for a running guest to the agent of its host (api_query.c). A client connection can have one
 * at a time. */
#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

void api__on_guest_command(struct api_client *client, uint64_t id, const Gantry__DomainAct *act)
{
	const struct model *model = client->api->ops.model(client->api->data);
	const Gantry__Domain *domain = model_domain(model, act->domain);
	const Gantry__Host *host = domain && *domain->host ? model_host(model, domain->host) : NULL;
	Gantry__AgentMessage *request;

	if (client->guest_command) {
		api__send_error(client, id, STATUS(EXISTS),
				"this connection has a command to a guest in progress already");
		return;
	}
	if (!host) {
		api__send_error(client, id, domain ? STATUS(CONSTRAINT) : STATUS(NO_SUCH),
				domain ? "domain '%s' does not run" : "no domain '%s'; see 'clusterctl list'",
				domain ? domain->spec->name : act->domain);
		return;
	}
	request = PB_NEW(Gantry__AgentMessage, gantry__agent_message__init);
	request->body_case = GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACT;
	request->domain_act = pb_clone(act);
	/* The agent may still use the name that the domain had at its start, so the command contains the uuid. */
	pb_set_string(&request->domain_act->domain, domain->spec->uuid);
	api__query_agent(client, &client->guest_command, id, host, request,
			 str_printf("domain '%s'", domain->spec->name));
}

void api__on_guest_command_next_part(struct api_client *client)
{
	Gantry__AgentMessage m = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__DomainActMore more = GANTRY__DOMAIN_ACT_MORE__INIT;

	m.body_case = GANTRY__AGENT_MESSAGE__BODY_DOMAIN_ACT_MORE;
	m.domain_act_more = &more;
	api__agent_query_send_data(client->guest_command, &m);
}
