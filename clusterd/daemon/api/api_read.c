#include <stdlib.h>
#include <string.h>

#include "clusterd/core/model/access/access_view.h"
#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/api/model_page.h"
#include "clusterd/daemon/overview_reply.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

void api__on_cluster_status(struct api_client *client, uint64_t id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlStatus *status = client->api->ops.status(client->api->data);

	message.body_case = GANTRY__CTL_MESSAGE__BODY_STATUS;
	message.status = status;
	api__send(client, id, &message);
	gantry__ctl_status__free_unpacked(status, NULL);
}

void api__on_overview(struct api_client *client, uint64_t id)
{
	struct api *api = client->api;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlStatus *status = api->ops.status(api->data);

	status->quorate = api->ops.is_current(api->data);
	message.body_case = GANTRY__CTL_MESSAGE__BODY_OVERVIEW;
	message.overview =
		overview_reply_build(api__model(api), api->ops.soft(api->data), status, client->user, api__wall_ms());
	api__send(client, id, &message);
	gantry__overview__free_unpacked(message.overview, NULL);
	gantry__ctl_status__free_unpacked(status, NULL);
}

/* Returns the current members. The model may still show hosts as online that were lost together with the quorum. */
static size_t current_cluster_members(struct api *api, uint32_t *ret)
{
	Gantry__CtlStatus *status = api->ops.status(api->data);
	size_t n = 0;

	for (size_t i = 0; i < status->n_members && n < LIMIT_MEMBERS; i++)
		if (status->members[i]->member)
			ret[n++] = status->members[i]->node_id;
	gantry__ctl_status__free_unpacked(status, NULL);
	return n;
}

/* Shows domains as stopped that have ended on this host while it has no quorum, because the model cannot record
 * this. */
static void show_ended_local_domains_as_stopped(Gantry__ClusterModel *m, const Gantry__HostSoft *own, const char *host)
{
	for (size_t i = 0; i < m->n_domains; i++) {
		Gantry__Domain *d = m->domains[i];

		for (size_t k = 0; k < own->n_domains && strcmp(d->host, host) == 0; k++) {
			const Gantry__DomainReport *report = own->domains[k];

			if (strcmp(report->uuid, d->spec->uuid) != 0 || report->generation != d->generation)
				continue;
			if (report->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_CRASHED &&
			    report->state != GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED)
				continue;
			d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_STOPPED;
			gantry__reason__free_unpacked(d->why, NULL);
			d->why = NULL;
			pb_set_string(
				&d->reason,
				*report->reason
					? report->reason
					: "it has stopped on this host, which cannot record that without a quorum");
		}
	}
}

/* Returns whether the request can be fulfilled. If not, sends the client an error. */
static bool check_cluster_state_request(struct api_client *client, uint64_t id, const Gantry__CtlModelRequest *request)
{
	struct api *api = client->api;

	if (request->committed_only && !api->ops.is_current(api->data)) {
		api__send_error(
			client, id, STATUS(NO_QUORUM),
			"host %s has no quorum, so its state may be outdated: use another host (clusterctl --host), "
			"or omit --committed",
			api->config.host);
		return false;
	}
	if (request->n_domains > LIMIT_API_NAMES) {
		api__send_error(client, id, STATUS(BAD_DATA), "%zu domains are named, and %d may be: ask for all",
				request->n_domains, LIMIT_API_NAMES);
		return false;
	}
	return true;
}

/* Clients that do not request pages get everything in one message, or an error. */
static bool is_model_reply_too_large(const Gantry__CtlModelRequest *request, const Gantry__CtlMessage *message)
{
	return !request->n_kinds && protobuf_c_message_get_packed_size(&message->base) > LIMIT_FRAME_BYTES - 16;
}

void api__on_cluster_state_request(struct api_client *client, uint64_t id, const Gantry__CtlModelRequest *request)
{
	struct api *api = client->api;
	const struct soft_state *soft = api->ops.soft(api->data);
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	uint32_t members[LIMIT_MEMBERS];
	Gantry__CtlModel *body;

	if (!check_cluster_state_request(client, id, request))
		return;
	body = model_build_paginated_reply(api->ops.model(api->data), soft, request,
					   request->metrics ? NULL : client->user);
	body->quorate = api->ops.is_current(api->data);
	for (size_t i = 0; !body->quorate && i < soft->n; i++) {
		const Gantry__Host *h = model_host_by_node_id(api->ops.model(api->data), soft->hosts[i].soft->node_id);

		if (h && strcmp(h->name, api->config.host) == 0)
			show_ended_local_domains_as_stopped(body->model, soft->hosts[i].soft, h->name);
	}
	if (request->access_lists && !request->after)
		body->access_lists = access_view_users_roles_tokens(api->ops.model(api->data), api__wall_ms());
	pb_set_string(&body->host, api__request_host(client));
	body->n_members = current_cluster_members(api, members);
	body->members = mem_dup(members, body->n_members * sizeof(*members));
	message.body_case = GANTRY__CTL_MESSAGE__BODY_MODEL;
	message.model = body;
	if (is_model_reply_too_large(request, &message))
		api__send_error(client, id, STATUS(FAILED),
				"the cluster's state has become too large for this clusterctl: use that of release %s",
				GANTRY_VERSION);
	else
		api__send_with_secrets(client, id, &message);
	gantry__ctl_model__free_unpacked(body, NULL);
}
