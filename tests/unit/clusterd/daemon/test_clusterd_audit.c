/* Who did it, according to clusterd's API, and what the audit log and syslog get. Needs root, to switch to other
 * users. */
#include "tests/unit/clusterd_api_fixture.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "clusterd/daemon/api_internal.h"
#include "clusterd/daemon/audit_entry.h"
#include "clusterd/daemon/audit_log.h"
#include "lib/cleanup.h"
#include "proto/pbjson.h"

#define WAY(x) GANTRY__WAY__WAY_##x
#define REFUSED GANTRY__AUDIT_OUTCOME__AUDIT_OUTCOME_REFUSED

static struct audit_log *audit;
static Gantry__AuditPage *page;
static char db_path[100];
static struct sockaddr_un syslog_at = {.sun_family = AF_UNIX};

static void open_log(void)
{
	const struct audit_log_options options = {.host = "hostA", .path = db_path, .syslog = syslog_at.sun_path};

	w.api->config.audit = audit = audit_log_new(&w.loop, &options);
}

static void on_log_closed(void *data)
{
	w.api->config.audit = audit = NULL;
}

static void close_log(void)
{
	audit_log_close(audit, on_log_closed, NULL);
	UNTIL(!audit);
}

static int set_up_audit(void **state)
{
	set_up(state);
	chmod(getenv(TEMP_FOLDER_MARK), 0711);
	chmod(w.dir, 0711);
	snprintf(db_path, sizeof(db_path), "%s/audit.db", w.dir);
	snprintf(syslog_at.sun_path, sizeof(syslog_at.sun_path), "%s/log", w.dir);
	open_log();
	return 0;
}

static int tear_down_audit(void **state)
{
	close_log();
	gantry__audit_page__free_unpacked(TAKE_PTR(page), NULL);
	return tear_down(state);
}

static int query(struct audit_db *db, void *data, struct err *err)
{
	Gantry__AuditQuery all = GANTRY__AUDIT_QUERY__INIT;

	all.limit = LIMIT_AUDIT_LOG_PAGE;
	return audit_db_query(db, &all, page, err);
}

static void on_queried(void *data, int rc, const struct err *err)
{
	*(int *)data = rc;
}

/* Fills `page`, the newest entry first. */
static int read_log(void)
{
	int rc = 1;

	gantry__audit_page__free_unpacked(page, NULL);
	page = PB_NEW(Gantry__AuditPage, gantry__audit_page__init);
	audit_log_job(audit, query, on_queried, &rc);
	UNTIL(rc <= 0);
	audit_log_missing(audit, &page->missing, &page->n_missing);
	return rc;
}

static void open_as(struct client *c, uid_t uid)
{
	int rc;

	*c = (struct client){0};
	assert_int_equal(seteuid(uid), 0);
	rc = rpc_connect_unix(&w.loop, w.path[P_SOCKET], 1u << FRAME_CTL, &client_callbacks, c, &c->conn, NULL);
	assert_int_equal(seteuid(0), 0);
	assert_int_equal(rc, 0);
	UNTIL(c->open);
}

/* Sends a note that claims to be somebody else's, from 192.0.2.7. */
static void send_forged_note(struct client *c, const char *credential)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPropose p = GANTRY__CTL_PROPOSE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventNote n = GANTRY__CMD_EVENT_NOTE__INIT;
	Gantry__Actor forged = GANTRY__ACTOR__INIT;

	forged.user = forged.token = forged.address = forged.host = command.object = n.kind = (char *)"otto";
	forged.via = WAY(CONSOLE);
	command.by = &forged;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_NOTE;
	command.event_note = &n;
	p.command = &command;
	m.address = (char *)"192.0.2.7";
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m.propose = &p;
	ask_as(c, credential, &m);
}

static void check_actor(const Gantry__Actor *by, const char *user, const char *token, const char *address, int via)
{
	assert_non_null(by);
	assert_string_equal(by->user, user);
	assert_string_equal(by->token, token);
	assert_string_equal(by->address, address);
	assert_int_equal(by->via, via);
	assert_string_equal(by->host, "hostA");
}

static const Gantry__Actor *actor_of_forged_note(struct client *c, const char *credential)
{
	send_forged_note(c, credential);
	assert_int_equal(result_of(c)->status, STATUS(OK));
	drop_client(c);
	return w.model.state->events[w.model.state->n_events - 1]->by;
}

static void test_clients_cannot_forge_who_they_are(void **state)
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

static void test_a_second_proposal_of_a_request_has_the_same_actor(void **state)
{
	Gantry__Actor *by;
	struct client c;

	add_anna("admin");
	w.hold = true;
	open_as(&c, HTTPD_UID);
	send_forged_note(&c, SECRET);
	UNTIL(w.n_held == 1);
	by = api__actor(w.api->clients, 1);
	check_actor(by, "anna", "anna", "192.0.2.7", WAY(API));
	gantry__actor__free_unpacked(by, NULL);
	apply(&w.held[0].packed, w.held[0].cb, w.held[0].data);
	drop_client(&c);
}

/* Hosts of release 0.1 would derive another state. */
static void test_the_state_names_nobody_below_level_0_2(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventNote n = GANTRY__CMD_EVENT_NOTE__INIT;
	Gantry__Actor by = GANTRY__ACTOR__INIT;

	w.model.state->format = LEVEL_0_1;
	n.kind = by.user = (char *)"anna";
	command.by = &by;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_NOTE;
	command.event_note = &n;
	command_now(&command);
	assert_null(w.model.state->events[w.model.state->n_events - 1]->by);
}

static void test_refusals_are_recorded(void **state)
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
	assert_string_equal(page->entries[0]->action, "event_note");
	assert_non_null(strstr(page->entries[0]->reason, "'cluster'"));
	send_forged_note(&c, "made up");
	EXPECT_ERROR(&c, PERMISSION, "invalid");
	read_log();
	check_actor(page->entries[0]->by, "", "", "192.0.2.7", WAY(API));
	assert_string_equal(page->entries[0]->details, "");
	m.body_case = GANTRY__CTL_MESSAGE__BODY_AUDIT_QUERY;
	m.audit_query = &q;
	ask_as(&c, SECRET, &m);
	EXPECT_ERROR(&c, PERMISSION, "the right 'audit'");
	drop_client(&c);
}

static void test_a_password_in_place_of_a_name_is_not_recorded(void **state)
{
	Gantry__Actor from = GANTRY__ACTOR__INIT;

	add_anna("viewer");
	api__audit_login(w.api, &from, "right horse", "the password is wrong");
	api__audit_login(w.api, &from, "anna", "the password is wrong");
	read_log();
	assert_string_equal(page->entries[0]->by->user, "anna");
	assert_string_equal(page->entries[1]->by->user, "");
}

static void test_a_flood_of_refusals_is_counted_and_hides_no_user(void **state)
{
	Gantry__Actor from = GANTRY__ACTOR__INIT;

	add_anna("viewer");
	for (int i = 0; i < LIMIT_AUDIT_LOG_REFUSALS + 5000; i++)
		api__audit_login(w.api, &from, "nobody", "");
	api__audit_login(w.api, &from, "anna", "the password is wrong");
	read_log();
	assert_int_equal(page->n_entries, LIMIT_AUDIT_LOG_REFUSALS + 1);
	assert_string_equal(page->entries[0]->by->user, "anna");
	assert_non_null(strstr(page->missing[0], "only counted 5000 recent refusals"));
	close_log();
	open_log();
	read_log();
	assert_int_equal(page->entries[0]->omitted + page->entries[1]->omitted, 4999);
}

static void test_a_file_that_cannot_be_written_is_admitted(void **state)
{
	Gantry__Actor from = GANTRY__ACTOR__INIT;

	close_log();
	assert_int_equal(atomic_file_write(db_path, "This is no database.", 20, 0600, NULL), 0);
	open_log();
	api__audit_login(w.api, &from, "nobody", "");
	api__audit_login(w.api, &from, "nobody", "");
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
	assert_string_equal(e->action, action);
	assert_string_equal(e->object, object);
	buf_free(&packed);
	gantry__audit_entry__free_unpacked(e, NULL);
}

static void test_entries_name_the_object_and_no_secret(void **state)
{
	static const char *const requests[][3] = {
		{"{'propose':{'command':{'user_set':{'name':'anna','password_hash':'hush'}}}}", "user_set", "anna"},
		{"{'propose':{'command':{'token_add':{'token':{'name':'t','hash':'hush'}}}}}", "token_add", "t"},
		{"{'propose':{'command':{'data_set':{'domain':'web1','value':'hush'}}}}", "data_set", "web1"},
		{"{'propose':{'command':{'fence_set':{'host':'hostA','devices':[{'params':[{'value':'hush'}]}]}}}}",
		 "fence_set", "hostA"},
		{"{'propose':{'command':{'pool_add':{'pool':{'name':'san','chap_secret':'hush'}}}}}", "pool_add",
		 "san"},
		{"{'propose':{'command':{'volume_delete':{'pool':'san','name':'a\\n'}}}}", "volume_delete", "san/a?"},
		{"{'propose':{'command':{'grant_set':{'user':'anna','domain':'web1','take':true}}}}", "revoke", "anna"},
		{"{'domain_act':{'domain':'web1','guest_command':'keys','keys':['hush']}}", "domain_keys", "web1"},
		{"{'join':{'token':'hush'},'credential':'hush'}", "join", ""},
	};

	for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
		_cleanup_free_ char *text = str_dup(requests[i][0]);
		ProtobufCMessage *m;
		struct err err;
		json_t *json;

		for (char *quote; (quote = strchr(text, '\''));)
			*quote = '"';
		json = json_loads(text, 0, NULL);
		if (pbjson_to_message(json, &gantry__ctl_message__descriptor, &m, &err) < 0)
			fail_msg("%s: %s", text, err.text);
		check_no_secret((Gantry__CtlMessage *)m, requests[i][1], requests[i][2]);
		protobuf_c_message_free_unpacked(m, NULL);
		json_decref(json);
	}
}

static bool note_has_details(const char *user, int text_bytes)
{
	_cleanup_free_ char *text = str_printf("%*s", text_bytes, "");
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlPropose p = GANTRY__CTL_PROPOSE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdEventNote n = GANTRY__CMD_EVENT_NOTE__INIT;
	Gantry__Actor by = GANTRY__ACTOR__INIT;
	Gantry__AuditEntry *e;
	bool has;

	by.user = (char *)user;
	n.text = text;
	command.body_case = GANTRY__COMMAND__BODY_EVENT_NOTE;
	command.event_note = &n;
	p.command = &command;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_PROPOSE;
	m.propose = &p;
	e = audit_entry_of_request(&w.model, &by, &m, 1);
	assert_string_equal(e->action, "event_note");
	has = *e->details;
	gantry__audit_entry__free_unpacked(e, NULL);
	return has;
}

static void test_commands_of_strangers_and_oversized_ones_are_not_described(void **state)
{
	assert_true(note_has_details("anna", LIMIT_CLOG_COMMAND_BYTES / 2));
	assert_false(note_has_details("anna", LIMIT_CLOG_COMMAND_BYTES));
	assert_false(note_has_details("", 1));
}

static void test_syslog_gets_each_entry_and_cannot_hold_the_log_up(void **state)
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

#define AUDIT_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_audit, tear_down_audit)

int main(void)
{
	const struct CMUnitTest tests[] = {
		AUDIT_TEST(test_clients_cannot_forge_who_they_are),
		AUDIT_TEST(test_a_second_proposal_of_a_request_has_the_same_actor),
		AUDIT_TEST(test_the_state_names_nobody_below_level_0_2),
		AUDIT_TEST(test_refusals_are_recorded),
		AUDIT_TEST(test_a_password_in_place_of_a_name_is_not_recorded),
		AUDIT_TEST(test_a_flood_of_refusals_is_counted_and_hides_no_user),
		AUDIT_TEST(test_a_file_that_cannot_be_written_is_admitted),
		AUDIT_TEST(test_entries_name_the_object_and_no_secret),
		AUDIT_TEST(test_commands_of_strangers_and_oversized_ones_are_not_described),
		AUDIT_TEST(test_syslog_gets_each_entry_and_cannot_hold_the_log_up),
	};

	signal(SIGPIPE, SIG_IGN);
	if (geteuid() != 0)
		return 77;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
