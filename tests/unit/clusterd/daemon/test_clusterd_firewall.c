/* clusterd collects counters and flows of the firewall from the agents, here from a fake one of hostA. hostB is not
 * online. */
#include "tests/unit/clusterd_api_fixture.h"

#include "lib/base/cleanup.h"
#include "tests/unit/firewall_world.h"

#define FLOW(port, ip, mac, more)                                                                                      \
	"{'ip_protocol': 6, 'port': " #port ", 'peer_ip': '" ip "', 'peer_mac': '" mac "', " more "}"
#define ROUTER "52:54:00:00:00:01"

/* clang-format off */
static const char *const pages[] = {
	"{'last': 'x', 'domains': [{'uuid': '" UUID_OF(3) "', 'since_ms': 5, 'refused_in': 4, "
	"'counters': [{'rule_id': 1, 'connections': 10}], 'flows': ["
	FLOW(5432, "10.1.0.2", ROUTER, "'count': 10, 'last_ms': 10") ","
	FLOW(5432, "10.1.0.77", MAC_OF(1), "'refused': true, 'count': 3, 'last_ms': 20") ","
	FLOW(22, "8.8.8.8", ROUTER, "'refused': true, 'count': 1, 'last_ms': 30") ","
	"{'direction': 'out', 'port': 35020, 'peer_mac': '" ROUTER "', 'count': 1, 'last_ms': 5}]}]}",
	/* db1 once more, as another host would report it after a migration; and a domain that is gone. */
	"{'domains': [{'uuid': '" UUID_OF(3) "', 'refused_in': 2, 'counters': [{'rule_id': 1, 'connections': 1}], "
	"'flows': [" FLOW(5432, "10.1.0.77", MAC_OF(1), "'refused': true, 'count': 2, 'last_ms': 40") "]}, "
	"{'uuid': '" UUID_OF(9) "', 'refused_in': 100, 'flows': [" FLOW(1, "1.1.1.1", ROUTER, "'refused': true") "]}]}",
};
/* clang-format on */

static struct {
	bool silent;
	uint32_t more; /* refused flows on the last page */
	int requested;
	size_t uuids; /* in the last question */
} agent;

static void agent_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = gantry__agent_message__unpack(NULL, frame->len, frame->payload);
	Gantry__AgentMessage reply = GANTRY__AGENT_MESSAGE__INIT;
	bool last = *m->firewall_request->after != '\0';
	Gantry__FirewallFacts *facts = world_message(pages[last], &gantry__firewall_facts__descriptor);

	for (uint32_t i = 0; last && i < agent.more; i++) {
		Gantry__FirewallFlow *flow = pb_clone(facts->domains[0]->flows[0]);

		flow->port = 10000 + i;
		flow->last_ms = 100 + i;
		PB_APPEND(facts->domains[0], flows, flow);
	}
	agent.requested++;
	agent.uuids = m->firewall_request->n_uuids;
	reply.body_case = GANTRY__AGENT_MESSAGE__BODY_FIREWALL_FACTS;
	reply.firewall_facts = facts;
	if (!agent.silent)
		rpc_send_message(conn, FRAME_AGENT, &reply.base);
	gantry__firewall_facts__free_unpacked(facts, NULL);
	gantry__agent_message__free_unpacked(m, NULL);
}

static void agent_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	if (w.agent_conn == conn)
		w.agent_conn = NULL;
}

static void agent_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = agent_frame, .on_close = agent_close};

	w.agent_conn = conn;
	rpc_conn_set_callbacks(conn, &callbacks, NULL);
}

static int begin(void **state)
{
	struct fixture f;

	set_up(state);
	memset(&agent, 0, sizeof(agent));
	f = (struct fixture){.m = w.model, .index = w.model.state->applied_index, .epoch = 1};
	fixture_ok(&f,
		   "{'host_state': {'name': 'hostA', 'state': 'online', 'incarnation': 1, 'reason': 'it has joined'}}");
	fixture_ok(&f, "{'host_add': {'host': {'node_id': 2, 'name': 'hostB', 'address': '10.0.0.2'}}}");
	world_fill(&f);
	fixture_ok(&f, "{'role_create': {'role': {'name': 'nothing', 'rights': ['metrics']}}}");
	w.model = f.m;
	gantry__command_result__free_unpacked(f.result, NULL);
	return rpc_listen_unix(&w.loop, w.path[P_AGENT], 1u << FRAME_AGENT, agent_accept, NULL, &w.agent, NULL);
}

static void send_json_message(struct client *c, const char *credential, const char *text)
{
	Gantry__CtlMessage *m = world_message(text, &gantry__ctl_message__descriptor);

	pb_set_string(&m->credential, credential);
	send_to_api(c, 1, m);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static const Gantry__CtlFirewallFlows *flows_of(struct client *c)
{
	const Gantry__CtlMessage *a = next_reply(c);

	if (a->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR)
		fail_msg("%s", a->error->text);
	assert_int_equal(a->body_case, GANTRY__CTL_MESSAGE__BODY_FIREWALL_FLOWS);
	return a->firewall_flows;
}

static void expect_flows(struct client *c, const char *want)
{
	const Gantry__CtlFirewallFlows *all = flows_of(c);
	struct buf text = {0};

	for (size_t i = 0; i < all->n_flows; i++) {
		const Gantry__FirewallDomainFlow *f = all->flows[i];

		buf_printf(&text, "%s %s %s(%s) %u %s|", f->domain, f->service, f->peer_domain, f->peer_ip,
			   (unsigned)f->count, f->refused ? "refused" : "allowed");
	}
	for (size_t i = 0; i < all->n_notes; i++)
		buf_printf(&text, "%s|", all->notes[i]);
	assert_string_equal(buf_str(&text), want);
	buf_free(&text);
}

#define NO_HOST_B "what hostB has seen is missing: it is not online|"

static void test_firewall_counters_and_drops_are_summed_across_pages(void **state)
{
	const Gantry__CtlFirewallSets *status;
	struct client c;

	open_unix(&c);
	send_json_message(&c, "", "{'firewall_status': {'counters': true}}");
	status = next_reply(&c)->firewall_sets;
	assert_int_equal(status->unprotected, 4);
	assert_string_equal(status->sets[0]->domains[0], "db1");
	assert_int_equal(status->sets[0]->refused_in, 6);
	assert_int_equal(status->sets[0]->rules[0]->connections, 11);
	send_json_message(&c, "", "{'firewall_log': {}}");
	expect_flows(&c, "db1 tcp/5432 web1(10.1.0.77) 5 refused|db1 tcp/22 (8.8.8.8) 1 refused|" NO_HOST_B);
	drop_client(&c);
}

static void test_firewall_dry_run_lists_flows_with_changed_verdict(void **state)
{
	uint64_t index = w.model.state->applied_index;
	struct client c;

	open_unix(&c);
	send_json_message(
		&c, "",
		"{'firewall_try': {'command': {'firewall_set': {'set': 'db', 'who': ['db1'], 'rules': [{'protocol': "
		"'tcp', 'peer': '@tier=web'}, {'direction': 'out', 'protocol': 'any', 'peer': 'any'}]}}}}");
	expect_flows(&c, "db1 tcp/5432 web1(10.1.0.77) 5 allowed|db1 tcp/5432 app1(10.1.0.2) 10 refused|"
			 "db1 ether/0x88cc () 1 refused|" NO_HOST_B);
	send_json_message(&c, "", "{'firewall_try': {'command': {'firewall_delete': {'set': 'db'}}}}");
	EXPECT_ERROR(&c, CONSTRAINT, "is in use");
	send_json_message(&c, "", "{'firewall_try': {'command': {'user_delete': {'name': 'anna'}}}}");
	EXPECT_ERROR(&c, USAGE, "only a change of a rule set");
	send_json_message(&c, "", "{'firewall_try': {}}");
	EXPECT_ERROR(&c, USAGE, "only a change of a rule set");
	assert_int_equal(w.model.state->applied_index, index);
	drop_client(&c);
}

static void test_firewall_log_hides_names_of_other_tenants(void **state)
{
	Gantry__Command *grant =
		world_message("{'grant_set': {'user': 'anna', 'domain': 'db1', 'grant': {'role': 'viewer'}}}",
			      &gantry__command__descriptor);
	struct client c;

	add_anna("nothing");
	command_now(grant);
	gantry__command__free_unpacked(grant, NULL);
	open_unix(&c);
	send_json_message(&c, SECRET, "{'firewall_log': {'domain': 'db1'}}");
	expect_flows(&c, "db1 tcp/5432 (10.1.0.77) 5 refused|db1 tcp/22 (8.8.8.8) 1 refused|"
			 "what a host has seen is missing|");
	assert_int_equal(agent.uuids, 1);
	drop_client(&c);
}

static void test_long_firewall_log_keeps_newest_flows(void **state)
{
	const Gantry__CtlFirewallFlows *log;
	struct client c;

	agent.more = 2500;
	open_unix(&c);
	send_json_message(&c, "", "{'firewall_log': {}}");
	log = flows_of(&c);
	assert_int_equal(log->n_flows, LIMIT_FIREWALL_SHOWN_FLOWS);
	assert_string_equal(log->flows[0]->service, "tcp/12499");
	assert_string_equal(log->flows[log->n_flows - 1]->service, "tcp/11500");
	assert_string_equal(log->notes[0], "only the newest 1000 flows are listed");
	drop_client(&c);
}

static void test_firewall_query_ends_when_agent_or_client_disconnects(void **state)
{
	struct client c;

	agent.silent = true;
	open_unix(&c);
	send_json_message(&c, "", "{'firewall_log': {}}");
	send_json_message(&c, "", "{'firewall_log': {}}");
	EXPECT_ERROR(&c, RETRY, "too many questions");
	UNTIL(agent.requested == 1);
	rpc_conn_close(w.agent_conn, NULL);
	expect_flows(&c, NO_HOST_B "what hostA has seen is missing: its agent does not answer|");
	send_json_message(&c, "", "{'firewall_log': {}}");
	UNTIL(agent.requested == 2);
	drop_client(&c);
	UNTIL(!w.agent_conn);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_firewall_counters_and_drops_are_summed_across_pages),
		TEST(test_firewall_dry_run_lists_flows_with_changed_verdict),
		TEST(test_firewall_log_hides_names_of_other_tenants),
		TEST(test_long_firewall_log_keeps_newest_flows),
		TEST(test_firewall_query_ends_when_agent_or_client_disconnects),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
