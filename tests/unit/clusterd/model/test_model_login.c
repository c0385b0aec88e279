/* Second factors, the OpenID provider and its users in the model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/model/access/access.h"
#include "lib/base/limits.h"
#include "tests/unit/model_fixture.h"

#define HASH "'hash': '0123456789012345678901234567890123456789012345678901234567890123'"
#define SESSION(name, user, more)                                                                                      \
	"{'token_create': {'token': {'name': '" name "', 'user': '" user "', 'session': true, " HASH                   \
	"}, 'valid_ms': 99999" more "}}"
#define WITH(name, counter) ", 'factor': {'name': '" name "', 'counter': " #counter "}"
#define ADD(user, factor) "{'second_factor_create': {'user': '" user "', 'session': 'own', 'factor': {" factor "}}}"
#define PROVIDER(issuer) "{'oidc_set': {'provider': {'issuer': '" issuer "', 'client_id': 'gantry'}}}"
#define LOGIN(subject, name, groups)                                                                                   \
	"{'oidc_user_admit': {'issuer': 'https://idp', 'subject': '" subject "', " USER(name, groups) "}}"
#define USER(name, groups) "'name': '" name "', 'groups': [" groups "]"

static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'user_set': {'name': 'anna', 'is_new': true}}");
	fixture_ok(f, PROVIDER("https://idp"));
	fixture_ok(f, "{'grant_set': {'group': 'ops', 'grant': {'role': 'operator'}}}");
	fixture_ok(f, "{'grant_set': {'group': '/All Staff', 'grant': {'role': 'viewer'}}}");
}

static bool may(const struct fixture *f, const char *user, enum right right)
{
	return access_check(&f->m, access_find_user(&f->m, user), right, &(struct access_object){0}, NULL) == 0;
}

/* Two hosts may have verified the same code before either knows of the other. */
static void test_totp_code_creates_only_one_session(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, ADD("anna", "'name': 'phone', 'totp_secret': 'AAAA', 'counter': 7"));
	fixture_refused(&f, STATUS(PERMISSION), "log in again", SESSION("a", "anna", ""));
	fixture_refused(&f, STATUS(PERMISSION), "log in again", SESSION("a", "anna", WITH("other", 8)));
	fixture_refused(&f, STATUS(PERMISSION), "just used", SESSION("a", "anna", WITH("phone", 7)));
	fixture_ok(&f, SESSION("a", "anna", WITH("phone", 9)));
	fixture_refused(&f, STATUS(PERMISSION), "just used", SESSION("b", "anna", WITH("phone", 9)));
	fixture_refused(&f, STATUS(PERMISSION), "just used", SESSION("b", "anna", WITH("phone", 8)));
	fixture_refused(&f, STATUS(EXISTS), "'phone' already", ADD("anna", "'name': 'again', 'totp_secret': 'AAAA'"));
	fixture_end(&f);
}

/* Many hosts have checked a code before any of them knows of the pause. */
static void test_wrong_codes_are_counted_cluster_wide(void **state)
{
	static const char wrong[] = "{'second_factor_fail': {'user': 'anna'}}";
	struct fixture f;

	start(&f);
	fixture_ok(&f, ADD("anna", "'name': 'phone', 'totp_secret': 'AAAA'"));
	for (int i = 0; i < LIMIT_TOTP_FAILURES; i++)
		fixture_ok(&f, wrong);
	fixture_refused(&f, STATUS(PERMISSION), "too many wrong codes", wrong);
	fixture_refused(&f, STATUS(PERMISSION), "too many wrong codes", SESSION("a", "anna", WITH("phone", 9)));
	f.time_ms += LIMIT_TOTP_PAUSE_MS;
	fixture_ok(&f, wrong);
	f.time_ms += LIMIT_TOTP_PAUSE_MS;
	fixture_refused(&f, STATUS(PERMISSION), "too many wrong codes", wrong);
	f.time_ms += LIMIT_TOTP_PAUSE_MS;
	fixture_ok(&f, SESSION("a", "anna", WITH("phone", 9)));
	for (int i = 0; i < LIMIT_TOTP_FAILURES; i++)
		fixture_ok(&f, wrong);
	fixture_ok(&f, "{'user_set': {'name': 'anna'}}");
	fixture_ok(&f, SESSION("b", "anna", WITH("phone", 10)));
	fixture_end(&f);
}

static void test_requiring_mfa_ends_only_sessions_without_second_factor(void **state)
{
	const Gantry__Access *access;
	struct fixture f;

	start(&f);
	access = f.m.state->access;
	fixture_ok(&f, "{'user_set': {'name': 'paul', 'is_new': true, 'password_hash': 'pam'}}");
	fixture_ok(&f, LOGIN("1", "oidc:olga", "'ops'"));
	fixture_ok(&f, "{'token_create': {'token': {'name': 'script', 'user': 'paul', " HASH "}, 'valid_ms': 99999}}");
	fixture_ok(&f, SESSION("own", "anna", ""));
	fixture_ok(&f, ADD("anna", "'name': 'phone', 'totp_secret': 'AAAA'"));
	fixture_ok(&f, SESSION("olga", "oidc:olga", ""));
	fixture_ok(&f, SESSION("paul", "paul", ""));
	assert_int_equal(fixture_set(&f, "require-mfa", "local"), 0);
	assert_int_equal(access->n_tokens, 3);
	assert_string_equal(access->tokens[2]->name, "olga");
	assert_int_equal(fixture_set(&f, "require-mfa", "all"), 0);
	assert_int_equal(access->n_tokens, 2);
	fixture_ok(&f, "{'second_factor_delete': {'user': 'anna', 'name': 'phone'}}");
	assert_int_equal(access->n_tokens, 1);
	assert_string_equal(access->tokens[0]->name, "script");
	fixture_refused(&f, STATUS(PERMISSION), "confirmed none", SESSION("olga", "oidc:olga", ""));
	fixture_ok(&f, "{'token_create': {'token': {'name': 'olga', 'user': 'oidc:olga', 'session': true, 'oidc_mfa': "
		       "true, " HASH "}, 'valid_ms': 99999}}");
	fixture_end(&f);
}

static void test_login_on_host_with_clock_ahead_keeps_api_tokens(void **state)
{
	static const char script[] =
		"{'token_create': {'token': {'name': 'script', 'user': 'anna', " HASH "}, 'valid_ms': 86400000}}";
	struct fixture f;

	start(&f);
	fixture_ok(&f, script);
	f.time_ms += 2 * 86400000;
	fixture_ok(&f, SESSION("own", "anna", ""));
	assert_string_equal(f.m.state->access->tokens[0]->name, "script");
	fixture_ok(&f, script);
	assert_int_equal(f.m.state->access->n_tokens, 2);
	fixture_end(&f);
}

static void test_webauthn_counter_is_optional_but_must_not_decrease(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, ADD("anna", "'name': 'key', 'key_id': '01', 'public_key': '02', 'origin': 'https://a'"));
	fixture_ok(&f, SESSION("a", "anna", WITH("key", 0)));
	fixture_ok(&f, SESSION("b", "anna", WITH("key", 0)));
	fixture_ok(&f, SESSION("c", "anna", WITH("key", 5)));
	fixture_refused(&f, STATUS(PERMISSION), "just used", SESSION("d", "anna", WITH("key", 0)));
	fixture_end(&f);
}

static void test_new_second_factor_is_validated_and_ends_other_sessions(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(BAD_DATA), "needs a secret", ADD("anna", "'name': 'x'"));
	fixture_refused(&f, STATUS(BAD_DATA), "name of a second", ADD("anna", "'name': 'a/b', 'totp_secret': 'A'"));
	fixture_refused(&f, STATUS(NO_SUCH), "no user", ADD("otto", "'name': 'x', 'totp_secret': 'A'"));
	fixture_ok(&f, SESSION("own", "anna", ""));
	fixture_ok(&f, SESSION("thief", "anna", ""));
	for (int i = 0; i < LIMIT_FACTORS; i++)
		fixture_okf(&f, ADD("anna", "'name': 'f%d', 'totp_secret': 'A%d'"), i, i);
	fixture_refused(&f, STATUS(CONSTRAINT), "limit", ADD("anna", "'name': 'x', 'totp_secret': 'B'"));
	fixture_ok(&f, "{'second_factor_delete': {'user': 'anna', 'name': 'f3'}}");
	fixture_refused(&f, STATUS(NO_SUCH), "no second factor",
			"{'second_factor_delete': {'user': 'anna', 'name': 'f3'}}");
	assert_int_equal(access_find_user(&f.m, "anna")->n_factors, LIMIT_FACTORS - 1);
	assert_int_equal(f.m.state->access->n_tokens, 1);
	assert_string_equal(f.m.state->access->tokens[0]->name, "own");
	fixture_ok(&f, "{'second_factor_delete': {'user': 'anna'}}");
	assert_int_equal(access_find_user(&f.m, "anna")->n_factors + f.m.state->access->n_tokens, 0);
	fixture_end(&f);
}

static void test_oidc_login_refreshes_group_roles(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, LOGIN("1", "oidc:olga", "'guests'"));
	assert_null(access_find_user(&f.m, "oidc:olga"));
	fixture_ok(&f, LOGIN("1", "oidc:olga", "'ops', '/All Staff'"));
	assert_true(may(&f, "oidc:olga", RIGHT_OPERATE));
	fixture_ok(&f, LOGIN("1", "oidc:renamed", "'/All Staff'"));
	assert_true(may(&f, "oidc:olga", RIGHT_VIEW) && !may(&f, "oidc:olga", RIGHT_OPERATE));
	fixture_ok(&f, SESSION("a", "oidc:olga", ""));
	fixture_ok(&f, "{'grant_set': {'group': '/All Staff', 'grant': {'role': 'viewer'}, 'take': true}}");
	assert_false(may(&f, "oidc:olga", RIGHT_VIEW));
	fixture_ok(&f, "{'grant_set': {'user': 'oidc:olga', 'grant': {'role': 'scraper'}}}");
	fixture_ok(&f, LOGIN("1", "oidc:olga", ""));
	assert_true(may(&f, "oidc:olga", RIGHT_METRICS));
	fixture_ok(&f, "{'grant_set': {'user': 'oidc:olga', 'grant': {'role': 'scraper'}, 'take': true}}");
	fixture_ok(&f, LOGIN("1", "oidc:olga", ""));
	assert_null(access_find_user(&f.m, "oidc:olga"));
	assert_int_equal(f.m.state->access->n_tokens, 0);
	fixture_end(&f);
}

static void test_oidc_users_are_bound_to_their_provider(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, LOGIN("1", "oidc:olga", "'ops'"));
	fixture_refused(&f, STATUS(PERMISSION), "another identity", LOGIN("2", "oidc:olga", "'ops'"));
	fixture_refused(&f, STATUS(PERMISSION), "another identity", LOGIN("2", "anna", "'ops'"));
	fixture_refused(&f, STATUS(PERMISSION), "subject", LOGIN("", "anna", "'ops'"));
	fixture_refused(&f, STATUS(CONSTRAINT), "a password",
			"{'user_set': {'name': 'oidc:olga', 'password_hash': 'x'}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "API tokens",
			"{'token_create': {'token': {'name': 't', 'user': 'oidc:olga', " HASH "}, 'valid_ms': 1}}");
	fixture_ok(&f, PROVIDER("https://idp"));
	assert_non_null(access_find_oidc_user(&f.m, "1"));
	fixture_ok(&f, PROVIDER("https://other"));
	assert_null(access_find_oidc_user(&f.m, "1"));
	fixture_refused(&f, STATUS(PERMISSION), "has changed", LOGIN("1", "oidc:olga", "'ops'"));
	fixture_ok(&f, PROVIDER("https://idp"));
	fixture_ok(&f, LOGIN("1", "oidc:olga", "'ops'"));
	fixture_ok(&f, "{'oidc_delete': {}}");
	assert_int_equal(f.m.state->access->n_users, 1);
	fixture_end(&f);
}

static void test_invalid_oidc_providers_and_grants_are_rejected(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(BAD_DATA), "issuer", PROVIDER("http://idp"));
	fixture_refused(&f, STATUS(BAD_DATA), "issuer", PROVIDER("https://"));
	fixture_refused(&f, STATUS(BAD_DATA), "issuer", PROVIDER("https://idp?a"));
	fixture_refused(&f, STATUS(BAD_DATA), "client ID", "{'oidc_set': {'provider': {'issuer': 'https://a'}}}");
	fixture_refused(&f, STATUS(BAD_DATA), "PEM",
			"{'oidc_set': {'provider': {'issuer': 'https://a', 'client_id': 'a', 'ca': '00'}}}");
	fixture_refused(&f, STATUS(BAD_DATA), "either",
			"{'grant_set': {'user': 'anna', 'group': 'ops', 'grant': {'role': 'admin'}}}");
	fixture_refused(&f, STATUS(BAD_DATA), "one line",
			"{'grant_set': {'group': 'a\\nb', 'grant': {'role': 'admin'}}}");
	fixture_refused(&f, STATUS(NO_SUCH), "does not have",
			"{'grant_set': {'group': 'ops', 'grant': {'role': 'admin'}, 'take': true}}");
	fixture_ok(&f, "{'role_create': {'role': {'name': 'desk', 'rights': ['view']}}}");
	fixture_ok(&f, "{'grant_set': {'group': 'ops', 'grant': {'role': 'desk'}}}");
	fixture_refused(&f, STATUS(CONSTRAINT), "still granted to group 'ops'", "{'role_delete': {'name': 'desk'}}");
	fixture_end(&f);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_totp_code_creates_only_one_session),
		cmocka_unit_test(test_wrong_codes_are_counted_cluster_wide),
		cmocka_unit_test(test_requiring_mfa_ends_only_sessions_without_second_factor),
		cmocka_unit_test(test_login_on_host_with_clock_ahead_keeps_api_tokens),
		cmocka_unit_test(test_webauthn_counter_is_optional_but_must_not_decrease),
		cmocka_unit_test(test_new_second_factor_is_validated_and_ends_other_sessions),
		cmocka_unit_test(test_oidc_login_refreshes_group_roles),
		cmocka_unit_test(test_oidc_users_are_bound_to_their_provider),
		cmocka_unit_test(test_invalid_oidc_providers_and_grants_are_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
