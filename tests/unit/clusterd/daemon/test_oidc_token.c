/* ID tokens of a thief: each differs in one point from a token that is accepted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cjose/cjose.h>
#include <cmocka.h>
#include <string.h>

#include "clusterd/daemon/auth/oidc_token.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define NOW_S 1000000
#define GOOD "{'iss': 'https://idp', 'aud': 'gantry', 'nonce': 'n', 'exp': 1000300, 'sub': '7', 'name': 'olga'}"

static Gantry__OidcProvider provider = GANTRY__OIDC_PROVIDER__INIT;
static cjose_jwk_t *rsa, *ec, *attacker;
static json_t *jwks;

/* The text has ' for ". */
static json_t *parse(const char *text)
{
	_cleanup_free_ char *copy = str_dup(text);

	for (char *quote; (quote = strchr(copy, '\''));)
		*quote = '"';
	return json_loads(copy, 0, NULL);
}

static void publish(const cjose_jwk_t *key)
{
	_cleanup_free_ char *text = cjose_jwk_to_json(key, false, NULL);

	json_array_append_new(json_object_get(jwks, "keys"), json_loads(text, 0, NULL));
}

static int set_up(void **state)
{
	provider.issuer = (char *)"https://idp";
	provider.client_id = (char *)"gantry";
	provider.user_claim = (char *)"name";
	rsa = cjose_jwk_create_RSA_random(2048, NULL, 0, NULL);
	ec = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	attacker = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
	cjose_jwk_set_kid(ec, "ec", 2, NULL);
	jwks = parse("{'keys': [{'kty': 'oct', 'k': 'YSBzaGFyZWQgc2VjcmV0IG9mIDMyIGJ5dGVzIC4uLi4'}]}");
	publish(ec);
	publish(rsa);
	return 0;
}

static int tear_down(void **state)
{
	cjose_jwk_release(rsa);
	cjose_jwk_release(ec);
	cjose_jwk_release(attacker);
	json_decref(jwks);
	return 0;
}

/* Returns the good claims with these changes; null removes one. */
static json_t *claims_with(const char *changes)
{
	json_auto_t *more = parse(changes);
	json_t *claims = parse(GOOD), *value;
	const char *key;

	json_object_foreach (more, key, value)
		if (json_is_null(value))
			json_object_del(claims, key);
		else
			json_object_set(claims, key, value);
	return claims;
}

static char *sign(const cjose_jwk_t *key, const char *header_text, const char *changes)
{
	json_auto_t *claims = claims_with(changes), *header = parse(header_text);
	_cleanup_free_ char *text = json_dumps(claims, 0);
	cjose_jws_t *jws = cjose_jws_sign(key, header, (const uint8_t *)text, strlen(text), NULL);
	const char *compact;
	char *token;

	assert_true(jws && cjose_jws_export(jws, &compact, NULL));
	token = str_dup(compact);
	cjose_jws_release(jws);
	return token;
}

/* Takes the token. why: NULL if it has to be accepted. */
static void expect(char *token, const char *why)
{
	json_auto_t *claims = NULL;
	struct err err = {0};
	int rc = oidc_token_verify_signature(token, jwks, &claims, &err);

	if (rc == 0)
		rc = oidc_token_check_claims(claims, &provider, "n", NOW_S, &err);
	free(token);
	if ((rc < 0) != (why != NULL) || (why && !strstr(err.text, why)))
		fail_msg("expected '%s', got '%s'", why ?: "", err.text);
}

static void test_id_token_must_be_signed_by_provider_key(void **state)
{
	cjose_jwk_t *shared = cjose_jwk_import_json(json_array_get(json_object_get(jwks, "keys"), 0), NULL);
	_cleanup_free_ char *good = sign(rsa, "{'alg': 'RS256'}", "{}"),
			    *other = sign(rsa, "{'alg': 'RS256'}", "{'sub': '8'}");

	assert_int_equal(oidc_token_count_signing_keys(jwks), 2);
	expect(str_dup(good), NULL);
	expect(sign(rsa, "{'alg': 'PS256'}", "{}"), NULL);
	expect(sign(ec, "{'alg': 'ES256', 'kid': 'ec'}", "{}"), NULL);
	expect(sign(ec, "{'alg': 'ES256', 'kid': 'old'}", "{}"), "no key");
	expect(sign(attacker, "{'alg': 'ES256', 'kid': 'ec'}", "{}"), "no key");
	expect(str_printf("%.*s%s", (int)(strrchr(other, '.') - other), other, strrchr(good, '.')), "no key");
	expect(sign(shared, "{'alg': 'HS256'}", "{}"), "algorithm 'HS256'");
	expect(str_printf("eyJhbGciOiJub25lIn0%.*s.", (int)(strrchr(good, '.') - strchr(good, '.')), strchr(good, '.')),
	       "algorithm 'none'");
	expect(sign(rsa, "{'alg': 'RS256', 'crit': ['x']}", "{}"), "algorithm");
	expect(str_dup(""), "algorithm");
	cjose_jwk_release(shared);
}

static void test_id_token_is_bound_to_issuer_audience_and_login(void **state)
{
	static const char *const cases[][2] = {
		{"{'iss': 'https://idp/'}", "another issuer"},
		{"{'iss': null}", "another issuer"},
		{"{'aud': 'wiki'}", "another audience"},
		{"{'aud': null}", "another audience"},
		{"{'aud': ['gantry']}", NULL},
		{"{'aud': ['wiki', 'gantry']}", "another audience"},
		{"{'aud': ['wiki', 'gantry'], 'azp': 'gantry'}", NULL},
		{"{'aud': 'wiki', 'azp': 'gantry'}", "another audience"},
		{"{'azp': 'wiki'}", "another audience"},
		{"{'nonce': 'm'}", "nonce"},
		{"{'nonce': null}", "nonce"},
		{"{'exp': 999970}", NULL},
		{"{'exp': 999940}", "expired"},
		{"{'exp': null}", "expired"},
		{"{'nbf': 1000100}", "not valid yet"},
		{"{'sub': null}", "subject"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		expect(sign(ec, "{'alg': 'ES256'}", cases[i][0]), cases[i][1]);
}

static void test_oidc_name_and_group_claims_are_parsed(void **state)
{
	static const char *const cases[][3] = {
		{"groups", "{'groups': ['/ops', 7]}", "\"oidc:olga\", \"groups\": [\"/ops\"]"},
		{"groups", "{'groups': 'ops', 'name': 'O. K:#@x.org'}", "\"oidc:O._K__@x.org\", \"groups\": [\"ops\"]"},
		{"realm_access.roles", "{'realm_access': {'roles': ['ops']}}", "[\"ops\"]"},
		{"https://x.org/groups", "{'https://x.org/groups': ['ops']}", "[\"ops\"]"},
		{"groups", "{}", "[]"},
		{"groups", "{'_claim_names': {'groups': 'src1'}}", "left out the groups"},
		{"groups", "{'name': null}", "claim 'name'"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		json_auto_t *claims = claims_with(cases[i][1]), *user = NULL;
		_cleanup_free_ char *text = NULL;
		struct err err = {0};

		provider.groups_claim = (char *)cases[i][0];
		text = oidc_token_user(claims, &provider, &user, &err) == 0 ? json_dumps(user, 0) : str_dup(err.text);
		if (!strstr(text, cases[i][2]))
			fail_msg("%s: %s", cases[i][1], text);
	}
}

static void test_second_factor_is_taken_from_amr_claim(void **state)
{
	static const char *const methods[] = {"['mfa']", "['otp', 'pwd']", "['pwd']", "['otp']", "[7]", "null"};

	for (size_t i = 0; i < ARRAY_SIZE(methods); i++) {
		_cleanup_free_ char *more = str_printf("{'preferred_username': 'olga', 'amr': %s}", methods[i]);
		json_auto_t *claims = claims_with(more), *user = NULL;

		assert_int_equal(oidc_token_user(claims, &provider, &user, NULL), 0);
		assert_int_equal(json_is_true(json_object_get(user, "mfa")), i < 2);
	}
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_id_token_must_be_signed_by_provider_key),
		cmocka_unit_test(test_id_token_is_bound_to_issuer_audience_and_login),
		cmocka_unit_test(test_oidc_name_and_group_claims_are_parsed),
		cmocka_unit_test(test_second_factor_is_taken_from_amr_claim),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
