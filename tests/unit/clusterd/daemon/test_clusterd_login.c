/* Second factors and the OpenID provider at clusterd's socket, with a security key in software that can lie. */
#include "lib/cluster/settings.h"
#include "tests/unit/clusterd_api_fixture.h"

#include <cjose/base64.h>
#include <liboath/oath.h>
#include <openssl/sha.h>
#include <openssl/x509.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/oidc_client.h"
#include "clusterd/daemon/auth/totp.h"
#include "clusterd/daemon/auth/webauthn.h"
#include "lib/base/cleanup.h"

/* The secret of the examples in RFC 6238. */
#define RFC_BYTES "12345678901234567890"
#define RFC_SECRET "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
#define ORIGIN "https://console.example.com:8443"

/* ---- one-time codes */

static void test_totp_codes_match_rfc_vectors(void **state)
{
	assert_int_equal(totp_match_code(RFC_SECRET, "287082", 59000), 1);
	assert_int_equal(totp_match_code(RFC_SECRET, "081 804", 1111111109000), 37037036);
	assert_int_equal(totp_match_code(RFC_SECRET, "081804", 1111111139000), 37037036);
	assert_int_equal(totp_match_code(RFC_SECRET, "081804", 1111111079000), 37037036);
	assert_int_equal(totp_match_code(RFC_SECRET, "081804", 1111111140000), 0);
	assert_int_equal(totp_match_code(RFC_SECRET, "081804", 1111111049000), 0);
	assert_int_equal(totp_match_code(RFC_SECRET, "0818040", 1111111109000), 0);
	assert_int_equal(totp_match_code(RFC_SECRET, "08180", 1111111109000), 0);
	assert_false(totp_secret_ok("GEZDGNBV"));
}

/* Returns the code of so many steps from now; valid until the next call. */
static char *code_in(int steps)
{
	static char code[7];

	oath_hotp_generate(RFC_BYTES, strlen(RFC_BYTES), api__wall_ms() / 30000 + steps, 6, false,
			   OATH_HOTP_DYNAMIC_TRUNCATION, code);
	return code;
}

static void query_factors(struct client *c, const char *credential, Gantry__CtlFactors *body)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;

	m.body_case = GANTRY__CTL_MESSAGE__BODY_FACTORS;
	m.factors = body;
	request_as(c, credential, &m);
}

/* user: "" for the user of the credential. */
static void add_codes(struct client *c, const char *credential, const char *user)
{
	Gantry__CtlFactors add = GANTRY__CTL_FACTORS__INIT;

	add.verb = GANTRY__FACTOR_VERB__FACTOR_VERB_ADD;
	add.user = (char *)user;
	add.name = (char *)"phone";
	add.totp_secret = (char *)RFC_SECRET;
	add.code = code_in(0);
	query_factors(c, credential, &add);
}

/* Each login comes from another address, unless one is given. */
static void log_in(struct client *c, const char *address, const char *code, Gantry__KeyResponse *key)
{
	static int n;
	_cleanup_free_ char *other = str_printf("10.1.0.%d", ++n);
	Gantry__CtlLogin login = GANTRY__CTL_LOGIN__INIT;

	login.user = (char *)"anna";
	login.password = (char *)"right horse";
	login.address = address ? (char *)address : other;
	login.code = (char *)code;
	login.key = key;
	REQUEST(c, 1, LOGIN, login, &login);
}

static void start_with_codes(struct client *c)
{
	add_anna("viewer");
	open_unix(c);
	add_codes(c, "", "anna");
	assert_int_equal(result_of(c)->status, STATUS(OK));
}

static void test_totp_guessing_is_rate_limited_across_addresses(void **state)
{
	struct client c;

	start_with_codes(&c);
	for (int i = 0; i < LIMIT_TOTP_FAILURES; i++) {
		log_in(&c, NULL, "wrong", NULL);
		EXPECT_ERROR(&c, PERMISSION, "the code is wrong");
	}
	log_in(&c, NULL, code_in(1), NULL);
	EXPECT_ERROR(&c, PERMISSION, "too many wrong codes");
	drop_client(&c);
}

static void test_only_counted_codes_grow_the_log(void **state)
{
	Gantry__CtlLogin attacker = GANTRY__CTL_LOGIN__INIT;
	struct client c;
	uint64_t before;

	start_with_codes(&c);
	before = w.model.state->applied_index;
	attacker.user = attacker.password = attacker.code = (char *)"anna";
	REQUEST(&c, 1, LOGIN, login, &attacker);
	EXPECT_ERROR(&c, PERMISSION, "password is wrong");
	assert_int_equal(w.model.state->applied_index, before);
	for (int i = 0; i < LIMIT_TOTP_FAILURES + 3; i++) {
		log_in(&c, NULL, "wrong", NULL);
		EXPECT_ERROR(&c, PERMISSION, "wrong");
		w.model.state->access->users[0]->code_failed_ms = api__wall_ms(); /* the fixture's clock stands */
	}
	assert_int_equal(w.model.state->applied_index, before + LIMIT_TOTP_FAILURES);
	drop_client(&c);
}

/* Sends an empty request of each kind that needs a token. */
static void test_session_without_required_factor_can_only_enroll(void **state)
{
	static char *const others[] = {"login",	  "console_data", "console_close", "setup_request", "domain_act_more",
				       "present", "link",	  "who_am_i",	   "factors"};
	Gantry__Setting *required = PB_NEW(Gantry__Setting, gantry__setting__init);
	struct client c;

	add_anna("admin");
	required->key = GANTRY__SETTING_KEY__SETTING_REQUIRE_MFA;
	required->number = 1;
	settings_store_in_model(w.model.state, required);
	w.model.state->access->tokens[0]->session = true;
	w.model.state->access->tokens[0]->created_ms = api__wall_ms();
	for (unsigned i = 0; i < gantry__ctl_message__descriptor.n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &gantry__ctl_message__descriptor.fields[i];
		Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;

		if (!(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) ||
		    pb_strings_contain(others, ARRAY_SIZE(others), field->name))
			continue;
		m.body_case = field->id;
		m.propose = pb_unpack(field->descriptor, 0, (const uint8_t *)"");
		open_unix(&c);
		request_as(&c, SECRET, &m);
		EXPECT_ERROR(&c, PERMISSION, "requires a second factor");
		drop_client(&c);
		protobuf_c_message_free_unpacked(&m.propose->base, NULL);
	}
	open_unix(&c);
	add_codes(&c, SECRET, "anna");
	EXPECT_ERROR(&c, PERMISSION, "requires a second factor");
	add_codes(&c, SECRET, "");
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	add_codes(&c, SECRET, "anna");
	assert_int_equal(result_of(&c)->status, STATUS(EXISTS));
	drop_client(&c);
}

static void test_password_without_second_factor_does_not_reset_rate_limit(void **state)
{
	struct client c;

	start_with_codes(&c);
	for (int i = 0; i < LIMIT_LOGIN_FAILURES; i++) {
		log_in(&c, "10.2.0.1", "", NULL);
		assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_FACTOR_NEEDED);
	}
	log_in(&c, "10.2.0.1", "", NULL);
	EXPECT_ERROR(&c, RETRY, "too many logins");
	log_in(&c, NULL, code_in(1), NULL);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	drop_client(&c);
}

static void test_changing_second_factors_requires_recent_login(void **state)
{
	Gantry__Token *token;
	struct client c;

	add_anna("viewer");
	token = w.model.state->access->tokens[0];
	token->created_ms = api__wall_ms();
	open_unix(&c);
	add_codes(&c, SECRET, "");
	EXPECT_ERROR(&c, PERMISSION, "log in again");
	token->session = true;
	token->created_ms -= LIMIT_FACTOR_SESSION_MS + 1000;
	add_codes(&c, SECRET, "");
	EXPECT_ERROR(&c, PERMISSION, "log in again");
	add_codes(&c, SECRET, "anna");
	EXPECT_ERROR(&c, PERMISSION, "the right 'access'");
	add_codes(&c, "", "");
	EXPECT_ERROR(&c, NO_SUCH, "no user");
	token->created_ms = api__wall_ms();
	add_codes(&c, SECRET, "");
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	drop_client(&c);
}

/* Root's new password for anna gets into the log before the command that is being held. */
static void reset_password_first(void)
{
	Gantry__CmdUserSet set = GANTRY__CMD_USER_SET__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;

	UNTIL(w.n_held == 1);
	set.name = (char *)"anna";
	set.password_hash = crypt("other horse", "$y$j9T$F5Jx5fExrKuPp53xLKQ..1$");
	command.body_case = GANTRY__COMMAND__BODY_USER_SET;
	command.user_set = &set;
	command_now(&command);
	apply(&w.held[0].packed, w.held[0].cb, w.held[0].data);
}

static void test_password_change_ends_login_in_progress(void **state)
{
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	w.hold = true;
	log_in(&c, NULL, "", NULL);
	reset_password_first();
	EXPECT_ERROR(&c, PERMISSION, "has changed");
	drop_client(&c);
}

static void test_ended_session_cannot_undo_password_change(void **state)
{
	Gantry__CtlOwnPassword own = GANTRY__CTL_OWN_PASSWORD__INIT;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	struct client c;

	add_anna("viewer");
	w.model.state->access->tokens[0]->session = true;
	open_unix(&c);
	w.hold = true;
	own.password = (char *)"right horse";
	own.new_password = (char *)"a third horse";
	m.body_case = GANTRY__CTL_MESSAGE__BODY_OWN_PASSWORD;
	m.own_password = &own;
	request_as(&c, SECRET, &m);
	reset_password_first();
	assert_int_equal(result_of(&c)->status, STATUS(PERMISSION));
	drop_client(&c);
}

/* ---- security keys */

static void test_webauthn_relying_party_id_follows_origin(void **state)
{
	static const char *const cases[][3] = {
		{ORIGIN, ORIGIN, "console.example.com"},
		{"https://hosta.example.com:8443", "https://*.example.com:8443", "example.com"},
		{"https://hosta.lan", "https://hosta.lan", "hosta.lan"},
		{"https://hosta", "https://hosta", "hosta"},
		{"https://hostab.example.com", "https://hostab.example.com", "hostab.example.com"},
		{"https://*.example.com:8443"},
		{"https://10.0.0.1:8443"},
		{"https://[fd00::1]"},
		{"https://hosta.example.com/x"},
		{"http://hosta.example.com"},
		{"https://"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		_cleanup_free_ char *origin = webauthn_origin(&w.model, cases[i][0]);
		_cleanup_free_ char *rp_id = origin ? webauthn_rp_id(origin) : NULL;

		assert_string_equal(origin ?: "", cases[i][1] ?: "");
		assert_string_equal(rp_id ?: "", cases[i][2] ?: "");
	}
}

/* What the key and the browser say. Fields that are not set have the honest value. */
struct claim {
	const char *refusal; /* NULL: it is accepted */
	const char *type, *challenge, *origin, *rp_id;
	bool untouched, framed, other_key;
	uint8_t counter;
};

static Gantry__KeyResponse *respond(EVP_PKEY *key, const char *challenge, const struct claim *claim)
{
	Gantry__KeyResponse *r = PB_NEW(Gantry__KeyResponse, gantry__key_response__init);
	const char *rp_id = claim->rp_id ?: "console.example.com";
	uint8_t data[56 + SHA256_DIGEST_LENGTH] = {
		[32] = 0x40 | !claim->untouched, [36] = claim->counter, [54] = 1, 'k'};
	uint8_t signature[512], *der = NULL;
	_cleanup_free_ char *encoded = NULL, *client = NULL;
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	size_t len;

	challenge = claim->challenge ?: challenge;
	cjose_base64url_encode((const uint8_t *)challenge, strlen(challenge), &encoded, &len, NULL);
	client = str_printf("{\"type\": \"%s\", \"challenge\": \"%s\", \"origin\": \"%s\", \"crossOrigin\": %s}",
			    claim->type ?: "webauthn.get", encoded, claim->origin ?: ORIGIN,
			    claim->framed ? "true" : "false");
	SHA256((const uint8_t *)rp_id, strlen(rp_id), data);
	SHA256((const uint8_t *)client, strlen(client), data + 56);
	len = sizeof(signature);
	EVP_DigestSignInit(context, NULL, EVP_PKEY_is_a(key, "ED25519") ? NULL : EVP_sha256(), NULL, key);
	assert_int_equal(EVP_DigestSign(context, signature, &len, data, sizeof(data)), 1);
	EVP_MD_CTX_free(context);
	pb_set_bytes(&r->id, "k", 1);
	pb_set_bytes(&r->client_data, client, strlen(client));
	pb_set_bytes(&r->authenticator_data, data, 56);
	pb_set_bytes(&r->signature, signature, len);
	len = (size_t)i2d_PUBKEY(key, &der);
	pb_set_bytes(&r->public_key, der, len);
	OPENSSL_free(der);
	return r;
}

static void add_key(struct client *c, EVP_PKEY *key)
{
	Gantry__CtlFactors body = GANTRY__CTL_FACTORS__INIT;

	body.verb = GANTRY__FACTOR_VERB__FACTOR_VERB_OFFER;
	body.user = (char *)"anna";
	body.name = (char *)"key";
	body.origin = (char *)ORIGIN;
	query_factors(c, "", &body);
	body.verb = GANTRY__FACTOR_VERB__FACTOR_VERB_ADD;
	body.key = respond(key, next_reply(c)->factor_offer->challenge,
			   &(struct claim){.type = "webauthn.create", .counter = 3});
	query_factors(c, "", &body);
	gantry__key_response__free_unpacked(body.key, NULL);
}

static void sign_in(struct client *c, EVP_PKEY *key, const struct claim *claim)
{
	Gantry__KeyResponse *r;

	log_in(c, NULL, "", NULL);
	r = respond(key, next_reply(c)->factor_needed->challenge, claim);
	log_in(c, NULL, "", r);
	if (claim->refusal) {
		EXPECT_ERROR(c, PERMISSION, claim->refusal);
	} else {
		assert_int_equal(next_reply(c)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
		log_in(c, NULL, "", r);
		EXPECT_ERROR(c, PERMISSION, "used already");
	}
	gantry__key_response__free_unpacked(r, NULL);
}

static void test_webauthn_assertion_is_single_use_and_origin_bound(void **state)
{
	static const struct claim claims[] = {
		{"wrong type", .type = "webauthn.create", .counter = 4},
		{"too old", .challenge = "guessed", .counter = 4},
		{"another origin", .origin = "https://console.example.com:444", .counter = 4},
		{"another origin", .origin = "https://hosta.console.example.com:8443", .counter = 4},
		{"another origin", .framed = true, .counter = 4},
		{"another site", .rp_id = "example.com", .counter = 4},
		{"touched", .untouched = true, .counter = 4},
		{"signature is wrong", .other_key = true, .counter = 4},
		{"counter went back", .counter = 3},
		{NULL, .counter = 4},
		{"counter went back", .counter = 4},
	};
	EVP_PKEY *key = EVP_EC_gen("P-256"), *other = EVP_EC_gen("P-256");
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	add_key(&c, key);
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	for (size_t i = 0; i < ARRAY_SIZE(claims); i++)
		sign_in(&c, claims[i].other_key ? other : key, &claims[i]);
	EVP_PKEY_free(key);
	EVP_PKEY_free(other);
	drop_client(&c);
}

static void test_webauthn_accepts_eddsa_and_rsa_but_no_weak_keys(void **state)
{
	EVP_PKEY *keys[] = {EVP_RSA_gen(1024), EVP_RSA_gen(2048), EVP_PKEY_Q_keygen(NULL, NULL, "ED25519")};
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	add_key(&c, keys[0]);
	EXPECT_ERROR(&c, PERMISSION, "does not sign with");
	for (size_t i = 1; i < ARRAY_SIZE(keys); i++) {
		add_key(&c, keys[i]);
		assert_int_equal(result_of(&c)->status, STATUS(OK));
		sign_in(&c, keys[i], &(struct claim){.counter = 4});
		PB_REMOVE(w.model.state->access->users[0], factors, 0);
	}
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		EVP_PKEY_free(keys[i]);
	drop_client(&c);
}

/* ---- the OpenID provider */

/* The processes never answer (main()), and clusterd ends while they run (tear_down()). */
static void test_hung_oidc_provider_is_bounded_and_spares_local_login(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdOidcSet set = GANTRY__CMD_OIDC_SET__INIT;
	Gantry__OidcProvider provider = GANTRY__OIDC_PROVIDER__INIT;
	Gantry__CtlLogin login = GANTRY__CTL_LOGIN__INIT;
	Gantry__OidcLogin oidc = GANTRY__OIDC_LOGIN__INIT;
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	login.oidc = &oidc;
	login.address = (char *)"10.2.0.1";
	oidc.redirect_uri = (char *)ORIGIN;
	REQUEST(&c, 1, LOGIN, login, &login);
	EXPECT_ERROR(&c, NO_SUCH, "no OpenID provider");
	provider.issuer = provider.client_id = (char *)"https://idp";
	set.provider = &provider;
	command.body_case = GANTRY__COMMAND__BODY_OIDC_SET;
	command.oidc_set = &set;
	command_now(&command);
	for (int i = 0; i <= LIMIT_OIDC_ORIGIN_RUNS; i++)
		REQUEST(&c, 1, LOGIN, login, &login);
	EXPECT_ERROR(&c, RETRY, "too many logins at the OpenID provider");
	log_in(&c, login.address, "", NULL);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	drop_client(&c);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_totp_codes_match_rfc_vectors),
		T(test_totp_guessing_is_rate_limited_across_addresses),
		T(test_only_counted_codes_grow_the_log),
		T(test_session_without_required_factor_can_only_enroll),
		T(test_password_without_second_factor_does_not_reset_rate_limit),
		T(test_changing_second_factors_requires_recent_login),
		T(test_password_change_ends_login_in_progress),
		T(test_ended_session_cannot_undo_password_change),
		T(test_webauthn_relying_party_id_follows_origin),
		T(test_webauthn_assertion_is_single_use_and_origin_bound),
		T(test_webauthn_accepts_eddsa_and_rsa_but_no_weak_keys),
		T(test_hung_oidc_provider_is_bounded_and_spares_local_login),
	};

	if (argc == 2 && strcmp(argv[1], OIDC_CLIENT_ARGUMENT) == 0)
		return (int)sleep(LIMIT_OIDC_RUN_MS / 1000);
	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
