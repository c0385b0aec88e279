/* What a provider or a browser says at a login. The first line of a sample is the claims of an ID token, a browser's
 * client data, an origin and a code; the rest is the data of a security key. Nothing is signed, so no key may be
 * accepted. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/auth/oidc_token.h"
#include "clusterd/daemon/auth/totp.h"
#include "clusterd/daemon/auth/webauthn.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"

static void as_claims(const char *text)
{
	Gantry__OidcProvider p = GANTRY__OIDC_PROVIDER__INIT;
	json_auto_t *claims = json_loads(text, 0, NULL), *user = NULL;
	struct err err = {0};

	p.issuer = (char *)"https://idp";
	p.client_id = (char *)"gantry";
	p.user_claim = (char *)"name";
	p.groups_claim = (char *)"realm.groups";
	oidc_token_count_signing_keys(claims);
	if (oidc_token_check_claims(claims, &p, "n", 1000, &err) == 0 &&
	    oidc_token_user(claims, &p, &user, &err) == 0 &&
	    (!user || json_string_length(json_object_get(user, "name")) > LIMIT_NAME_CHARS))
		abort();
}

static void as_key(char *client, uint8_t *data, size_t size)
{
	Gantry__KeyResponse response = GANTRY__KEY_RESPONSE__INIT;
	Gantry__SecondFactor factor = GANTRY__SECOND_FACTOR__INIT;
	Gantry__ClusterModel state = GANTRY__CLUSTER_MODEL__INIT;
	const struct model m = {.state = &state};
	_cleanup_free_ char *origin = webauthn_origin(&m, client);
	struct err err = {0};
	uint32_t counter;

	if (origin)
		free(webauthn_rp_id(origin));
	factor.origin = (char *)"https://a.example";
	response.id = (ProtobufCBinaryData){1, (uint8_t *)"k"};
	response.client_data = (ProtobufCBinaryData){strlen(client), (uint8_t *)client};
	response.authenticator_data = (ProtobufCBinaryData){size, data};
	if (webauthn_verify(&m, &response, "abc", &factor, &counter, &err) == 0 ||
	    webauthn_register(&m, &response, "abc", &factor, &err) == 0)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *end = size ? memchr(data, '\n', size) : NULL;
	size_t len = end ? (size_t)(end - data) + 1 : size;
	_cleanup_free_ char *line = str_printf("%.*s", (int)len - !!end, size ? (const char *)data : "");

	as_claims(line);
	as_key(line, (uint8_t *)data + len, size - len);
	totp_match_code("GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ", line, 59000);
	return 0;
}
