/* clusterd's API: accepting and refusing new hosts, relaying consoles. */
#include "tests/unit/clusterd_api_fixture.h"

/* ---- joining */

static char *new_token(struct client *c)
{
	Gantry__CtlToken request = GANTRY__CTL_TOKEN__INIT;
	Gantry__CtlMessage *a;

	REQUEST(c, 50, TOKEN, token, &request);
	a = next_reply(c);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_TOKEN_IS);
	return a->token_is->token;
}

static void request_join_as(struct client *c, uint32_t level, const char *token, const char *name, const char *address,
			    bool replace)
{
	Gantry__CtlJoin join = GANTRY__CTL_JOIN__INIT;
	struct buf csr = {0}, key = {0};

	assert_int_equal(pki_generate_key_and_csr(pki_host_name_is_valid(name) ? name : "x", &csr, &key, NULL), 0);
	join.token = (char *)token;
	join.name = (char *)name;
	join.address = (char *)address;
	join.replace = replace;
	join.level = level;
	join.certificate_request = (ProtobufCBinaryData){.data = csr.data, .len = csr.len};
	REQUEST(c, 60, JOIN, join, &join);
	uv_run(&w.loop, UV_RUN_NOWAIT);
	buf_free(&csr);
	buf_free(&key);
}

static void request_join(struct client *c, const char *token, const char *name, const char *address)
{
	request_join_as(c, LEVEL_NEWEST, token, name, address, false);
}

static void test_join_with_valid_token_is_accepted(void **state)
{
	struct tls_context *anonymous = NULL;
	struct client local, c;
	Gantry__CtlJoined *joined;
	char fingerprint[65];
	char *token;

	assert_int_equal(pki_cert_fingerprint(&w.ca, fingerprint, NULL), 0);
	assert_int_equal(tls_context_for_cluster_join(fingerprint, &anonymous, NULL), 0);
	open_unix(&local);
	token = new_token(&local);
	assert_int_equal(strlen(token), 64 + 1 + 32);
	assert_memory_equal(token, fingerprint, 64);
	open_tls(&c, anonymous);
	request_join(&c, token, "hostB", "10.0.0.2");
	joined = next_reply(&c)->joined;
	assert_int_equal(c.replies[0]->body_case, GANTRY__CTL_MESSAGE__BODY_JOINED);
	assert_int_equal(joined->node_id, 2);
	assert_string_equal(joined->cluster_uuid, UUID);
	assert_int_equal(joined->authkey.len, 9);
	assert_non_null(strstr(joined->corosync_conf, "10.0.0.2"));
	assert_non_null(strstr(joined->corosync_conf, "token: 700"));
	assert_non_null(memmem(joined->certificate.data, joined->certificate.len, "BEGIN CERTIFICATE", 17));
	assert_int_equal(model_host(&w.model, "hostB")->state, GANTRY__HOST_STATE__HOST_STATE_JOINING);
	assert_int_equal(w.model.state->n_voters, 1);
	/* The answer was lost: the same host may ask again, another one may not. */
	request_join(&c, token, "hostB", "10.0.0.2");
	assert_int_equal(next_reply(&c)->joined->node_id, 2);
	request_join(&c, token, "hostC", "10.0.0.3");
	EXPECT_ERROR(&c, PERMISSION, "used by host hostB");
	assert_int_equal(w.model.state->n_hosts, 2);
	drop_client(&c);
	drop_client(&local);
	tls_context_free(anonymous);
}

static void test_join_with_bad_token_name_address_or_release_is_rejected(void **state)
{
	struct client c;
	char *token;

	open_unix(&c);
	token = new_token(&c);
	request_join(&c, "00112233445566778899aabbccddeeff", "hostB", "10.0.0.2");
	EXPECT_ERROR(&c, PERMISSION, "no such join token");
	request_join(&c, "", "hostB", "10.0.0.2");
	EXPECT_ERROR(&c, PERMISSION, "no such join token");
	request_join(&c, token, "host B", "10.0.0.2");
	EXPECT_ERROR(&c, BAD_DATA, "host B");
	request_join(&c, token, "hostB", "10.0.0.2\n}");
	EXPECT_ERROR(&c, BAD_DATA, "IP address");
	request_join(&c, token, "hostA", "10.0.0.2");
	EXPECT_ERROR(&c, EXISTS, "hostA");
	request_join(&c, token, "hostB", "10.0.0.1");
	EXPECT_ERROR(&c, EXISTS, "hostA");
	request_join_as(&c, 0, token, "hostB", "10.0.0.2", false);
	EXPECT_ERROR(&c, CONSTRAINT, "install that release there first");
	assert_int_equal(w.n_proposed, 0);
	/* A refusal does not use the token up. */
	request_join(&c, token, "hostB", "10.0.0.2");
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_JOINED);
	drop_client(&c);
}

static void test_join_waits_until_ring_has_loaded_the_host(void **state)
{
	Gantry__Host *member = model_host(&w.model, "hostA");
	const uint32_t nodes[] = {1, 2};
	struct client c;
	char *token;

	w.runs_corosync = true;
	open_unix(&c);
	token = new_token(&c);
	request_join(&c, token, "hostB", "10.0.0.2");
	EXPECT_ERROR(&c, RETRY, "hostA has not added hostB");
	member->corosync_nodes = mem_dup(nodes, sizeof(nodes));
	member->n_corosync_nodes = 2;
	request_join(&c, token, "hostB", "10.0.0.2");
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_JOINED);
	drop_client(&c);
}

/* hostB is a member and lost, and alone has the volume local/data. */
static void make_lost_host(void)
{
	Gantry__Host host = GANTRY__HOST__INIT;
	Gantry__CmdHostAdd add = {PROTOBUF_C_MESSAGE_INIT(&gantry__cmd_host_add__descriptor), &host};
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__Pool *pool = PB_NEW(Gantry__Pool, gantry__pool__init);
	Gantry__Volume *volume = PB_NEW(Gantry__Volume, gantry__volume__init);

	host.node_id = 2;
	host.name = (char *)"hostB";
	host.address = (char *)"10.0.0.2";
	command.body_case = GANTRY__COMMAND__BODY_HOST_ADD;
	command.host_add = &add;
	command_now(&command);
	model_host(&w.model, "hostB")->state = GANTRY__HOST_STATE__HOST_STATE_LOST;
	pb_set_string(&pool->name, "local");
	PB_APPEND(w.model.state, pools, pool);
	pb_set_string(&volume->pool, "local");
	pb_set_string(&volume->name, "data");
	pb_set_string(&volume->host, "hostB");
	volume->state = GANTRY__VOLUME_STATE__VOLUME_STATE_READY;
	PB_APPEND(w.model.state, volumes, volume);
}

static void test_failed_host_is_replaced_only_after_fence_confirmation(void **state)
{
	struct client c;
	char *token;

	make_lost_host();
	open_unix(&c);
	token = new_token(&c);
	request_join_as(&c, LEVEL_NEWEST, token, "hostB", "10.0.0.2", true);
	EXPECT_ERROR(&c, EXISTS, "'clusterctl fence confirm hostB --yes'");
	model_host(&w.model, "hostB")->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	request_join(&c, token, "hostB", "10.0.0.2");
	EXPECT_ERROR(&c, EXISTS,
		     "--replace takes its place; data that only this host had is lost then: volumes local/data");
	assert_int_equal(w.n_proposed, 0);
	request_join_as(&c, LEVEL_NEWEST, token, "hostB", "10.0.0.2", true);
	/* Its number is not given again. */
	assert_int_equal(next_reply(&c)->joined->node_id, 3);
	assert_int_equal(w.model.state->n_hosts, 2);
	assert_int_equal(w.model.state->n_volumes, 0);
	assert_int_equal(model_host(&w.model, "hostB")->state, GANTRY__HOST_STATE__HOST_STATE_JOINING);
	drop_client(&c);
}

static void test_used_join_token_does_not_readmit_a_former_host(void **state)
{
	Gantry__CmdHostRemove remove = GANTRY__CMD_HOST_REMOVE__INIT;
	Gantry__Command command = GANTRY__COMMAND__INIT;
	struct client c;
	char *token;

	open_unix(&c);
	token = new_token(&c);
	request_join(&c, token, "hostB", "10.0.0.2");
	remove.node_id = next_reply(&c)->joined->node_id;
	model_host(&w.model, "hostB")->worker = true;
	model_host(&w.model, "hostB")->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	remove.name = (char *)"hostB";
	command.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	command.host_remove = &remove;
	command_now(&command);
	request_join(&c, token, "hostB", "10.0.0.2");
	EXPECT_ERROR(&c, PERMISSION, "used by host hostB");
	drop_client(&c);
}

static void test_used_join_token_does_not_make_a_dead_worker_a_member(void **state)
{
	struct client c;
	char *token;

	open_unix(&c);
	token = new_token(&c);
	request_join(&c, token, "hostB", "10.0.0.2");
	next_reply(&c);
	model_host(&w.model, "hostB")->worker = true;
	model_host(&w.model, "hostB")->state = GANTRY__HOST_STATE__HOST_STATE_DEAD;
	request_join_as(&c, LEVEL_NEWEST, token, "hostB", "10.0.0.2", true);
	EXPECT_ERROR(&c, PERMISSION, "used by host hostB");
	drop_client(&c);
}

static void test_join_is_unavailable_without_ca_key(void **state)
{
	Gantry__CtlToken request = GANTRY__CTL_TOKEN__INIT;
	struct client c;

	unlink(w.path[P_CA_KEY]);
	open_unix(&c);
	REQUEST(&c, 1, TOKEN, token, &request);
	EXPECT_ERROR(&c, UNAVAILABLE, "CA");
	drop_client(&c);
}

static void test_join_tokens_are_stored_hashed(void **state)
{
	struct buf text = {0};
	struct client c;
	const char *secret;
	struct err err = {0};

	open_unix(&c);
	secret = strchr(new_token(&c), '.') + 1;
	assert_int_equal(atomic_file_read(w.path[P_TOKENS], 4096, &text, &err), 0);
	assert_null(strstr(buf_str(&text), secret));
	assert_int_equal(text.data[64], ' ');
	buf_free(&text);
	drop_client(&c);
}

/* ---- consoles */

static void agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = gantry__agent_message__unpack(NULL, frame->len, frame->payload);
	Gantry__AgentMessage out = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__ConsoleData text = GANTRY__CONSOLE_DATA__INIT;
	Gantry__ConsoleClose end = GANTRY__CONSOLE_CLOSE__INIT;

	out.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA;
	out.console_data = &text;
	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_CONSOLE_OPEN) {
		text.data = (ProtobufCBinaryData){.data = (uint8_t *)m->console_open->domain,
						  .len = strlen(m->console_open->domain)};
		rpc_send_message(conn, FRAME_AGENT, &out.base);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA && m->console_data->data.data[0] == 'q') {
		end.reason = (char *)"the guest ended";
		out.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_CLOSE;
		out.console_close = &end;
		rpc_send_message(conn, FRAME_AGENT, &out.base);
	} else if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA) {
		text.data = m->console_data->data;
		rpc_send_message(conn, FRAME_AGENT, &out.base);
	}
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

static void add_domain(const char *name, const char *uuid, const char *host)
{
	Gantry__Domain *d = PB_NEW(Gantry__Domain, gantry__domain__init);

	d->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&d->spec->name, name);
	pb_set_string(&d->spec->uuid, uuid);
	pb_set_string(&d->host, host);
	d->id = (uint32_t)w.model.state->n_domains + 1;
	PB_APPEND(w.model.state, domains, d);
}

static void type(struct client *c, const char *text)
{
	Gantry__ConsoleData data = GANTRY__CONSOLE_DATA__INIT;

	data.data = (ProtobufCBinaryData){.data = (uint8_t *)text, .len = strlen(text)};
	REQUEST(c, 5, CONSOLE_DATA, console_data, &data);
}

static void test_console_is_relayed_to_agent(void **state)
{
	Gantry__ConsoleOpen open = GANTRY__CONSOLE_OPEN__INIT;
	Gantry__CtlMessage *a;
	struct err err = {0};
	struct client c;

	add_domain("web", "aaaaaaaa-0000-0000-0000-000000000001", "hostA");
	assert_int_equal(
		rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, &err), 0);
	open_unix(&c);
	open.domain = (char *)"web";
	REQUEST(&c, 5, CONSOLE_OPEN, console_open, &open);
	a = next_reply(&c);
	assert_int_equal(a->id, 5);
	/* The agent is asked by the uuid. */
	assert_memory_equal(a->console_data->data.data, "aaaaaaaa-0000", 13);
	REQUEST(&c, 6, CONSOLE_OPEN, console_open, &open);
	EXPECT_ERROR(&c, EXISTS, "open already");
	type(&c, "ls\n");
	assert_memory_equal(next_reply(&c)->console_data->data.data, "ls\n", 3);
	type(&c, "q");
	a = next_reply(&c);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE);
	assert_string_equal(a->console_close->reason, "the guest ended");
	UNTIL(!w.agent_conn);
	/* Another one on the same connection, and this time the client goes. */
	REQUEST(&c, 7, CONSOLE_OPEN, console_open, &open);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA);
	drop_client(&c);
	UNTIL(!w.agent_conn);
}

static void test_client_is_served_after_congested_console_closes(void **state)
{
	static char input[LIMIT_CONSOLE_QUEUE_BYTES * 3 / 2];
	Gantry__ConsoleOpen open = GANTRY__CONSOLE_OPEN__INIT;
	Gantry__AgentMessage out = GANTRY__AGENT_MESSAGE__INIT;
	Gantry__ConsoleClose end = GANTRY__CONSOLE_CLOSE__INIT;
	struct client c;

	add_domain("web", "aaaaaaaa-0000-0000-0000-000000000001", "hostA");
	assert_int_equal(
		rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, NULL), 0);
	open_unix(&c);
	open.domain = (char *)"web";
	REQUEST(&c, 5, CONSOLE_OPEN, console_open, &open);
	next_reply(&c);
	rpc_conn_pause_reading(w.agent_conn, true);
	memset(input, 'x', sizeof(input) - 1);
	type(&c, input);
	UNTIL(rpc_conn_queued_bytes(c.conn) == 0);
	/* clusterd reads the rest from the socket, and pauses the client. */
	for (int i = 0; i < 100; i++)
		uv_run(&w.loop, UV_RUN_NOWAIT);
	out.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_CLOSE;
	out.console_close = &end;
	rpc_send_message(w.agent_conn, FRAME_AGENT, &out.base);
	assert_int_equal(next_reply(&c)->body_case, GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE);
	assert_string_not_equal(new_token(&c), "");
	drop_client(&c);
}

static void test_console_open_fails_without_running_domain_or_agent(void **state)
{
	Gantry__ConsoleOpen open = GANTRY__CONSOLE_OPEN__INIT;
	struct client c;

	add_domain("web", "aaaaaaaa-0000-0000-0000-000000000001", "hostA");
	add_domain("off", "aaaaaaaa-0000-0000-0000-000000000002", "");
	open_unix(&c);
	open.domain = (char *)"nope";
	REQUEST(&c, 1, CONSOLE_OPEN, console_open, &open);
	EXPECT_ERROR(&c, NO_SUCH, "nope");
	open.domain = (char *)"off";
	REQUEST(&c, 2, CONSOLE_OPEN, console_open, &open);
	EXPECT_ERROR(&c, UNAVAILABLE, "does not run");
	open.domain = (char *)"web";
	REQUEST(&c, 3, CONSOLE_OPEN, console_open, &open);
	EXPECT_ERROR(&c, UNAVAILABLE, "agent");
	drop_client(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
		T(test_join_with_valid_token_is_accepted),
		T(test_join_with_bad_token_name_address_or_release_is_rejected),
		T(test_join_waits_until_ring_has_loaded_the_host),
		T(test_failed_host_is_replaced_only_after_fence_confirmation),
		T(test_used_join_token_does_not_readmit_a_former_host),
		T(test_used_join_token_does_not_make_a_dead_worker_a_member),
		T(test_join_is_unavailable_without_ca_key),
		T(test_join_tokens_are_stored_hashed),
		T(test_console_is_relayed_to_agent),
		T(test_client_is_served_after_congested_console_closes),
		T(test_console_open_fails_without_running_domain_or_agent),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
