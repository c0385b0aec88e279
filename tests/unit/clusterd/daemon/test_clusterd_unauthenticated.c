/* Users other than root at clusterd's socket: their cost is limited, their connections end with a reason, and none of
 * them blocks others. Needs root, to switch to other users. */
#include "tests/unit/clusterd_api_fixture.h"

#include <stdatomic.h>
#include <sys/stat.h>
#include <time.h>

#include "clusterd/daemon/api/api_internal.h"
#include "clusterd/daemon/auth/login_limit.h"
#include "lib/rpc/ctl_send.h"

#define DOMAIN_UUID "aaaaaaaa-0000-0000-0000-000000000001"

/* ---- others than root */

static int set_up_unprivileged(void **state)
{
	set_up(state);
	chmod(getenv(TEMP_DIR_MARK), 0711);
	chmod(w.dir, 0711);
	return 0;
}

/* As this user; c->closed: turned away. */
static void open_as(struct client *c, uid_t uid)
{
	struct err err = {0};
	int rc;

	*c = (struct client){0};
	assert_int_equal(seteuid(uid), 0);
	rc = rpc_connect_unix(&w.loop, w.path[P_SOCKET], 1u << FRAME_CTL, &client_callbacks, c, &c->conn, &err);
	assert_int_equal(seteuid(0), 0);
	if (rc < 0)
		fail_msg("%s", err.text);
	UNTIL(c->open || c->closed);
}

static void query_status(struct client *c, const char *credential)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlStatusRequest request = GANTRY__CTL_STATUS_REQUEST__INIT;

	m.body_case = GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST;
	m.status_request = &request;
	request_as(c, credential, &m);
}

/* ---- what they cost */

static void test_large_messages_require_valid_token(void **state)
{
	char *text = mem_alloc(1 << 20);
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlWhatIf what_if = GANTRY__CTL_WHAT_IF__INIT;
	struct client c;

	memset(text, 'x', (1 << 20) - 1);
	what_if.failed = &text;
	what_if.n_failed = 1;
	m.id = 1;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_WHAT_IF;
	m.what_if = &what_if;
	add_anna("viewer");
	open_as(&c, 7000);
	m.credential = (char *)"made up";
	assert_int_equal(ctl_send_to_clusterd(c.conn, &m), 0);
	UNTIL(c.closed);
	assert_non_null(strstr(c.err.text, "too large"));
	drop_client(&c);
	open_as(&c, 7000);
	m.credential = (char *)SECRET;
	assert_int_equal(ctl_send_to_clusterd(c.conn, &m), 0);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_PLAN);
	drop_client(&c);
	free(text);
}

static void test_connections_are_limited_per_user(void **state)
{
	struct client *c = mem_alloc((LIMIT_API_USER + 1) * sizeof(*c)), other, httpd;

	for (size_t i = 0; i < LIMIT_API_USER; i++)
		open_as(&c[i], 7000);
	open_as(&c[LIMIT_API_USER], 7000);
	UNTIL(c[LIMIT_API_USER].closed);
	assert_non_null(strstr(c[LIMIT_API_USER].err.text, "too many connections"));
	open_as(&other, 7001);
	open_as(&httpd, HTTPD_UID);
	query_status(&other, "");
	EXPECT_ERROR(&other, PERMISSION, "without a token");
	query_status(&httpd, "");
	EXPECT_ERROR(&httpd, PERMISSION, "without a token");
	drop_client(&other);
	drop_client(&httpd);
	for (size_t i = 0; i <= LIMIT_API_USER; i++)
		drop_client(&c[i]);
	free(c);
}

static void test_connection_without_a_token_is_closed_after_a_while(void **state)
{
	struct client idle, anna;

	add_anna("viewer");
	open_as(&idle, 7000);
	open_as(&anna, 7000);
	query_status(&anna, SECRET);
	assert_int_equal(next_reply(&anna)->body_case, GANTRY__CTL_MESSAGE__BODY_STATUS);
	for (struct api_client *c = w.api->clients; c; c = c->next)
		c->since_ms -= LIMIT_API_UNAUTHENTICATED_MS;
	UNTIL(idle.closed);
	assert_non_null(strstr(idle.err.text, "no valid token was shown in time"));
	query_status(&anna, SECRET);
	assert_int_equal(next_reply(&anna)->body_case, GANTRY__CTL_MESSAGE__BODY_STATUS);
	drop_client(&idle);
	drop_client(&anna);
}

/* clusterd would have to keep the answers in memory. */
static void test_unauthenticated_client_that_never_reads_is_dropped(void **state)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__CtlStatusRequest request = GANTRY__CTL_STATUS_REQUEST__INIT;
	struct client c;

	m.body_case = GANTRY__CTL_MESSAGE__BODY_STATUS_REQUEST;
	m.status_request = &request;
	open_as(&c, 7000);
	rpc_conn_pause_reading(c.conn, true);
	/* Their answers have some 2 MiB, much more than the socket holds. */
	for (int i = 0; i < 20000 && w.api->clients; i++) {
		(void)ctl_send_to_clusterd(c.conn, &m);
		uv_run(&w.loop, UV_RUN_NOWAIT);
	}
	assert_null(w.api->clients);
	if (!c.closed)
		rpc_conn_pause_reading(c.conn, false);
	drop_client(&c);
}

/* ---- what is open ends with its reason */

static void agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = gantry__agent_message__unpack(NULL, frame->len, frame->payload);

	/* The console says what it is told. */
	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA)
		rpc_send_message(conn, FRAME_AGENT, &m->base);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	w.agent_conn = NULL;
}

static void agent_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = agent_frame, .on_close = agent_close};

	w.agent_conn = conn;
	rpc_conn_set_callbacks(conn, &callbacks, NULL);
}

static void add_domain(void)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, "web");
	pb_set_string(&d->spec->uuid, DOMAIN_UUID);
	pb_set_string(&d->host, "hostA");
	d->state = GANTRY__DOMAIN_STATE__DOMAIN_STATE_RUNNING;
	d->goal = GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING;
	d->generation = 1;
	d->id = 1;
	PB_APPEND(w.model.state, domains, d);
	assert_int_equal(
		rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, NULL), 0);
}

/* Anna has a console and the events open. */
static void open_things(struct client *console, struct client *events)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleOpen open = GANTRY__CONSOLE_OPEN__INIT;
	Gantry__ConsoleData typed = GANTRY__CONSOLE_DATA__INIT;
	Gantry__CtlWatchEvents watch = GANTRY__CTL_WATCH_EVENTS__INIT;

	open_as(console, 7000);
	open.domain = (char *)"web";
	m.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN;
	m.console_open = &open;
	request_as(console, SECRET, &m);
	typed.data = (ProtobufCBinaryData){.data = (uint8_t *)"ls", .len = 2};
	REQUEST(console, 1, CONSOLE_DATA, console_data, &typed);
	assert_memory_equal(next_reply(console)->console_data->data.data, "ls", 2);
	open_as(events, HTTPD_UID);
	watch.follow = true;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_WATCH_EVENTS;
	m.watch_events = &watch;
	request_as(events, SECRET, &m);
	assert_int_equal(next_reply(events)->body_case, GANTRY__CTL_MESSAGE__BODY_EVENTS);
}

static void expect_end(struct client *console, struct client *events, const char *why)
{
	Gantry__CtlMessage *a = next_reply(console);

	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE);
	assert_string_equal(a->console_close->reason, why);
	do
		a = next_reply(events);
	while (a->body_case == GANTRY__CTL_MESSAGE__BODY_EVENTS);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_ERROR);
	assert_string_equal(a->error->text, why);
	UNTIL(!w.agent_conn);
	drop_client(console);
	drop_client(events);
}

static void test_sessions_close_when_token_is_deleted(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdTokenDelete delete = GANTRY__CMD_TOKEN_DELETE__INIT;
	struct client console, events;

	add_anna("operator");
	add_domain();
	open_things(&console, &events);
	delete.name = (char *)"anna";
	command.body_case = GANTRY__COMMAND__BODY_TOKEN_DELETE;
	command.token_delete = &delete;
	command_now(&command);
	expect_end(&console, &events, "your token was deleted");
}

static void test_sessions_close_when_token_expires(void **state)
{
	struct client console, events;

	add_anna("operator");
	add_domain();
	w.model.state->access->tokens[0]->expires_ms = ((uint64_t)time(NULL) + 2) * 1000;
	open_things(&console, &events);
	expect_end(&console, &events, "your token has expired");
}

/* Whoever stole the old one is out. */
static void test_sessions_close_on_password_change(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdUserSet set = GANTRY__CMD_USER_SET__INIT;
	struct client console, events;

	add_anna("operator");
	add_domain();
	w.model.state->access->tokens[0]->session = true;
	open_things(&console, &events);
	set.name = (char *)"anna";
	set.password_hash = (char *)"another";
	command.body_case = GANTRY__COMMAND__BODY_USER_SET;
	command.user_set = &set;
	command_now(&command);
	expect_end(&console, &events, "you were logged out, or your password was changed: log in again");
}

static void test_sessions_close_when_user_is_deleted(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdUserDelete delete = GANTRY__CMD_USER_DELETE__INIT;
	struct client console, events;

	add_anna("operator");
	add_domain();
	open_things(&console, &events);
	delete.name = (char *)"anna";
	command.body_case = GANTRY__COMMAND__BODY_USER_DELETE;
	command.user_delete = &delete;
	command_now(&command);
	expect_end(&console, &events, "your user was deleted");
}

static void test_console_closes_when_permission_is_revoked(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdGrantSet take = GANTRY__CMD_GRANT_SET__INIT;
	Gantry__Grant grant = GANTRY__GRANT__INIT;
	struct client console, events;
	Gantry__CtlMessage *a;

	add_anna("operator");
	add_domain();
	open_things(&console, &events);
	grant.role = (char *)"operator";
	take.user = (char *)"anna";
	take.grant = &grant;
	take.take = true;
	command.body_case = GANTRY__COMMAND__BODY_GRANT_SET;
	command.grant_set = &take;
	command_now(&command);
	a = next_reply(&console);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE);
	assert_string_equal(a->console_close->reason, "your right to do this was revoked");
	drop_client(&console);
	drop_client(&events);
}

/* ---- logging in */

static void log_in(struct client *c, uint64_t id, const char *password, const char *address)
{
	Gantry__CtlLogin login = GANTRY__CTL_LOGIN__INIT;

	login.user = (char *)"anna";
	login.password = (char *)password;
	login.address = (char *)address;
	REQUEST(c, id, LOGIN, login, &login);
}

static atomic_bool slow_is_over;

/* Takes the place of the library's: one password is checked for as long as the test wants, or 15 s. */
char *crypt_rn(const char *password, const char *setting, void *data, int size)
{
	bool slow = strcmp(password, "slow horse") == 0;

	for (int ms = 0; slow && ms < 15000 && !atomic_load(&slow_is_over); ms++)
		usleep(1000);
	return crypt_ra(password, setting, &data, &size);
}

static void test_one_user_cannot_monopolize_password_checks(void **state)
{
	struct client slow, anna;

	add_anna("viewer");
	open_as(&slow, 7000);
	open_as(&anna, 7001);
	for (uint64_t i = 1; i <= LIMIT_API_LOGINS; i++)
		log_in(&slow, i, "slow horse", "");
	query_status(&slow, "");
	EXPECT_ERROR(&slow, PERMISSION, "without a token");
	log_in(&anna, 1, "right horse", "");
	assert_int_equal(next_reply(&anna)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	atomic_store(&slow_is_over, true);
	drop_client(&slow);
	drop_client(&anna);
}

static void test_login_rate_limit_affects_only_attacker(void **state)
{
	struct client guesser, anna, httpd;
	Gantry__CtlMessage *a;

	add_anna("viewer");
	open_as(&guesser, 7000);
	/* Whatever address he says: he is not gantry-httpd. */
	for (uint64_t i = 0; i <= LIMIT_LOGIN_FAILURES; i++)
		log_in(&guesser, i + 1, "wrong horse", i % 2 ? "10.0.0.1" : "10.0.0.2");
	a = next_reply(&guesser);
	assert_true(a->error->too_many);
	assert_int_equal(a->id, LIMIT_LOGIN_FAILURES + 1);
	/* The others do not even wait for his passwords to be checked. */
	open_as(&anna, 7001);
	log_in(&anna, 1, "right horse", "");
	open_as(&httpd, HTTPD_UID);
	log_in(&httpd, 1, "right horse", "10.0.0.1");
	assert_int_equal(next_reply(&anna)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	assert_int_equal(next_reply(&httpd)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	drop_client(&guesser);
	drop_client(&anna);
	drop_client(&httpd);
}

/* Whoever has one IPv6 address has 2^64. */
static void test_failed_logins_are_counted_per_ipv6_prefix(void **state)
{
	struct client httpd;
	char address[32];

	add_anna("viewer");
	open_as(&httpd, HTTPD_UID);
	for (uint64_t i = 1; i <= LIMIT_LOGIN_FAILURES + 1; i++) {
		snprintf(address, sizeof(address), "fd00::%u", (unsigned)i);
		log_in(&httpd, i, "wrong horse", address);
	}
	assert_int_equal(next_reply(&httpd)->id, LIMIT_LOGIN_FAILURES + 1);
	assert_true(httpd.replies[0]->error->too_many);
	log_in(&httpd, 99, "right horse", "fd00:0:0:1::1");
	assert_int_equal(next_reply(&httpd)->body_case, GANTRY__CTL_MESSAGE__BODY_LOGGED_IN);
	drop_client(&httpd);
}

static void test_failed_logins_are_counted_by_user_and_origin(void **state)
{
	struct login_limit *l = mem_alloc(sizeof(*l));
	char origin[LOGIN_ORIGIN_CHARS];
	uint64_t now = 1000;

	/* An own login in between forgives no guess at somebody else. */
	for (int i = 0; i < LIMIT_LOGIN_FAILURES - 1; i++)
		assert_true(login_limit_admit_attempt(l, "10.0.0.1", "root", now));
	assert_true(login_limit_admit_attempt(l, "10.0.0.1", "mallory", now));
	login_limit_clear_failures(l, "10.0.0.1", "mallory");
	assert_true(login_limit_admit_attempt(l, "10.0.0.1", "root", now));
	assert_false(login_limit_admit_attempt(l, "10.0.0.1", "root", now));
	assert_false(login_limit_admit_attempt(l, "10.0.0.1", "anna", now));
	now += LIMIT_LOGIN_PAUSE_MS;
	assert_true(login_limit_admit_attempt(l, "10.0.0.1", "anna", now));
	/* Many guess at one: each has one guess, and he gets in from elsewhere. */
	for (int i = 0; i < LIMIT_LOGIN_USER_FAILURES; i++) {
		snprintf(origin, sizeof(origin), "10.0.1.%d", i);
		assert_true(login_limit_admit_attempt(l, origin, "root", now));
	}
	assert_false(login_limit_admit_attempt(l, "10.0.1.1", "root", now));
	assert_true(login_limit_admit_attempt(l, "10.0.1.1", "anna", now));
	assert_true(login_limit_admit_attempt(l, "10.0.2.1", "root", now));
	free(l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up_unprivileged, tear_down)
		T(test_large_messages_require_valid_token),
		T(test_connections_are_limited_per_user),
		T(test_connection_without_a_token_is_closed_after_a_while),
		T(test_unauthenticated_client_that_never_reads_is_dropped),
		T(test_sessions_close_when_token_is_deleted),
		T(test_sessions_close_when_token_expires),
		T(test_sessions_close_on_password_change),
		T(test_sessions_close_when_user_is_deleted),
		T(test_console_closes_when_permission_is_revoked),
		T(test_one_user_cannot_monopolize_password_checks),
		T(test_login_rate_limit_affects_only_attacker),
		T(test_failed_logins_are_counted_per_ipv6_prefix),
		cmocka_unit_test(test_failed_logins_are_counted_by_user_and_origin),
	};

	signal(SIGPIPE, SIG_IGN);
	if (geteuid() != 0) {
		printf("needs root\n");
		return 77;
	}
	return cmocka_run_group_tests(tests, NULL, NULL);
}
