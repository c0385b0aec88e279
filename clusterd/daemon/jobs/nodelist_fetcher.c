#include "clusterd/daemon/jobs/nodelist_fetcher.h"

#include "clusterd/daemon/corosync/corosync_config.h"
#include "clusterd/daemon/membership_client.h"
#include "lib/base/cleanup.h"

struct nodelist_fetcher {
	struct controller *controller;
	struct membership_client *client;
	struct corosync_nodes newest;
};

static void on_nodelist_reply(void *data, uint32_t node_id, int rc, const Gantry__CtlMessage *reply, const char *text)
{
	struct nodelist_fetcher *f = data;
	const Gantry__CorosyncNodelist *list =
		reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP ? reply->membership->nodelist : NULL;
	struct corosync_nodes nodes;

	if (!list || cluster_node_is_former_member(f->controller->node, node_id))
		return;
	corosync_config_nodes_of_hosts(list->nodes, list->n_nodes, &nodes);
	nodes.revision = (struct corosync_revision){list->generation_floor, list->log_index};
	if (corosync_nodes_find(&nodes, cluster_node_id(f->controller->node)) &&
	    corosync_nodes_are_newer(&nodes, &f->newest))
		f->newest = nodes;
}

struct nodelist_fetcher *nodelist_fetcher_new(struct controller *controller)
{
	struct nodelist_fetcher *f = mem_alloc(sizeof(*f));

	f->controller = controller;
	f->client = membership_client_new(controller->loop, on_nodelist_reply, f);
	controller->jobs++;
	return f;
}

void nodelist_fetcher_request(struct nodelist_fetcher *f, const struct corosync_nodes *file)
{
	Gantry__CtlMembershipCheck request = GANTRY__CTL_MEMBERSHIP_CHECK__INIT;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;

	request.node_id = cluster_node_id(f->controller->node);
	request.name = (char *)cluster_node_local_host_name(f->controller->node);
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MEMBERSHIP_CHECK;
	message.membership_check = &request;
	for (size_t i = 0; i < file->n; i++) {
		uint32_t node_id = file->node[i].node_id;
		Gantry__Host *host;

		if (node_id == request.node_id || membership_client_is_pending(f->client, node_id))
			continue;
		host = corosync_config_host_of_node(&file->node[i]);
		membership_client_send_query(f->client, host, &message);
		gantry__host__free_unpacked(host, NULL);
	}
}

const struct corosync_nodes *nodelist_fetcher_update_for(const struct nodelist_fetcher *f,
							 const struct corosync_nodes *file)
{
	return corosync_nodes_are_newer(&f->newest, file) && !corosync_nodes_equal(&f->newest, file) ? &f->newest
												     : NULL;
}

void nodelist_fetcher_reset(struct nodelist_fetcher *f)
{
	f->newest.revision = (struct corosync_revision){0};
}

static void on_nodelist_client_closed(void *data)
{
	controller_job_ended(data);
}

void nodelist_fetcher_close(struct nodelist_fetcher *f)
{
	membership_client_close(f->client, on_nodelist_client_closed, f->controller);
}
