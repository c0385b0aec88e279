/* Asks a host's agent whether it can use a pool that is to be added, or what it finds in an existing pool
 * (api_query.c). A client connection can check one pool at a time. */
#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

void api__on_pool_check(struct api_client *client, uint64_t id, const Gantry__PoolCheck *check)
{
	const struct model *m = client->api->ops.model(client->api->data);
	const Gantry__Host *host = model_host(m, check->host[0] ? check->host : api__request_host(client));
	Gantry__AgentMessage *request;
	struct err err;

	if (!check->pool || !host || client->pool) {
		api__send_error(client, id, host ? STATUS(BAD_DATA) : STATUS(NO_SUCH),
				host ? "a connection asks about one pool at a time"
				     : "this host is in no cluster yet: make one with 'clusterctl cluster init'");
		return;
	}
	if (!check->facts && model_check_new_pool(m, check->pool, &err) < 0) {
		api__send_error(client, id, STATUS(BAD_DATA), "%s", err.text);
		return;
	}
	request = PB_NEW(Gantry__AgentMessage, gantry__agent_message__init);
	request->body_case = GANTRY__AGENT_MESSAGE__BODY_POOL_CHECK;
	request->pool_check = pb_clone(check);
	api__query_agent(client, &client->pool, id, host, request, str_printf("pool '%s'", check->pool->name));
}
