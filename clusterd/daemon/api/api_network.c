/* Asks a host's agent what it finds at a network (api_query.c). Clients open a connection for each host, and so
 * ask all hosts at the same time. */
#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

void api__on_network_check(struct api_client *client, uint64_t id, const Gantry__NetworkCheck *check)
{
	const Gantry__Host *host = model_host(client->api->ops.model(client->api->data), check->host);
	Gantry__AgentMessage *request;

	if (!host || client->network) {
		api__send_error(client, id, host ? STATUS(BAD_DATA) : STATUS(NO_SUCH),
				host ? "a connection asks one host about one network at a time" : "no host '%s'",
				check->host);
		return;
	}
	request = PB_NEW(Gantry__AgentMessage, gantry__agent_message__init);
	request->body_case = GANTRY__AGENT_MESSAGE__BODY_NETWORK_CHECK;
	request->network_check = pb_clone(check);
	api__query_agent(client, &client->network, id, host, request, str_printf("network '%s'", check->network));
}
