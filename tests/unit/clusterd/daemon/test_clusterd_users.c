/* Passwords and tokens that clusterd makes for its clients, and what a thief of a token or a session gets. */
#include "tests/unit/clusterd_api_fixture.h"

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/request_queue.h"
#include "lib/base/cleanup.h"
#include "lib/rpc/password.h"
#include "lib/pb/pbjson.h"

#define OWN_PASSWORD(current) "{'own_password': {'password': '" current "', 'new_password': 'other horse'}}"
#define OWN_TOKEN(more) "{'own_token': {'password': 'right horse', " more "}}"

/* text: a CtlMessage in JSON, with ' for ". */
static void send_as(struct client *c, const char *credential, const char *text)
{
	_cleanup_free_ char *copy = str_dup(text);
	ProtobufCMessage *m = NULL;
	struct err err = {0};
	json_t *json;

	for (char *quote; (quote = strchr(copy, '\''));)
		*quote = '"';
	json = json_loads(copy, 0, NULL);
	if (pbjson_to_message(json, &gantry__ctl_message__descriptor, &m, &err) < 0)
		fail_msg("%s: %s", text, err.text);
	pb_set_string(&((Gantry__CtlMessage *)m)->credential, credential);
	send_to_api(c, 1, (Gantry__CtlMessage *)m);
	protobuf_c_message_free_unpacked(m, NULL);
	json_decref(json);
}

static void expect_refusal(struct client *c, Gantry__Status status, const char *part)
{
	const Gantry__CtlMessage *a = next_reply(c);
	bool error = a->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR;

	assert_true(error || a->body_case == GANTRY__CTL_MESSAGE__BODY_RESULT);
	assert_int_equal(error ? a->error->status : a->result->result->status, status);
	if (!strstr(error ? a->error->text : a->result->result->text, part))
		fail_msg("%s", error ? a->error->text : a->result->result->text);
}

static void log_in_anna(struct client *c, const char *role)
{
	add_anna(role);
	w.model.state->access->tokens[0]->session = true;
	open_unix(c);
}

static bool has_password(const char *user, const char *password)
{
	return password_matches_hash(password, access_find_user(&w.model, user)->password_hash);
}

static void test_password_change_requires_current_password(void **state)
{
	struct client c;

	log_in_anna(&c, "viewer");
	send_as(&c, SECRET, OWN_PASSWORD("wrong horse"));
	expect_refusal(&c, STATUS(PERMISSION), "your current password is wrong");
	assert_true(has_password("anna", "right horse"));
	send_as(&c, SECRET, OWN_PASSWORD("right horse"));
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	assert_true(has_password("anna", "other horse"));
	assert_int_equal(w.model.state->access->n_tokens, 0);
	drop_client(&c);
}

static void test_session_cannot_be_used_to_guess_the_password(void **state)
{
	struct client c;

	log_in_anna(&c, "viewer");
	for (int i = 0; i < LIMIT_LOGIN_FAILURES; i++) {
		send_as(&c, SECRET, "{'own_token': {'password': 'wrong horse', 'name': 't'}}");
		expect_refusal(&c, STATUS(PERMISSION), "is wrong");
	}
	send_as(&c, SECRET, OWN_PASSWORD("right horse"));
	expect_refusal(&c, STATUS(RETRY), "wait a minute");
	assert_int_equal(w.n_proposed, 0);
	drop_client(&c);
}

static void test_token_cannot_create_tokens_and_pam_user_cannot_change_password(void **state)
{
	struct client c;

	add_anna("viewer");
	open_unix(&c);
	send_as(&c, SECRET, OWN_TOKEN("'name': 't'"));
	expect_refusal(&c, STATUS(PERMISSION), "a token is not enough");
	w.model.state->access->tokens[0]->session = true;
	pb_set_string(&w.model.state->access->users[0]->password_hash, CREDENTIAL_BY_PAM);
	send_as(&c, SECRET, OWN_PASSWORD("right horse"));
	expect_refusal(&c, STATUS(PERMISSION), "stores no password");
	send_as(&c, "", OWN_PASSWORD("right horse"));
	expect_refusal(&c, STATUS(USAGE), "root is not a user");
	assert_int_equal(w.n_proposed, 0);
	drop_client(&c);
}

static void test_self_service_tokens_are_limited_in_count_and_lifetime(void **state)
{
	Gantry__Access *access;
	char hash[CREDENTIAL_HEX + 1];
	const Gantry__CtlTokenMade *made;
	struct client c;

	log_in_anna(&c, "viewer");
	access = w.model.state->access;
	send_as(&c, SECRET, OWN_TOKEN("'name': 't', 'days': 366"));
	expect_refusal(&c, STATUS(BAD_DATA), "at most 365 days");
	send_as(&c, SECRET, OWN_TOKEN("'name': 't'"));
	made = next_reply(&c)->token_made;
	assert_string_equal(made->name, "anna.t");
	credential_hash(made->token, hash);
	assert_string_equal(access_find_token(&w.model, hash)->user, "anna");
	assert_int_equal(access->tokens[1]->expires_ms - access->tokens[1]->created_ms, 90 * CREDENTIAL_DAY_MS);
	access->tokens[1]->expires_ms = UINT64_MAX;
	for (int i = 1; i < LIMIT_OWN_TOKENS; i++)
		PB_APPEND(access, tokens, pb_clone(access->tokens[1]));
	send_as(&c, SECRET, OWN_TOKEN("'name': 'more'"));
	expect_refusal(&c, STATUS(CONSTRAINT), "which is the limit");
	drop_client(&c);
}

static void test_invalid_user_requests_are_rejected_before_replication(void **state)
{
	static const char *const wrong[][2] = {
		{"{'user_add': {'name': 'otto', 'password': 'short'}}", "too short"},
		{"{'user_add': {'name': 'otto', 'password': 'long enough', 'pam': true}}", "only one of"},
		{"{'user_add': {}}", "name of the user"},
		{"{'password_set': {'name': 'anna'}}", "too short"},
		{"{'token_make': {'name': 't'}}", "name of the user"},
		{"{'token_make': {'name': 't', 'user': 'anna', 'days': 3651}}", "at most 3650 days"}};
	_cleanup_free_ char *huge = str_printf("{'user_add': {'name': 'otto', 'password': '%0512d'}}", 0);
	struct client c;

	log_in_anna(&c, "admin");
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		send_as(&c, SECRET, wrong[i][0]);
		expect_refusal(&c, strstr(wrong[i][1], "short") ? STATUS(USAGE) : STATUS(BAD_DATA), wrong[i][1]);
	}
	send_as(&c, SECRET, huge);
	expect_refusal(&c, STATUS(USAGE), "too long");
	assert_int_equal(w.n_proposed, 0);
	drop_client(&c);
}

/* Runs the loop once at a time: the thread's result only arrives in a later turn than the request. */
static void until_it_is_hashed(void)
{
	while (!w.api->hashing)
		uv_run(&w.loop, UV_RUN_ONCE);
}

static void test_permission_revoked_during_password_hashing_is_enforced(void **state)
{
	struct client c;

	log_in_anna(&c, "admin");
	send_as(&c, SECRET, "{'user_add': {'name': 'otto', 'password': 'long enough'}}");
	until_it_is_hashed();
	PB_REMOVE(w.model.state->access->users[0], grants, 0);
	expect_refusal(&c, STATUS(PERMISSION), "the right 'access'");
	assert_null(access_find_user(&w.model, "otto"));
	drop_client(&c);
}

/* The sanitizers check that the requests outlive their client, and end before the API. */
static void test_client_disconnect_during_password_hashing_is_harmless(void **state)
{
	unsigned idle = w.api->pending;
	struct client c;

	log_in_anna(&c, "admin");
	for (int i = 0; i < 3; i++)
		send_as(&c, SECRET, "{'user_add': {'name': 'otto', 'password': 'long enough'}}");
	until_it_is_hashed();
	drop_client(&c);
	UNTIL(!w.api->hashing);
	assert_int_equal(w.api->pending, idle);
	assert_true(has_password("otto", "long enough"));
}

static void test_server_marks_fence_passwords_as_secret(void **state)
{
#define FENCE_SET                                                                                                      \
	"'fence_set': {'host': 'hostA', 'devices': [{'agent': 'fence_x', 'level': 1, 'params': [{'key': 'ip', "        \
	"'value': 'a'}, {'key': 'Community', 'value': 'b'}, {'key': 'mine', 'value': 'c', 'secret': true}, "           \
	"{'key': 'hexadecimal_kg', 'value': 'd'}]}]}"
	static const char *const ways[] = {"{'propose': {'command': {" FENCE_SET "}}}",
					   "{'propose': {'command': {'cluster_apply': {'changes': [{" FENCE_SET
					   "}]}}}}"};
	struct client c;

	open_unix(&c);
	for (size_t i = 0; i < ARRAY_SIZE(ways); i++) {
		Gantry__FenceParam **params;

		w.model.state->revision = 0;
		send_as(&c, "", ways[i]);
		assert_int_equal(result_of(&c)->status, STATUS(OK));
		params = model_host(&w.model, "hostA")->fence[0]->params;
		assert_true(!params[0]->secret && params[1]->secret && params[2]->secret && params[3]->secret);
	}
	drop_client(&c);
}

static void test_restore_is_refused_once_the_secrets_of_its_backup_have_left_the_cache(void **state)
{
	static const char restore[] =
		"{'propose': {'command': {'backup_restore': {'spec': {'name': 'web', 'cloud_init': {}}, "
		"'volumes': [{'pool': 'p', 'backup': {'time_ms': 1}}]}}}}";
	Gantry__DomainSpec spec = GANTRY__DOMAIN_SPEC__INIT;
	Gantry__Backup backup = GANTRY__BACKUP__INIT;
	struct client c;

	log_in_anna(&c, "admin");
	send_as(&c, "",
		"{'propose': {'command': {'pool_create': {'force': true, "
		"'pool': {'name': 'p', 'type': 'dir', 'target': '/p'}}}}}");
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	backup.spec = &spec;
	for (backup.time_ms = 1; backup.time_ms <= API_REDACTED_BACKUPS; backup.time_ms++)
		api__cache_backup_secrets(w.api, &backup);
	send_as(&c, SECRET, restore);
	next_reply(&c);
	assert_int_equal(w.n_proposed, 2);
	api__cache_backup_secrets(w.api, &backup);
	send_as(&c, SECRET, restore);
	expect_refusal(&c, STATUS(CONSTRAINT), "would lack its passwords");
	assert_int_equal(w.n_proposed, 2);
	drop_client(&c);
}

static unsigned n_slow_requests;

static Gantry__CtlStatus *op_slow_status(void *data)
{
	usleep(REQUEST_QUEUE_SLICE_MS * 1000);
	n_slow_requests++;
	return op_status(data);
}

static void test_burst_of_slow_requests_blocks_neither_loop_nor_other_tokens(void **state)
{
	struct client burst[12], other;

	add_anna("viewer");
	w.api->ops.status = op_slow_status;
	open_unix(&other);
	for (size_t i = 0; i < ARRAY_SIZE(burst); i++)
		open_unix(&burst[i]);
	for (size_t i = 0; i < ARRAY_SIZE(burst); i++) {
		send_as(&burst[i], SECRET, "{'status_request': {}}");
		send_as(&burst[i], "", "{'setup_request': {}}");
	}
	UNTIL(n_slow_requests > 0);
	send_as(&other, "another token", "{'status_request': {}}");
	expect_refusal(&other, STATUS(PERMISSION), "invalid");
	assert_true(n_slow_requests < ARRAY_SIZE(burst));
	for (size_t i = 0; i < ARRAY_SIZE(burst); i++) {
		assert_int_equal(next_reply(&burst[i])->body_case, GANTRY__CTL_MESSAGE__BODY_STATUS);
		assert_int_equal(next_reply(&burst[i])->body_case, GANTRY__CTL_MESSAGE__BODY_SETUP);
		drop_client(&burst[i]);
	}
	drop_client(&other);
}

static void test_host_without_quorum_does_not_call_a_newer_token_invalid(void **state)
{
	struct client c;

	open_unix(&c);
	send_as(&c, SECRET, "{'endpoints_request': {}}");
	expect_refusal(&c, STATUS(PERMISSION), "invalid");
	w.no_quorum = true;
	send_as(&c, SECRET, "{'endpoints_request': {}}");
	expect_refusal(&c, STATUS(UNAVAILABLE), "no quorum");
	drop_client(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
		T(test_password_change_requires_current_password),
		T(test_session_cannot_be_used_to_guess_the_password),
		T(test_token_cannot_create_tokens_and_pam_user_cannot_change_password),
		T(test_self_service_tokens_are_limited_in_count_and_lifetime),
		T(test_invalid_user_requests_are_rejected_before_replication),
		T(test_permission_revoked_during_password_hashing_is_enforced),
		T(test_client_disconnect_during_password_hashing_is_harmless),
		T(test_server_marks_fence_passwords_as_secret),
		T(test_restore_is_refused_once_the_secrets_of_its_backup_have_left_the_cache),
		T(test_burst_of_slow_requests_blocks_neither_loop_nor_other_tokens),
		T(test_host_without_quorum_does_not_call_a_newer_token_invalid),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
