/* Applies access_worker.h to requests: those that a worker sends to this host, and those of root if this host is one.
 */
#include "clusterd/core/model/access/access_worker.h"
#include "lib/base/cleanup.h"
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
	case GANTRY__CTL_MESSAGE__BODY_PEER_CALL:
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

void api__classify_remote_client(struct api_client *client, const Gantry__CtlMessage *m)
{
	const Gantry__Host *peer = host_of_tls_client(client);

	if (rpc_conn_remote_cert_hostname(client->conn))
		client->unprivileged = !peer || !derived_is_corosync_member(peer) || m->forwarded;
}

static void refuse_root_of_worker(struct api_client *client, uint64_t id, const char *worker)
{
	_cleanup_free_ char *why = str_printf(
		"host %s is a worker, whose root is no administrator of the cluster: %s, "
		"or put a token into GANTRY_TOKEN ('clusterctl token create' on a member)",
		worker, client->remote && !client->unprivileged ? "leave out --host" : "run this on a member");

	api__audit_request(client, STATUS(PERMISSION), why);
	api__send_error(client, id, STATUS(PERMISSION), "%s", why);
}

/* Also with a token the cluster's keys would pass through the worker. The rest is left to api__authorize(). */
static bool refuse_request_of_worker(struct api_client *client, const Gantry__CtlMessage *m)
{
	const Gantry__Host *peer = host_of_tls_client(client);

	/* This host was just demoted. The user's client connects again, and is passed on to the worker's next member.
	 */
	if (m->forwarded && (!peer || client->api->config.worker)) {
		client->closing = true;
		rpc_conn_close(client->conn, "the worker's member is restarting, or is no member any more");
		return true;
	}
	if (access_worker_may_request(m))
		return false;
	if (!peer)
		api__send_error(client, m->id, STATUS(UNAVAILABLE), "host %s does not have the cluster's state yet",
				client->api->config.host);
	else if (describe_member_only_request(m))
		api__send_error(client, m->id, STATUS(PERMISSION),
				"host %s is a worker, and gets none of the cluster's keys: run this on a member",
				peer->name);
	else if (!*m->credential && !m->forwarded)
		refuse_root_of_worker(client, m->id, peer->name);
	else
		return false;
	return true;
}

bool api__refuse_member_only_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	const struct api_config *config = &client->api->config;

	if (client->remote && client->unprivileged)
		return refuse_request_of_worker(client, m);
	if (!config->worker)
		return false;
	if (describe_member_only_request(m))
		redirect_client_to_member_hosts(client, m->id, describe_member_only_request(m));
	else if (!client->unprivileged && !api__is_request_for_member(client, m) &&
		 !access_worker_serves_root(api__model(client->api), config->host, m))
		refuse_root_of_worker(client, m->id, config->host);
	else
		return false;
	return true;
}

bool api__return_request_to_worker(struct api_client *client, Gantry__CtlMessage *m)
{
	const char *worker = api__forwarding_worker(client, m);
	bool sets = m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CERTIFICATE_SET;

	if (!worker)
		return false;
	if (sets || m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CERTIFICATE_DELETE) {
		_cleanup_free_ char *object = str_printf("host %s", worker);

		/* The worker records the outcome, but does not know the user. */
		api__audit_action(client, sets ? "console_certificate_set" : "console_certificate_delete", object,
				  STATUS(OK), "");
	} else if (m->body_case != GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST) {
		return false;
	}
	api__send_with_secrets(client, m->id, m);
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
