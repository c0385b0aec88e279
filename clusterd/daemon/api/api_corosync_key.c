/* Tells another member which key this host has for corosync, and gives it a newer one. That also has to work without a
 * quorum, when the model may be outdated: then the key itself says who may have it. */
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/corosync/corosync_key.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"

static bool may_have_corosync_key(const struct api_client *client, const struct corosync_key *key)
{
	const char *name = client->remote ? rpc_conn_remote_cert_hostname(client->conn) : NULL;
	_cleanup_free_ char *fingerprint = rpc_conn_remote_key_fingerprint(client->conn);
	const struct model *m = api__model(client->api);
	const Gantry__Host *h = name ? model_host(m, name) : NULL;

	if (!name)
		return false;
	if (!client->api->ops.is_current(client->api->data) ||
	    key->generation > (m->state->corosync_key ? m->state->corosync_key->generation : 0))
		return corosync_key_is_for(key, fingerprint);
	return h && derived_is_corosync_member(h) &&
	       (!*h->key_fingerprint || strcmp(h->key_fingerprint, fingerprint) == 0);
}

void api__on_corosync_key_request(struct api_client *client, uint64_t id, const Gantry__CtlCorosyncKeyRequest *request)
{
	const Gantry__CorosyncKey *state = api__model(client->api)->state->corosync_key;
	_cleanup_free_ char *next_path =
		str_printf("%s" COROSYNC_KEY_NEXT_SUFFIX, client->api->config.corosync_authkey);
	Gantry__CtlCorosyncKey body = GANTRY__CTL_COROSYNC_KEY__INIT;
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	struct corosync_key installed, next;

	corosync_key_read(client->api->config.corosync_authkey, &installed, NULL);
	corosync_key_read(next_path, &next, NULL);
	body.generation = installed.generation;
	if (installed.generation > request->generation)
		body.installed = (ProtobufCBinaryData){.data = installed.bytes, .len = installed.len};
	/* The model withdraws an offer when a member leaves. */
	if (state && corosync_key_is(&next, state->offered) && client->api->ops.is_current(client->api->data))
		body.offered = (ProtobufCBinaryData){.data = next.bytes, .len = next.len};
	message.body_case = GANTRY__CTL_MESSAGE__BODY_COROSYNC_KEY;
	message.corosync_key = &body;
	if (may_have_corosync_key(client, &installed))
		api__send_with_secrets(client, id, &message);
	else
		api__send_error(client, id, STATUS(PERMISSION), "only members of the cluster get corosync's key");
	explicit_bzero(&installed, sizeof(installed));
	explicit_bzero(&next, sizeof(next));
}
