/* Sending an agent's goals over a real connection, for any number of goals, and whether the agent accepts them. */
#include "lib/cluster/feature_level.h"
#include "clusterd/daemon/goals_sender.h"
#include "lib/pb/goals_parts.h"
#include "lib/pb/pb.h"
#include "tests/unit/rpc_fixture.h"

#define KINDS (1u << FRAME_AGENT)

/* What plays the agent puts the parts together as one does. */
struct agent_end {
	struct goals_parts parts;
	Gantry__AgentGoals *goals;
	unsigned whole;
};

static struct goals_sender sender;
static struct agent_end agent;

static void agent_on_frame(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	Gantry__AgentMessage *m = gantry__agent_message__unpack(NULL, frame->len, frame->payload);
	Gantry__AgentGoals *goals = NULL;
	struct err err;

	assert_non_null(m);
	if (m->body_case == GANTRY__AGENT_MESSAGE__BODY_GOALS)
		goals = pb_clone(m->goals);
	else
		assert_int_equal(goals_parts_reassemble_message(&agent.parts, m->goals_part, &goals, &err), 0);
	agent.whole += m->body_case == GANTRY__AGENT_MESSAGE__BODY_GOALS;
	gantry__agent_message__free_unpacked(m, NULL);
	if (!goals)
		return;
	gantry__agent_goals__free_unpacked(agent.goals, NULL);
	agent.goals = goals;
}

static void agent_on_accept(struct rpc_conn *conn, void *data)
{
	static const struct rpc_callbacks callbacks = {.on_frame = agent_on_frame, .on_close = fixture_on_close};
	struct fixture *f = data;

	fixture_on_accept(conn, f);
	rpc_conn_set_callbacks(conn, &callbacks, &f->accepted[f->n_accepted - 1]);
}

static void clusterd_on_drain(struct rpc_conn *conn, void *data)
{
	goals_sender_flush(&sender);
}

static struct fixture *connected(struct end *clusterd)
{
	static const struct rpc_callbacks callbacks = {
		.on_open = fixture_on_open, .on_close = fixture_on_close, .on_drain = clusterd_on_drain};
	struct fixture *f = fixture_new();
	struct err err;

	assert_int_equal(rpc_listen_unix(&f->loop, f->path, KINDS, agent_on_accept, f, &f->listener, &err), 0);
	assert_int_equal(rpc_connect_unix(&f->loop, f->path, KINDS, &callbacks, clusterd, &clusterd->conn, &err), 0);
	RUN_UNTIL(f, clusterd->opens);
	return f;
}

static void disconnect(struct fixture *f, struct end *clusterd)
{
	goals_sender_reset(&sender);
	rpc_conn_close(clusterd->conn, NULL);
	RUN_UNTIL(f, clusterd->closes);
	fixture_free(f);
	goals_parts_free_reassembly_buffer(&agent.parts);
	if (agent.goals)
		gantry__agent_goals__free_unpacked(agent.goals, NULL);
	agent = (struct agent_end){0};
}

static void add(uint64_t index, size_t bytes)
{
	Gantry__AgentGoals *goals = PB_NEW(Gantry__AgentGoals, gantry__agent_goals__init);
	Gantry__DomainGoal *goal = PB_NEW(Gantry__DomainGoal, gantry__domain_goal__init);
	char *text = mem_alloc(bytes + 1);

	memset(text, 'x', bytes);
	goals->index = index;
	goal->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
	pb_set_string(&goal->spec->name, "web1");
	pb_set_string(&goal->spec->cmdline, text);
	PB_APPEND(goals, domains, goal);
	goals_sender_enqueue(&sender, goals, 1000);
	gantry__agent_goals__free_unpacked(goals, NULL);
	free(text);
}

/* More than a connection holds back, and others meanwhile: the newest come last. */
static void test_desired_state_of_any_size_reaches_agent(void **state)
{
	struct end clusterd = {0};
	struct fixture *f = connected(&clusterd);

	add(7, LIMIT_RPC_QUEUE_BYTES + 2 * LIMIT_FRAME_BYTES);
	goals_sender_on_agent_hello(&sender, clusterd.conn);
	add(8, 10);
	add(9, LIMIT_RPC_QUEUE_BYTES);
	RUN_UNTIL(f, agent.goals && agent.goals->index == 9);
	assert_int_equal(strlen(agent.goals->domains[0]->spec->cmdline), LIMIT_RPC_QUEUE_BYTES);
	assert_int_equal(agent.whole, 0);
	disconnect(f, &clusterd);
}

/* Only what can be taken no more is said to be untaken. */
static void test_desired_state_not_accepted_by_agent_is_reported(void **state)
{
	Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
	Gantry__AgentError refusal = GANTRY__AGENT_ERROR__INIT;
	struct end clusterd = {0};
	struct fixture *f = connected(&clusterd);
	char text[GOALS_ERROR_CHARS];

	goals_sender_on_agent_hello(&sender, clusterd.conn);
	add(7, 10);
	report.goals_index = 6;
	goals_sender_on_report(&sender, &report, 1000 + GOALS_ACCEPT_TIMEOUT_MS);
	assert_int_equal(report.untaken_index, 0);
	assert_non_null(goals_sender_failure(&sender, 1000 + GOALS_ACCEPT_TIMEOUT_MS, text));
	refusal.goals_index = 7;
	refusal.text = (char *)"they are another host's";
	goals_sender_on_agent_refusal(&sender, &refusal);
	goals_sender_on_report(&sender, &report, 1000 + GOALS_ACCEPT_TIMEOUT_MS);
	assert_int_equal(report.untaken_index, 7);
	assert_non_null(goals_sender_failure(&sender, 1000, text));
	assert_non_null(strstr(text, "another host's"));
	report.goals_index = 7;
	report.untaken_index = 0;
	goals_sender_on_report(&sender, &report, 1000 + GOALS_ACCEPT_TIMEOUT_MS);
	assert_int_equal(report.untaken_index, 0);
	assert_null(goals_sender_failure(&sender, 1000 + GOALS_ACCEPT_TIMEOUT_MS, text));
	disconnect(f, &clusterd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_desired_state_of_any_size_reaches_agent),
		cmocka_unit_test(test_desired_state_not_accepted_by_agent_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
