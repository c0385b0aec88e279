/* Workers have no log and none of the cluster's keys. So they send clients to a member for some requests, and members
 * give them no keys. */
#include "lib/cluster/derived.h"
#include "clusterd/daemon/api/api_internal.h"

static const Gantry__Host *host_of_tls_client(const struct api_client *client)
{
	const char *peer = client->remote ? rpc_conn_remote_cert_hostname(client->conn) : NULL;

	return peer ? model_host(api__model(client->api), peer) : NULL;
}

/* Returns what the user was doing if only a member can answer the request, otherwise NULL. */
static const char *describe_member_only_request(const Gantry__CtlMessage *m)
{
	switch (m->body_case) {
	case GANTRY__CTL_MESSAGE__BODY_TOKEN:
		return "'clusterctl cluster token'";
	case GANTRY__CTL_MESSAGE__BODY_BACKUP:
		return "'clusterctl cluster backup'";
	case GANTRY__CTL_MESSAGE__BODY_RECOVER:
		return "'clusterctl cluster recover'";
	case GANTRY__CTL_MESSAGE__BODY_CA_ROTATE:
		return "'clusterctl cert rotate-ca'";
	case GANTRY__CTL_MESSAGE__BODY_CERTIFICATE_RENEW:
	case GANTRY__CTL_MESSAGE__BODY_CA_KEY:
	case GANTRY__CTL_MESSAGE__BODY_MEMBER_FILES:
		return "this request";
	default:
		return NULL;
	}
}

static void redirect_client_to_member_hosts(struct api_client *client, uint64_t id, const char *what)
{
	const Gantry__ClusterModel *s = api__model(client->api)->state;
	struct buf names = {0};

	for (size_t i = 0; i < s->n_hosts; i++)
		if (derived_is_corosync_member(s->hosts[i]))
			buf_printf(&names, "%s%s", names.len ? ", " : ": ", s->hosts[i]->name);
	api__send_error(client, id, STATUS(CONSTRAINT), "host %s is a worker: run %s on a member%s",
			client->api->config.host, what, buf_str(&names));
	buf_free(&names);
}

/* With a join token a worker could get the certificate of a dead host, or the keys as a new member. */
static bool is_cluster_key_request(const Gantry__CtlMessage *m)
{
	return m->body_case == GANTRY__CTL_MESSAGE__BODY_CA_KEY || m->body_case == GANTRY__CTL_MESSAGE__BODY_BACKUP ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_MEMBER_FILES ||
	       m->body_case == GANTRY__CTL_MESSAGE__BODY_TOKEN;
}

bool api__refuse_member_only_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	const Gantry__Host *peer = is_cluster_key_request(m) ? host_of_tls_client(client) : NULL;

	if (client->api->config.worker && describe_member_only_request(m))
		redirect_client_to_member_hosts(client, m->id, describe_member_only_request(m));
	else if (client->remote && is_cluster_key_request(m) && !peer)
		api__send_error(client, m->id, STATUS(UNAVAILABLE), "host %s does not have the cluster's state yet",
				client->api->config.host);
	else if (peer && peer->worker)
		api__send_error(client, m->id, STATUS(PERMISSION),
				"host %s is a worker, and gets none of the cluster's keys: run this on a member",
				peer->name);
	else
		return false;
	return true;
}

const Gantry__Host *api__identify_connecting_host(struct api_client *client, uint64_t id, const Gantry__CtlLink *link)
{
	const Gantry__Host *host = host_of_tls_client(client);

	if (client->api->config.worker)
		api__send_error(client, id, STATUS(RETRY), "host %s is a worker", client->api->config.host);
	else if (!host) /* This host has just joined and does not have the log yet. */
		api__send_error(
			client, id, STATUS(RETRY),
			"this host has not received the cluster's state yet, and does not know the other host: try "
			"again");
	/* A certificate has only the name, which a machine keeps when it is replaced. */
	else if (link->worker && link->worker != host->node_id)
		api__send_error(client, id, STATUS(PERMISSION), "another machine has replaced host %s", host->name);
	else if (!link->worker && host->worker)
		api__send_error(client, id, STATUS(RETRY), "host %s is a worker, and takes no part in the log",
				host->name);
	else
		return host;
	return NULL;
}
