/* Requests that do not use the log: whether a host still belongs to the cluster, and its recovery by an
 * administrator. */
#include <stdlib.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

void api__on_membership_check(struct api_client *client, uint64_t id, const Gantry__CtlMembershipCheck *request)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlMembership body = GANTRY__CTL_MEMBERSHIP__INIT;
	struct buf why = {0};

	body.out = client->api->ops.place_of(client->api->data, request, &why);
	body.worker = client->api->ops.demoted(client->api->data, request);
	for (const Gantry__Host *h; (h = client->api->ops.known_member(client->api->data, body.n_members));)
		PB_APPEND(&body, members, (Gantry__Host *)h);
	body.text = (char *)buf_str(&why);
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP;
	message.membership = &body;
	api__send(client, id, &message);
	free(body.members);
	buf_free(&why);
}

void api__on_quorum_recovery(struct api_client *client, uint64_t id, const Gantry__CtlRecover *request)
{
	struct api *api = client->api;
	struct api_request *r;

	/* Only local clients may do this, so that the administrator has to log in on the host that continues. */
	if (client->remote) {
		api__send_error(client, id, STATUS(PERMISSION),
				"'cluster recover' must run on the remaining host itself: log in on %s",
				api->config.host);
		return;
	}
	r = api__request_new(client, id);
	if (r)
		api->ops.recover(api->data, request->given_up, request->n_given_up, api__on_proposal_result, r);
}
