/* Only members keep the usage history and the whole audit log. A worker passes questions about them on to its member,
 * with the user's token, so that the member shows only what this user may see. */
#include <errno.h>
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_call.h"

#define CONNECT_MS 5000
#define REPLY_MS 60000
#define VERIFY_MS 600000 /* all members read their whole audit logs */

struct api_forward {
	LIST_ENTRY(api_forward) of_api;
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	const char *what;
	char *member;
	struct rpc_call *call;
};

static void on_forwarded_request_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct api_forward *f = data;
	struct api *api = f->api;

	LIST_REMOVE(f, of_api);
	if (f->client && reply)
		api__send(f->client, f->id, reply);
	else if (f->client)
		api__send_error(
			f->client, f->id, STATUS(UNAVAILABLE),
			"the members keep %s, and %s does not answer (%s): try again, or ask a member (clusterctl "
			"--host)",
			f->what, f->member, err->text);
	free(f->member);
	free(f);
	api->pending--;
	api__finish_close_if_idle(api);
}

static void start_request_forwarding(struct api_client *client, const char *what, const Gantry__Host *member)
{
	bool verify = client->message->body_case == GANTRY__CTL_MESSAGE__BODY_AUDIT_VERIFY;
	struct api_forward *f = mem_alloc(sizeof(*f));
	struct api *api = client->api;
	_cleanup_free_ char *addresses = HOST_ADDRESSES(member);
	const struct rpc_call_options options = {.address = addresses,
						 .port = api->config.port,
						 .host = member->name,
						 .tls = api->tls,
						 .connect_ms = CONNECT_MS,
						 .timeout_ms = verify ? VERIFY_MS : REPLY_MS,
						 .idempotent = true};

	*f = (struct api_forward){
		.api = api, .client = client, .id = client->message->id, .what = what, .member = str_dup(member->name)};
	LIST_INSERT_HEAD(&api->forwards, f, of_api);
	api->pending++;
	f->call = rpc_call(api->loop, &options, client->message, on_forwarded_request_reply, f);
}

bool api__forward_to_member_host(struct api_client *client, const char *what)
{
	struct api *api = client->api;
	const Gantry__Host *member;
	uint32_t node_id = 0;
	size_t n = 0;

	if (!api->ops.member || !api->ops.member(api->data, &node_id))
		return false;
	member = model_host_by_node_id(api__model(api), node_id);
	for (struct api_forward *f = LIST_FIRST(&api->forwards); f; f = LIST_NEXT(f, of_api))
		n++;
	if (!member || !api->tls)
		api__send_error(client, client->message->id, STATUS(UNAVAILABLE),
				"the members keep %s, and worker %s reaches none: ask a member (clusterctl --host)",
				what, api->config.host);
	else if (n >= LIMIT_API_FORWARDS)
		api__send_error(client, client->message->id, STATUS(RETRY),
				"%s is busy with other questions to its member: try again", api->config.host);
	else
		start_request_forwarding(client, what, member);
	return true;
}

void api__cancel_client_forwarding(struct api_client *client)
{
	for (struct api_forward *f = LIST_FIRST(&client->api->forwards); f; f = LIST_NEXT(f, of_api))
		if (f->client == client) {
			f->client = NULL;
			rpc_call_cancel(f->call);
		}
}
