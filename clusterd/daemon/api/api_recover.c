/* Requests that do not use the log: whether a host still belongs to the cluster, and its recovery by an
 * administrator. */
#include "clusterd/daemon/api/api_internal.h"
#include "lib/cluster/derived.h"
#include "lib/pb/pb.h"

/* A member that was off while the members or their addresses changed cannot join the ring with its corosync.conf. */
static void add_current_members(const struct api *api, const Gantry__CtlMembershipCheck *request,
				Gantry__CtlMembership *body)
{
	const struct model *m = api__model(api);
	const Gantry__Host *requester = model_host_by_node_id(m, request->node_id);

	if (api->config.worker || !api->ops.is_current(api->data) || !requester ||
	    !derived_is_corosync_member(requester) || request->recovery_ms != model_last_quorum_recovery(m) ||
	    request->commit_index > m->state->applied_index)
		return;
	for (size_t i = 0; i < m->state->n_hosts; i++) {
		const Gantry__Host *h = m->state->hosts[i];
		Gantry__Host *copy;

		if (!derived_is_corosync_member(h))
			continue;
		copy = PB_NEW(Gantry__Host, gantry__host__init);
		copy->node_id = h->node_id;
		pb_set_string(&copy->name, h->name);
		pb_set_string(&copy->address, h->address);
		pb_set_string_array(&copy->links, &copy->n_links, h->links, h->n_links);
		PB_APPEND(body, current_members, copy);
	}
}

void api__on_membership_check(struct api_client *client, uint64_t id, const Gantry__CtlMembershipCheck *request)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlMembership *body = PB_NEW(Gantry__CtlMembership, gantry__ctl_membership__init);
	struct buf why = {0};

	body->out = client->api->ops.place_of(client->api->data, request, &why);
	body->worker = client->api->ops.demoted(client->api->data, request);
	for (const Gantry__Host *h; (h = client->api->ops.known_member(client->api->data, body->n_members));)
		PB_APPEND(body, members, pb_clone(h));
	add_current_members(client->api, request, body);
	pb_set_string(&body->text, buf_str(&why));
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP;
	message.membership = body;
	api__send(client, id, &message);
	gantry__ctl_membership__free_unpacked(body, NULL);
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
