#include "clusterd/daemon/auth/oidc_token.h"

#include <cjose/cjose.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "clusterd/daemon/auth/json_text.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define CLOCK_SKEW_S 60
#define USER_PREFIX "oidc:" /* keeps the names of local users free */

/* ---- the signature */

/* Returns the type of key for an algorithm, or NULL. With "none" and HMAC, others than the provider could sign. */
static const char *jwk_type_of_algorithm(const char *algorithm)
{
	static const char *const known[][2] = {{"RS256", "RSA"}, {"RS384", "RSA"}, {"RS512", "RSA"},
					       {"PS256", "RSA"}, {"PS384", "RSA"}, {"PS512", "RSA"},
					       {"ES256", "EC"},	 {"ES384", "EC"},  {"ES512", "EC"}};

	for (size_t i = 0; i < ARRAY_SIZE(known); i++)
		if (strcmp(known[i][0], algorithm) == 0)
			return known[i][1];
	return NULL;
}

static bool jwk_can_sign(const json_t *key)
{
	return (is_json_string_field_equal(key, "kty", "RSA") || is_json_string_field_equal(key, "kty", "EC")) &&
	       (is_json_string_field_equal(key, "use", "") || is_json_string_field_equal(key, "use", "sig"));
}

size_t oidc_token_count_signing_keys(const json_t *jwks)
{
	const json_t *key;
	size_t i, n = 0;

	json_array_foreach (json_object_get(jwks, "keys"), i, key)
		n += jwk_can_sign(key);
	return n;
}

static bool jwk_matches_jwt_header(const json_t *key, const json_t *header)
{
	const char *algorithm = get_json_string_field(header, "alg"), *id = get_json_string_field(header, "kid");

	return jwk_can_sign(key) && is_json_string_field_equal(key, "kty", jwk_type_of_algorithm(algorithm)) &&
	       (is_json_string_field_equal(key, "alg", "") || is_json_string_field_equal(key, "alg", algorithm)) &&
	       (!*id || is_json_string_field_equal(key, "kid", id));
}

/* Returns the claims, or NULL if the key has not signed them. */
static json_t *verify_jwt_with_key(const char *token, json_t *key)
{
	cjose_jwk_t *jwk = cjose_jwk_import_json(key, NULL);
	cjose_jws_t *jws = jwk ? cjose_jws_import(token, strlen(token), NULL) : NULL;
	json_t *claims = NULL;
	uint8_t *text;
	size_t len;

	if (jws && cjose_jws_verify(jws, jwk, NULL) && cjose_jws_get_plaintext(jws, &text, &len, NULL))
		claims = json_loadb((const char *)text, len, JSON_REJECT_DUPLICATES, NULL);
	if (jws)
		cjose_jws_release(jws);
	if (jwk)
		cjose_jwk_release(jwk);
	return claims;
}

static json_t *parse_jwt_header(const char *token)
{
	_cleanup_free_ uint8_t *text = NULL;
	size_t len = strcspn(token, ".");

	if (len == 0 || !cjose_base64url_decode(token, len, &text, &len, NULL))
		return NULL;
	return json_loadb((const char *)text, len, JSON_REJECT_DUPLICATES, NULL);
}

int oidc_token_verify_signature(const char *token, const json_t *jwks, json_t **ret_claims, struct err *err)
{
	json_t *header = parse_jwt_header(token), *key;
	int rc = 0;
	size_t i;

	*ret_claims = NULL;
	if (!jwk_type_of_algorithm(get_json_string_field(header, "alg")) || json_object_get(header, "crit") ||
	    json_object_get(header, "enc"))
		rc = err_set(err, EACCES,
			     "the ID token has the algorithm '%.20s': let the provider sign with RSA or ECDSA, and not "
			     "encrypt",
			     get_json_string_field(header, "alg"));
	json_array_foreach (json_object_get(jwks, "keys"), i, key)
		if (rc == 0 && !*ret_claims && jwk_matches_jwt_header(key, header))
			*ret_claims = verify_jwt_with_key(token, key);
	if (rc == 0 && !*ret_claims)
		rc = err_set(err, EACCES, "no key of the provider has signed the ID token");
	json_decref(header);
	return rc;
}

/* ---- the claims */

/* With several audiences, azp has to say for which of them the token was made. */
static bool jwt_audience_matches(const json_t *claims, const char *client)
{
	const json_t *audiences = json_object_get(claims, "aud"), *one;
	bool found = is_json_string_field_equal(claims, "aud", client);
	size_t i;

	json_array_foreach (audiences, i, one)
		found |= json_is_string(one) && strcmp(json_string_value(one), client) == 0;
	if (json_array_size(audiences) > 1 || json_object_get(claims, "azp"))
		return found && is_json_string_field_equal(claims, "azp", client);
	return found;
}

int oidc_token_check_claims(const json_t *claims, const Gantry__OidcProvider *p, const char *nonce, int64_t now_s,
			    struct err *err)
{
	if (!is_json_string_field_equal(claims, "iss", p->issuer))
		return err_set(err, EACCES, "the ID token is from another issuer, '%.200s'",
			       get_json_string_field(claims, "iss"));
	if (!jwt_audience_matches(claims, p->client_id))
		return err_set(err, EACCES, "the ID token is for another audience than the client '%s'", p->client_id);
	if (!is_json_string_field_equal(claims, "nonce", nonce))
		return err_set(err, EACCES, "the ID token has the nonce of another login");
	if (json_number_value(json_object_get(claims, "exp")) <= (double)(now_s - CLOCK_SKEW_S))
		return err_set(err, EACCES,
			       "the ID token has expired: compare the clocks of the provider and this host");
	if (json_number_value(json_object_get(claims, "nbf")) > (double)(now_s + CLOCK_SKEW_S))
		return err_set(err, EACCES,
			       "the ID token is not valid yet: compare the clocks of the provider and this host");
	if (!*get_json_string_field(claims, "sub") ||
	    strlen(get_json_string_field(claims, "sub")) > LIMIT_OIDC_NAME_CHARS)
		return err_set(err, EACCES, "the ID token has no valid subject");
	return 0;
}

json_t *oidc_token_claim(const json_t *claims, const char *name)
{
	size_t len = strcspn(name, ".");
	json_t *claim = json_object_get(claims, name);

	return claim || !name[len] ? claim : oidc_token_claim(json_object_getn(claims, name, len), name + len + 1);
}

/* The methods are those of RFC 8176. A code or a key alone is a single factor. */
static bool has_used_second_factor(const json_t *claims)
{
	static char *const known[] = {"pwd", "pin"}, *const owned[] = {"otp", "hwk", "swk", "sc", "sms"};
	bool knows = false, owns = false;
	const json_t *one;
	size_t i;

	json_array_foreach (json_object_get(claims, "amr"), i, one) {
		const char *method = json_string_value(one) ?: "";

		if (strcmp(method, "mfa") == 0)
			return true;
		knows |= pb_strings_contain(known, ARRAY_SIZE(known), method);
		owns |= pb_strings_contain(owned, ARRAY_SIZE(owned), method);
	}
	return knows && owns;
}

int oidc_token_user(const json_t *claims, const Gantry__OidcProvider *p, json_t **ret, struct err *err)
{
	const char *given = json_string_value(oidc_token_claim(claims, p->user_claim));
	json_t *claim = oidc_token_claim(claims, p->groups_claim), *groups, *one;
	char name[LIMIT_NAME_CHARS + 1];
	size_t i;

	if (!given || !*given)
		return err_set(err, EACCES,
			       "the provider has not sent the claim '%s': see --user-claim and --scopes of 'clusterctl "
			       "oidc set'",
			       p->user_claim);
	/* Entra does this for members of more than 200 groups. */
	if (!claim && json_object_get(json_object_get(claims, "_claim_names"), p->groups_claim))
		return err_set(err, EACCES,
			       "the provider has left out the groups: let it send only those that are assigned to this "
			       "client");
	snprintf(name, sizeof(name), USER_PREFIX "%s", given);
	for (char *c = name + strlen(USER_PREFIX); *c; c++)
		if (!isalnum((unsigned char)*c) && !strchr(".-+@", *c))
			*c = '_';
	groups = json_array();
	if (json_is_string(claim))
		json_array_append(groups, claim);
	json_array_foreach (claim, i, one)
		if (json_is_string(one))
			json_array_append(groups, one);
	*ret = json_pack("{s:s, s:s, s:o}", "subject", get_json_string_field(claims, "sub"), "name", name, "groups",
			 groups);
	if (has_used_second_factor(claims))
		json_object_set_new(*ret, "mfa", json_true());
	return 0;
}
