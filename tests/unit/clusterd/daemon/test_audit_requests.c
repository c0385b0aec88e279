/* What the audit log gets of logins, passwords and transfers, which clusterd answers some time after their request.
 * Needs root, to switch to other users. */
#include "tests/unit/clusterd_audit_fixture.h"

#include "clusterd/daemon/auth/oidc_client.h"
#include "lib/base/clock.h"

#define ADDRESS "192.0.2.7"
#define ALLOWED GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_OK
#define NOT_DONE GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_FAILED

static struct client c;

static void happen(const char *text)
{
	Gantry__Command *command = message_of(&gantry__command__descriptor, text);

	command_now(command);
	api_model_changed(w.api);
	gantry__command__free_unpacked(command, NULL);
}

/* Sends a request as gantry-httpd does. */
__attribute__((format(printf, 2, 3))) static void send_request(const char *token, const char *format, ...)
{
	Gantry__CtlMessage *m;
	char text[512];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	m = message_of(&gantry__ctl_message__descriptor, text);
	pb_set_string(&m->credential, token);
	pb_set_string(m->body_case == GANTRY__CTL_MESSAGE__BODY_LOGIN ? &m->login->address : &m->address, ADDRESS);
	send_to_api(&c, 1, m);
	gantry__ctl_message__free_unpacked(m, NULL);
}

/* Applies the next command after its request has been handled, and records it, as the replicated log does. */
static void commit(void)
{
	Gantry__CommandResult *result = NULL;
	uint64_t index = w.model.state->applied_index + 1;
	struct buf packed = {0};
	Gantry__Command *command;
	struct held held;

	UNTIL(w.n_held == 1);
	held = w.held[--w.n_held];
	command = gantry__command__unpack(NULL, held.packed.len, held.packed.data);
	command->time_ms = clock_wall_ms();
	pb_pack(command, &packed);
	assert_int_equal(model_apply(&w.model, index, 1, packed.data, packed.len, &result, NULL), 0);
	audit_log_add_command(audit, index, packed.data, packed.len, result, false);
	held.cb(held.data, result);
	gantry__command_result__free_unpacked(result, NULL);
	gantry__command__free_unpacked(command, NULL);
	buf_free(&held.packed);
	buf_free(&packed);
}

/* Checks the only entry with this action and outcome, and that no entry has a secret. */
static const Gantry__AuditEntry *expect(const char *action, int outcome, const char *user, const char *object)
{
	const Gantry__AuditEntry *found = NULL;
	struct buf packed = {0};

	assert_int_equal(read_log(), 0);
	pb_pack(page, &packed);
	assert_null(memmem(packed.data, packed.len, "horse", 5));
	buf_free(&packed);
	for (size_t i = 0; i < page->n_entries; i++) {
		if (strcmp(page->entries[i]->action, action) != 0 || (int)page->entries[i]->outcome != outcome)
			continue;
		assert_null(found);
		found = page->entries[i];
	}
	if (!found)
		fail_msg("no such entry '%s' in %s", action, json_dumps(pbjson_from_message(&page->base, false), 0));
	assert_string_equal(found->by->user, user);
	assert_string_equal(found->by->address, ADDRESS);
	assert_string_equal(found->object, object);
	return found;
}

static int begin(void **state)
{
	set_up_audit(state);
	add_anna("admin");
	w.hold = true;
	open_as(&c, HTTPD_UID);
	return 0;
}

static int end(void **state)
{
	drop_client(&c);
	return tear_down_audit(state);
}

/* ---- passwords and second factors */

static void test_wrong_totp_code_is_audited_but_prompt_is_not(void **state)
{
	happen("{'second_factor_create': {'user': 'anna', 'factor': {'name': 'phone', "
	       "'totp_secret': 'GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ'}}}");
	send_request(SECRET, "{'who_am_i': {}}");
	assert_int_equal(next_reply(&c)->me->user->factors, 1);
	send_request("", "{'login': {'user': 'anna', 'password': 'right horse'}}");
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_FACTOR_NEEDED);
	send_request("", "{'login': {'user': 'anna', 'password': 'right horse', 'code': 'horse'}}");
	commit();
	EXPECT_ERROR(&c, PERMISSION, "the code is wrong");
	assert_string_equal(expect("login", REFUSED, "anna", "")->reason, "the code is wrong");
	send_request(SECRET, "{'factors': {'verb': 'delete'}}");
	EXPECT_ERROR(&c, PERMISSION, "log in again");
	expect("second_factor_delete", REFUSED, "anna", "anna");
	send_request(SECRET, "{'factors': {'verb': 'delete', 'user': 'anna', 'name': 'phone'}}");
	commit();
	expect("second_factor_delete", ALLOWED, "anna", "anna");
}

static void test_password_requests_are_audited_with_acting_user(void **state)
{
	send_request(SECRET, "{'user_add': {'name': 'otto', 'password': 'other horse'}}");
	commit();
	assert_int_equal(result_of(&c)->status, STATUS(OK));
	check_actor(expect("user_set", ALLOWED, "anna", "otto")->by, "anna", "anna", ADDRESS, WAY(API));
	send_request(SECRET, "{'own_token': {'name': 't', 'password': 'right horse'}}");
	EXPECT_ERROR(&c, PERMISSION, "a token is not enough");
	expect("token_create", REFUSED, "anna", "t");
	w.model.state->access->tokens[0]->session = true;
	drop_client(&c);
	open_as(&c, HTTPD_UID);
	send_request(SECRET, "{'own_password': {'password': 'wrong horse', 'new_password': 'other horse'}}");
	assert_int_equal(result_of(&c)->status, STATUS(PERMISSION));
	assert_non_null(strstr(expect("user_set", REFUSED, "anna", "anna")->reason, "password is wrong"));
}

static void test_failed_token_creation_is_audited(void **state)
{
	Gantry__CommandResult result = GANTRY__COMMAND_RESULT__INIT;

	send_request(SECRET, "{'token_make': {'name': 't', 'user': 'anna'}}");
	UNTIL(w.n_held == 1);
	result.status = STATUS(UNAVAILABLE);
	w.held[0].cb(w.held[0].data, &result);
	expect("token_create", NOT_DONE, "anna", "t");
}

/* ---- the OpenID provider */

/* Takes the place of the process that asks the provider. The code is the group of the person, or is refused. */
static int provider_main(void)
{
	static uint8_t packed[4096];
	Gantry__OidcJob *job = gantry__oidc_job__unpack(NULL, fread(packed, 1, sizeof(packed), stdin), packed);

	if (strcmp(job->login->code, "horse") == 0)
		printf("{\"error\": \"the provider refuses: no code horse\", \"status\": %d}", STATUS(PERMISSION));
	else
		printf("{\"subject\": \"s1\", \"name\": \"oidc:otto\", \"groups\": [\"%s\"]}", job->login->code);
	gantry__oidc_job__free_unpacked(job, NULL);
	return 0;
}

static void log_in_at_provider(const char *code)
{
	happen("{'oidc_set': {'provider': {'issuer': 'https://idp', 'client_id': 'gantry'}}}");
	happen("{'grant_set': {'group': 'ops', 'grant': {'role': 'viewer'}}}");
	send_request("", "{'login': {'oidc': {'redirect_uri': 'https://a', 'ticket': '%0*d', 'code': '%s'}}}",
		     CREDENTIAL_HEX, 0, code);
}

static void test_oidc_login_is_audited_with_user_name(void **state)
{
	const Gantry__UserInfo *user;

	log_in_at_provider("ops");
	commit();
	commit();
	send_request(next_reply(&c)->logged_in->token, "{'who_am_i': {}}");
	user = next_reply(&c)->me->user;
	assert_true(user->oidc);
	assert_string_equal(user->grants[0]->group, "ops");
	expect("oidc_user_admit", ALLOWED, "oidc:otto", "oidc:otto");
	assert_int_equal(expect("login", ALLOWED, "oidc:otto", "")->by->via, WAY(CONSOLE));
}

static void test_oidc_refusal_is_audited_without_provider_message(void **state)
{
	log_in_at_provider("horse");
	EXPECT_ERROR(&c, PERMISSION, "no code horse");
	assert_string_equal(expect("login", REFUSED, "", "")->reason, "the provider refuses");
}

static void test_oidc_login_without_role_is_audited(void **state)
{
	log_in_at_provider("guests");
	commit();
	EXPECT_ERROR(&c, PERMISSION, "in no group");
	assert_non_null(strstr(expect("login", REFUSED, "", "")->reason, "'oidc:otto' is in no group"));
}

static void test_oidc_namesake_is_not_audited_as_existing_user(void **state)
{
	add_user("oidc:otto", "");
	log_in_at_provider("ops");
	commit();
	EXPECT_ERROR(&c, PERMISSION, "another identity");
	expect("oidc_user_admit", REFUSED, "", "oidc:otto");
	expect("login", REFUSED, "", "");
}

/* ---- transfers */

static void add_pool(void)
{
	model_host(&w.model, "hostA")->state = GANTRY__HOST_STATE__HOST_STATE_ONLINE;
	model_host(&w.model, "hostA")->agent_connected = true;
	happen("{'pool_create': {'pool': {'name': 'vms', 'type': 'dir', 'target': '/vms', 'shared': true}}}");
}

static void end_task(void)
{
	_cleanup_free_ char *report =
		str_printf("{'volume_report': {'pool': 'vms', 'name': 'disk', 'host': 'hostA', 'task_id': %llu, "
			   "'ok': true}}",
			   (unsigned long long)model_volume(&w.model, "vms", "disk")->task_id);

	happen(report);
}

static void test_upload_start_and_import_are_audited(void **state)
{
	const char *id;

	add_pool();
	send_request(SECRET, "{'upload_begin': {'pool': 'vms', 'name': 'disk', 'size_bytes': 5}}");
	id = next_reply(&c)->transfer->id;
	send_request(SECRET, "{'transfer_request': {'verb': 'write', 'id': '%s', 'data': '686f727365'}}", id);
	assert_int_equal(next_reply(&c)->transfer->done_bytes, 5);
	send_request(SECRET, "{'transfer_request': {'verb': 'finish', 'id': '%s'}}", id);
	commit();
	expect("volume_upload", ALLOWED, "anna", "vms/disk");
	expect("volume_create", ALLOWED, "anna", "vms/disk");
	assert_int_equal(page->n_entries, 2);
}

static void test_export_and_download_are_audited_with_user(void **state)
{
	const Gantry__Transfer *t;

	add_pool();
	happen("{'volume_create': {'volume': {'pool': 'vms', 'name': 'disk', 'size_bytes': 512, 'host': 'hostA'}}}");
	end_task();
	send_request(SECRET, "{'export_begin': {'pool': 'vms', 'name': 'disk'}}");
	commit();
	t = next_reply(&c)->transfer;
	expect("volume_export", ALLOWED, "anna", "vms/disk");
	check_actor(model_task(&w.model, t->task)->by, "anna", "anna", ADDRESS, WAY(API));
	end_task();
	for (int offset = 1; offset < 4; offset++) {
		send_request(SECRET, "{'transfer_request': {'verb': 'read', 'id': '%s', 'offset': %d}}", t->id, offset);
		assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_TRANSFER_PART);
	}
	expect("volume_download", ALLOWED, "anna", "vms/disk");
	happen("{'grant_set': {'user': 'anna', 'grant': {'role': 'viewer'}}}");
	happen("{'grant_set': {'user': 'anna', 'grant': {'role': 'admin'}, 'take': true}}");
	send_request(SECRET, "{'transfer_request': {'verb': 'read', 'id': '%s'}}", t->id);
	EXPECT_ERROR(&c, PERMISSION, "the right");
	expect("volume_download", REFUSED, "anna", "vms/disk");
	send_request(SECRET, "{'transfer_request': {'verb': 'delete', 'id': '%s'}}", t->id);
	next_reply(&c);
	expect("transfer_delete", ALLOWED, "anna", "vms/disk");
}

/* ---- hosts */

static void test_denied_usage_history_request_of_joining_host_is_not_audited(void **state)
{
	drop_client(&c);
	open_tls(&c, w.host_z);
	send_request("", "{'usage_pull': {}}");
	EXPECT_ERROR(&c, PERMISSION, "not a member");
	assert_int_equal(read_log(), 0);
	assert_int_equal(page->n_entries, 0);
}

#define T(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		T(test_wrong_totp_code_is_audited_but_prompt_is_not),
		T(test_password_requests_are_audited_with_acting_user),
		T(test_failed_token_creation_is_audited),
		T(test_oidc_login_is_audited_with_user_name),
		T(test_oidc_refusal_is_audited_without_provider_message),
		T(test_oidc_login_without_role_is_audited),
		T(test_oidc_namesake_is_not_audited_as_existing_user),
		T(test_upload_start_and_import_are_audited),
		T(test_export_and_download_are_audited_with_user),
		T(test_denied_usage_history_request_of_joining_host_is_not_audited),
	};

	if (argc == 2 && strcmp(argv[1], OIDC_CLIENT_ARGUMENT) == 0)
		return provider_main();
	signal(SIGPIPE, SIG_IGN);
	if (geteuid() != 0)
		return 77;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
