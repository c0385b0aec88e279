/* Who did it, according to clusterd's API, and what the audit log and syslog get. Needs root, to switch to other
 * users. */
#include "tests/unit/clusterd_audit_fixture.h"

#include <sys/socket.h>

#include "clusterd/daemon/audit/audit_entry.h"

/* Sends a note that claims to be somebody else's, from 192.0.2.7. */
static void send_forged_note(struct client *c, const char *credential)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPropose p = GANTRY__CTL_PROPOSE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventRecord n = GANTRY__CMD_EVENT_RECORD__INIT;
	Gantry__Actor forged = GANTRY__ACTOR__INIT;

	forged.user = forged.token = forged.address = forged.host = command.object = n.kind = (char *)"otto";
	forged.via = WAY(CONSOLE);
	command.by = &forged;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
	command.event_record = &n;
	p.command = &command;
	m.address = (char *)"192.0.2.7";
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m.propose = &p;
	request_as(c, credential, &m);
}

static const Gantry__Actor *actor_of_forged_note(struct client *c, const char *credential)
{
	send_forged_note(c, credential);
	assert_int_equal(result_of(c)->status, STATUS(OK));
	drop_client(c);
	return w.model.state->events[w.model.state->n_events - 1]->by;
}

static void test_clients_cannot_forge_audit_identity(void **state)
{
	struct client c;

	add_anna("admin");
	open_as(&c, 7000);
	check_actor(actor_of_forged_note(&c, SECRET), "anna", "anna", "uid 7000", WAY(CLI));
	open_as(&c, HTTPD_UID);
	check_actor(actor_of_forged_note(&c, SECRET), "anna", "anna", "192.0.2.7", WAY(API));
	open_unix(&c);
	check_actor(actor_of_forged_note(&c, ""), "root", "", "", WAY(CLI));
	open_tls(&c, w.host_a);
	check_actor(actor_of_forged_note(&c, ""), "root", "", "hostA", WAY(CLI));
}

static void test_denied_requests_are_audited(void **state)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__AuditQuery q = GANTRY__AUDIT_QUERY__INIT;
	struct client c;

	add_anna("operator");
	open_as(&c, HTTPD_UID);
	send_forged_note(&c, SECRET);
	EXPECT_ERROR(&c, PERMISSION, "'cluster'");
	assert_int_equal(read_log(), 0);
	assert_int_equal(page->n_entries, 1);
	check_actor(page->entries[0]->by, "anna", "anna", "192.0.2.7", WAY(API));
	assert_int_equal(page->entries[0]->outcome, REFUSED);
	assert_string_equal(page->entries[0]->action, "event_record");
	assert_non_null(strstr(page->entries[0]->reason, "'cluster'"));
	send_forged_note(&c, "made up");
	EXPECT_ERROR(&c, PERMISSION, "invalid");
	read_log();
	check_actor(page->entries[0]->by, "", "", "192.0.2.7", WAY(API));
	assert_string_equal(page->entries[0]->details, "");
	m.body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY;
	m.audit_query = &q;
	request_as(&c, SECRET, &m);
	EXPECT_ERROR(&c, PERMISSION, "the right 'audit'");
	drop_client(&c);
}

static void test_password_typed_as_user_name_is_not_audited(void **state)
{
	Gantry__Actor from = GANTRY__ACTOR__INIT;

	add_anna("viewer");
	api__audit_refused_login(w.api, &from, "right horse", "the password is wrong");
	api__audit_refused_login(w.api, &from, "anna", "the password is wrong");
	read_log();
	assert_string_equal(page->entries[0]->by->user, "anna");
	assert_string_equal(page->entries[1]->by->user, "");
}

static void test_audit_log_summarizes_failed_login_flood_but_records_real_users(void **state)
{
	Gantry__Actor from = GANTRY__ACTOR__INIT;

	add_anna("viewer");
	for (int i = 0; i < LIMIT_AUDIT_LOG_REFUSALS + 5000; i++)
		api__audit_refused_login(w.api, &from, "nobody", "");
	api__audit_refused_login(w.api, &from, "anna", "the password is wrong");
	read_log();
	assert_int_equal(page->n_entries, LIMIT_AUDIT_LOG_REFUSALS + 1);
	assert_string_equal(page->entries[0]->by->user, "anna");
	assert_non_null(strstr(page->missing[0], "only counted 5000 recent refusals"));
	close_log();
	open_log();
	read_log();
	assert_int_equal(page->entries[0]->omitted + page->entries[1]->omitted, 4999);
}

static void test_unwritable_audit_log_is_reported(void **state)
{
	Gantry__Actor from = GANTRY__ACTOR__INIT;

	close_log();
	assert_int_equal(atomic_file_write(db_path, "This is no database.", 20, 0600, NULL), 0);
	open_log();
	api__audit_refused_login(w.api, &from, "nobody", "");
	api__audit_refused_login(w.api, &from, "nobody", "");
	assert_int_equal(read_log(), -EIO);
	assert_non_null(strstr(page->missing[0], "hostA could not write 2 entries"));
	unlink(db_path);
	assert_int_equal(read_log(), 0);
	assert_int_equal(page->n_missing, 1);
	assert_string_equal(page->entries[0]->action, "audit_gap");
	assert_non_null(strstr(page->missing[0], "hostA could not write 2 entries"));
}

static void check_no_secret(const Gantry__CtlMessage *m, const char *action, const char *object)
{
	Gantry__Actor by = GANTRY__ACTOR__INIT;
	struct buf packed = {0};
	Gantry__AuditEntry *e;

	by.user = (char *)"anna";
	e = audit_entry_of_request(&w.model, &by, m, 1);
	pb_pack(e, &packed);
	assert_null(memmem(packed.data, packed.len, "hush", 4));
	assert_null(strstr(e->details, "68757368"));
	assert_string_equal(e->action, action);
	assert_string_equal(e->object, object);
	buf_free(&packed);
	gantry__audit_entry__free_unpacked(e, NULL);
}

static void test_audit_entries_name_object_and_omit_secrets(void **state)
{
	static const char *const requests[][3] = {
		{"{'propose':{'command':{'user_set':{'name':'anna','password_hash':'hush'}}}}", "user_set", "anna"},
		{"{'propose':{'command':{'token_create':{'token':{'name':'t','hash':'hush'}}}}}", "token_create", "t"},
		{"{'propose':{'command':{'xenstore_data_set':{'domain':'web1','value':'hush'}}}}", "xenstore_data_set",
		 "web1"},
		{"{'propose':{'command':{'fence_set':{'host':'hostA','devices':[{'params':[{'value':'hush'}]}]}}}}",
		 "fence_set", "hostA"},
		{"{'propose':{'command':{'pool_create':{'pool':{'name':'san','chap_secret':'hush'}}}}}", "pool_create",
		 "san"},
		{"{'propose':{'command':{'volume_delete':{'pool':'san','name':'a\\n'}}}}", "volume_delete", "san/a?"},
		{"{'propose':{'command':{'grant_set':{'user':'anna','domain':'web1','take':true}}}}", "revoke", "anna"},
		{"{'domain_act':{'domain':'web1','guest_command':'keys','keys':['hush']}}", "domain_keys", "web1"},
		{"{'join':{'token':'hush'},'credential':'hush'}", "join", ""},
		{"{'login':{'user':'hush','password':'hush','code':'hush','oidc':{'code':'hush'}}}", "login", ""},
		{"{'user_add':{'name':'otto','password':'hush'}}", "user_set", "otto"},
		{"{'password_set':{'name':'otto','password':'hush'}}", "user_set", "otto"},
		{"{'own_password':{'password':'hush','new_password':'hush'}}", "user_set", "anna"},
		{"{'own_token':{'name':'t','password':'hush'}}", "token_create", "t"},
		{"{'factors':{'verb':'add','user':'otto','name':'a','totp_secret':'hush','code':'hush'}}",
		 "second_factor_create", "otto"},
		{"{'propose':{'command':{'second_factor_create':{'user':'otto','factor':{'name':'a','totp_secret':'"
		 "hush'}}}}}",
		 "second_factor_create", "otto"},
		{"{'propose':{'command':{'second_factor_delete':{'user':'otto','name':'a'}}}}", "second_factor_delete",
		 "otto"},
		{"{'propose':{'command':{'oidc_set':{'provider':{'client_secret':'hush'}}}}}", "oidc_set", ""},
		{"{'propose':{'command':{'notify_target_create':{'target':{'name':'ops','url':'hush','signing_key':'"
		 "hush',"
		 "'header':'hush','password':'hush','server':'smtp://me:hush@mail'}}}}}",
		 "notify_target_create", "ops"},
		{"{'notify_test':{'name':'ops'}}", "notify_test", "ops"},
		{"{'transfer_request':{'verb':'write','data':'68757368'}}", "transfer_request", ""},
	};

	for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
		Gantry__CtlMessage *m = message_of(&gantry__ctl_message__descriptor, requests[i][0]);

		check_no_secret(m, requests[i][1], requests[i][2]);
		gantry__ctl_message__free_unpacked(m, NULL);
	}
}

static bool note_has_details(const char *user, int text_bytes)
{
	_cleanup_free_ char *text = str_printf("%*s", text_bytes, "");
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPropose p = GANTRY__CTL_PROPOSE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventRecord n = GANTRY__CMD_EVENT_RECORD__INIT;
	Gantry__Actor by = GANTRY__ACTOR__INIT;
	Gantry__AuditEntry *e;
	bool has;

	by.user = (char *)user;
	n.text = text;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_RECORD;
	command.event_record = &n;
	p.command = &command;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m.propose = &p;
	e = audit_entry_of_request(&w.model, &by, &m, 1);
	assert_string_equal(e->action, "event_record");
	has = *e->details;
	gantry__audit_entry__free_unpacked(e, NULL);
	return has;
}

static void test_unauthenticated_and_oversized_commands_are_audited_without_details(void **state)
{
	assert_true(note_has_details("anna", LIMIT_CLOG_COMMAND_BYTES / 2));
	assert_false(note_has_details("anna", LIMIT_CLOG_COMMAND_BYTES));
	assert_false(note_has_details("", 1));
}

static void test_audit_entries_reach_syslog_without_blocking(void **state)
{
	int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
	Gantry__Actor by = GANTRY__ACTOR__INIT;
	char line[1000] = "";

	assert_int_equal(bind(fd, (struct sockaddr *)&syslog_at, sizeof(syslog_at)), 0);
	by.user = (char *)"an\"na\n";
	by.via = WAY(API);
	/* More than a socket queues that nobody reads. */
	for (int i = 0; i < LIMIT_AUDIT_LOG_PAGE; i++)
		audit_log_add(audit, audit_entry_new(&by, "console_open", 1000));
	read_log();
	assert_int_equal(page->n_entries, LIMIT_AUDIT_LOG_PAGE);
	assert_true(recv(fd, line, sizeof(line) - 1, MSG_DONTWAIT) > 0);
	_cleanup_free_ char *expected =
		str_printf("<85>gantry-audit: time=1970-01-01T00:00:01Z user=\"an\\\"na\\n\" via=api "
			   "action=\"console_open\" outcome=ok chain=%llu number=1 hash=\"%s\"",
			   (unsigned long long)page->entries[0]->chain, page->entries[page->n_entries - 2]->previous);
	assert_string_equal(line, expected);
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		AUDIT_TEST(test_clients_cannot_forge_audit_identity),
		AUDIT_TEST(test_denied_requests_are_audited),
		AUDIT_TEST(test_password_typed_as_user_name_is_not_audited),
		AUDIT_TEST(test_audit_log_summarizes_failed_login_flood_but_records_real_users),
		AUDIT_TEST(test_unwritable_audit_log_is_reported),
		AUDIT_TEST(test_audit_entries_name_object_and_omit_secrets),
		AUDIT_TEST(test_unauthenticated_and_oversized_commands_are_audited_without_details),
		AUDIT_TEST(test_audit_entries_reach_syslog_without_blocking),
	};

	signal(SIGPIPE, SIG_IGN);
	if (geteuid() != 0)
		return 77;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
