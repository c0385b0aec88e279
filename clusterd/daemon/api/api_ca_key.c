/* Every member has the key of the cluster's CA, so that hosts can join no matter which members are lost. A member
 * without the key, after it has joined or the CA was rotated, asks the others one by one, over TLS with the cluster's
 * certificates. This gives it no further power: with corosync's key and its own certificate it already controls the
 * cluster. */
#include <errno.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/cert_issuer.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/file_stamp.h"
#include "lib/base/log.h"
#include "clusterd/core/model/cluster/certificates.h"
#include "lib/rpc/address_list.h"
#include "lib/rpc/rpc_call.h"

#define FETCH_RETRY_MS 1000
#define CONNECT_MS 5000
#define REPLY_MS 15000

void api__on_ca_key_request(struct api_client *client, uint64_t id)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlCaKeyIs body = GANTRY__CTL_CA_KEY_IS__INIT;
	struct buf key = {0};
	struct err err = {0};
	int rc = atomic_file_read(client->api->config.ca_key, LIMIT_PEM_BYTES, &key, &err);

	if (rc < 0) {
		api__send_error(client, id, STATUS(UNAVAILABLE), "host %s does not have the CA's key: %s",
				client->api->config.host, err.text);
	} else {
		body.key.data = key.data;
		body.key.len = key.len;
		message.body_case = GANTRY__CTL_MESSAGE__BODY_CA_KEY_IS;
		message.ca_key_is = &body;
		api__send_with_secrets(client, id, &message);
	}
	pki_wipe(&key);
}

/* ---- requesting the key */

static void store_ca_key(struct api *api, const char *from, const ProtobufCBinaryData *received)
{
	const struct buf keys = {.data = received->data, .len = received->len};
	struct buf ca = {0}, key = {0};
	struct err err = {0};
	int rc = atomic_file_read(api->config.ca_cert, LIMIT_PEM_BYTES, &ca, &err);

	if (rc == 0 && !pki_find_key(&ca, &keys, &key))
		rc = err_set(&err, EBADMSG, "it does not have that of the newest CA");
	if (rc == 0)
		rc = cert_issuer_store_key(api->config.ca_key, &key, &err);
	pki_wipe(&key);
	if (rc == 0)
		log_notice("the key of the cluster's CA was taken over from %s: this host can let others in", from);
	else
		log_warning("the key of the cluster's CA could not be taken over from %s: %s", from, err.text);
	buf_free(&ca);
}

static void on_ca_key_reply(void *data, int rc, Gantry__CtlMessage *reply, const struct err *err)
{
	struct api *api = data;

	if (reply && reply->body_case == GANTRY__CTL_MESSAGE__BODY_CA_KEY_IS) {
		store_ca_key(api, api->key_host, &reply->ca_key_is->key);
		explicit_bzero(reply->ca_key_is->key.data, reply->ca_key_is->key.len);
	}
	str_set(&api->key_host, NULL);
	api->key_call = NULL;
	api__finish_close_if_idle(api);
}

static void request_ca_key(struct api *api, const Gantry__Host *host)
{
	_cleanup_free_ char *addresses = HOST_ADDRESSES(host);
	const struct rpc_call_options options = {.address = addresses,
						 .port = api->config.port,
						 .host = host->name,
						 .tls = api->tls,
						 .connect_ms = CONNECT_MS,
						 .timeout_ms = REPLY_MS};
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlCaKey body = GANTRY__CTL_CA_KEY__INIT;

	message.body_case = GANTRY__CTL_MESSAGE__BODY_CA_KEY;
	message.ca_key = &body;
	str_set(&api->key_host, host->name);
	api->key_call = rpc_call(api->loop, &options, &message, on_ca_key_reply, api);
}

/* Returns whether there is one. any: also one that has not reported the key. */
static bool query_next_member_for_ca_key(struct api *api, bool any)
{
	const Gantry__ClusterModel *s = api->ops.model(api->data)->state;

	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *host = s->hosts[api->key_requested++ % s->n_hosts];

		if (host->worker || strcmp(host->name, api->config.host) == 0 ||
		    (!any && !certificates_host_can_sign(s, host)))
			continue;
		request_ca_key(api, host);
		return true;
	}
	return false;
}

static bool has_newest_ca_key(struct api *api)
{
	uint64_t stamp = file_stamp_add(file_stamp_add(FNV_BASIS, api->config.ca_cert), api->config.ca_key);
	struct buf ca = {0}, keys = {0};

	if (stamp != api->key_stamp && atomic_file_read(api->config.ca_cert, LIMIT_PEM_BYTES, &ca, NULL) == 0 &&
	    atomic_file_read(api->config.ca_key, LIMIT_PEM_BYTES, &keys, NULL) == 0 && pki_find_key(&ca, &keys, NULL))
		api->key_stamp = stamp;
	buf_free(&ca);
	pki_wipe(&keys);
	return stamp == api->key_stamp;
}

static void on_ca_key_fetch_timer(uv_timer_t *timer)
{
	struct api *api = timer->data;

	if (!api->key_call && !has_newest_ca_key(api) && api->ops.is_current(api->data) &&
	    !query_next_member_for_ca_key(api, false))
		query_next_member_for_ca_key(api, true);
}

void api__fetch_ca_key(struct api *api)
{
	uv_timer_start(&api->timer, on_ca_key_fetch_timer, 0, FETCH_RETRY_MS);
}
