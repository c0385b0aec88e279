/* Answers a repeated request before its rights are checked: the first one may have deleted the object that they were
 * about. A repetition that arrives before this host has applied the first one is caught by the model. */
#include <string.h>

#include "clusterd/core/model/idempotency.h"
#include "clusterd/daemon/api/api_internal.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

static char *hash_with_secret_of_members(const struct model *m, const char *text)
{
	const ProtobufCBinaryData *key = &m->state->mask_key;
	_cleanup_free_ char *secret = mem_alloc(2 * key->len + 1), *whole = NULL;
	char hash[CREDENTIAL_HEX + 1];

	credential_bytes_to_hex(key->data, key->len, secret);
	whole = str_printf("idempotency %s %s", secret, text);
	credential_hash(whole, hash);
	return str_printf("%.*s", CREDENTIAL_HEX / 2, hash);
}

Gantry__IdempotencyKey *api__idempotency_key(const struct api_client *client)
{
	const Gantry__CtlMessage *m = client->message;
	Gantry__IdempotencyKey *key;

	/* The reply to an export is a transfer, which only one host knows. */
	if (!m || !client->user || !*m->idempotency_key || m->dry_run ||
	    m->body_case == GANTRY__CTL_MESSAGE__BODY_EXPORT_BEGIN)
		return NULL;
	key = PB_NEW(Gantry__IdempotencyKey, gantry__idempotency_key__init);
	pb_set_string(&key->user, client->user->name);
	key->key_hash = hash_with_secret_of_members(api__model(client->api), m->idempotency_key);
	key->request_hash = hash_with_secret_of_members(api__model(client->api), m->request_digest);
	return key;
}

bool api__replay_request(struct api_client *client, const Gantry__CtlMessage *m)
{
	const struct model *model = api__model(client->api);
	Gantry__IdempotencyKey *key = api__idempotency_key(client);
	Gantry__CommandResult *result = idempotency_replay(model, key);
	_cleanup_free_ char *text = NULL;

	gantry__idempotency_key__free_unpacked(key, NULL);
	if (!result)
		return false;
	text = access_redact_domain_names(model, client->user, result->text, &(struct buf){0});
	pb_set_string(&result->text, text);
	api__send_result(client, m->id, result);
	gantry__command_result__free_unpacked(result, NULL);
	return true;
}
