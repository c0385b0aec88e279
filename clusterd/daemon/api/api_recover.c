/* Requests that do not use the log: whether a host still belongs to the cluster, and its recovery by an
 * administrator. */
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/corosync/corosync_config.h"
#include "lib/base/corosync_file.h"
#include "lib/pb/pb.h"

/* For clusterd/daemon/jobs/nodelist_fetcher.h. It is from the file, because the model of a host that has had no quorum
 * since it started may be older. */
static void add_corosync_nodelist(const struct api_client *client, const Gantry__CtlMembershipCheck *request,
				  Gantry__CtlMembership *body)
{
	const struct corosync_node *requester;
	struct corosync_nodes file;

	if (client->api->config.worker || body->out || body->worker ||
	    corosync_file_read_nodes(client->api->config.corosync_conf, &file, NULL) < 0 || file.edited)
		return;
	/* After a recovery, another host may have the ID of a lost one. */
	requester = corosync_nodes_find(&file, request->node_id);
	if (!requester || strcmp(requester->name, request->name) != 0)
		return;
	body->nodelist = PB_NEW(Gantry__CorosyncNodelist, gantry__corosync_nodelist__init);
	body->nodelist->generation_floor = file.revision.generation_floor;
	body->nodelist->log_index = file.revision.index;
	for (size_t i = 0; i < file.n; i++)
		PB_APPEND(body->nodelist, nodes, corosync_config_host_of_node(&file.node[i]));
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
	add_corosync_nodelist(client, request, body);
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
