/* Most hosts are lost for good: an administrator lets the rest continue, and removed hosts learn that they are out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "tests/unit/member_world.h"

struct outcome {
	bool replied;
	Gantry__Status status;
	char text[ERR_TEXT_MAX];
};

static void on_outcome(void *data, const Gantry__CommandResult *result)
{
	struct outcome *outcome = data;

	assert_false(outcome->replied);
	outcome->replied = true;
	outcome->status = result->status;
	snprintf(outcome->text, sizeof(outcome->text), "%s", result->text);
}

static void recover(struct world *w, size_t on, const char *hosts, struct outcome *ret)
{
	char names[MEMBERS_MAX][8], *list[MEMBERS_MAX];
	size_t n = 0;

	*ret = (struct outcome){0};
	for (; *hosts; hosts++, n++) {
		snprintf(names[n], sizeof(names[n]), "host%c", *hosts);
		list[n] = names[n];
	}
	step(w, on,
	     &(struct node_event){.type = NODE_EVENT_RECOVER,
				  .u.recover = {.hosts = list, .n = n, .cb = on_outcome, .data = ret}});
	run(w);
	pass(w, 1000);
}

static void assert_refused(const struct outcome *outcome, Gantry__Status status, const char *expected)
{
	assert_true(outcome->replied);
	assert_int_equal(outcome->status, status);
	if (!strstr(outcome->text, expected))
		fail_msg("'%s' is not in: %s", expected, outcome->text);
}

static void test_forced_recovery_lets_one_of_three_hosts_continue(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdFenceRun fence = GANTRY__CMD_FENCE_RUN__INIT;
	struct outcome outcome;
	struct world w;

	make_world(&w, 3, true);
	view(&w, "ABC", "");
	off(&w, 2);
	off(&w, 3);
	view(&w, "A", "");
	pass(&w, 60000);
	assert_false(node_is_caught_up(w.node[1]));
	recover(&w, 1, "BC", &outcome);
	assert_true(outcome.replied);
	assert_int_equal(outcome.status, GANTRY__STATUS__STATUS_OK);
	assert_true(node_is_quorate(w.node[1]));
	assert_state(&w, 1, "hostB", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	assert_state(&w, 1, "hostC", GANTRY__HOST_STATE__HOST_STATE_DEAD);
	assert_int_equal(node_model(w.node[1])->state->n_voters, 1);
	/* Nobody is there who could see it die, or it would do so at each start. */
	fence.host = (char *)"hostA";
	fence.reason = (char *)"";
	command.body_case = GANTRY__COMMAND__BODY_FENCE_RUN;
	command.fence_run = &fence;
	outcome.replied = false;
	step(&w, 1,
	     &(struct node_event){
		     .type = NODE_EVENT_PROPOSE,
		     .u.propose = {.command = &command, .patient = true, .cb = on_outcome, .data = &outcome}});
	run(&w);
	assert_refused(&outcome, GANTRY__STATUS__STATUS_CONSTRAINT, "the only one that is left");
	end_world(&w);
}

/* They are two of the three voters that they remember. */
static void test_hosts_dropped_by_recovery_cannot_form_old_quorum(void **state)
{
	struct outcome outcome;
	struct world w;

	make_world(&w, 3, true);
	view(&w, "ABC", "");
	off(&w, 2);
	off(&w, 3);
	view(&w, "A", "");
	recover(&w, 1, "BC", &outcome);
	assert_int_equal(outcome.status, GANTRY__STATUS__STATUS_OK);
	begin(&w, 2);
	begin(&w, 3);
	view(&w, "BC", "");
	assert_false(node_is_caught_up(w.node[2]));
	assert_true(w.out[2] && w.out[3] && node_is_stopped(w.node[2]) && node_is_stopped(w.node[3]));
	assert_state_text(&w, 2, "was recovered without host hostB");
	assert_true(node_is_quorate(w.node[1]));
	end_world(&w);
}

/* The way between them was cut at first: they learn it once it is whole. */
static void test_hosts_dropped_by_forced_quorum_recovery_stop_once_partition_heals(void **state)
{
	struct outcome outcome;
	struct world w;

	make_world(&w, 3, true);
	view(&w, "ABC", "");
	off(&w, 2);
	off(&w, 3);
	view(&w, "A", "");
	recover(&w, 1, "BC", &outcome);
	w.no_tls = true;
	begin(&w, 2);
	begin(&w, 3);
	view(&w, "BC", "");
	pass(&w, 3000);
	assert_true(node_is_caught_up(w.node[2]));
	w.no_tls = false;
	pass(&w, 11000);
	assert_true(node_is_stopped(w.node[2]) && node_is_stopped(w.node[3]));
	end_world(&w);
}

static void test_forced_quorum_recovery_refuses_to_drop_live_hosts(void **state)
{
	struct outcome outcome;
	struct world w;

	make_world(&w, 3, true);
	view(&w, "ABC", "");
	recover(&w, 1, "BC", &outcome);
	assert_refused(&outcome, GANTRY__STATUS__STATUS_CONSTRAINT, "the cluster has its quorum");
	off(&w, 3);
	view(&w, "A", "B");
	recover(&w, 1, "BC", &outcome);
	assert_refused(&outcome, GANTRY__STATUS__STATUS_CONSTRAINT, "'hostB' is not gone: its corosync responds");
	/* The ring is cut, the network is not. */
	view(&w, "A", "");
	recover(&w, 1, "BC", &outcome);
	assert_refused(&outcome, GANTRY__STATUS__STATUS_CONSTRAINT,
		       "'hostB' is not gone: its clusterd answers at 10.79.0.2");
	off(&w, 2);
	recover(&w, 1, "B", &outcome);
	assert_refused(&outcome, GANTRY__STATUS__STATUS_CONSTRAINT, "'hostC' is missing too");
	recover(&w, 1, "BD", &outcome);
	assert_refused(&outcome, GANTRY__STATUS__STATUS_NO_SUCH, "no host 'hostD'");
	assert_false(node_is_caught_up(w.node[1]));
	end_world(&w);
}

static void test_forced_recovery_lets_two_of_five_hosts_continue(void **state)
{
	struct outcome outcome;
	struct world w;

	make_world(&w, 5, true);
	view(&w, "ABCDE", "");
	off(&w, 1);
	off(&w, 3);
	off(&w, 4);
	view(&w, "BE", "");
	recover(&w, 5, "ACD", &outcome);
	assert_int_equal(outcome.status, GANTRY__STATUS__STATUS_OK);
	assert_true(node_is_quorate(w.node[2]) && node_is_quorate(w.node[5]));
	assert_int_equal(node_model(w.node[2])->state->n_voters, 2);
	begin(&w, 1);
	begin(&w, 3);
	begin(&w, 4);
	view(&w, "ACD", "");
	assert_true(node_is_stopped(w.node[1]) && node_is_stopped(w.node[3]) && node_is_stopped(w.node[4]));
	end_world(&w);
}

/* Half of the voters had gone on alone, and were lost before those that came back had their votes again. */
static void test_forced_recovery_works_from_non_voting_members(void **state)
{
	struct outcome outcome;
	struct world w;

	make_world_of(&w, 4, 2, true);
	off(&w, 1);
	off(&w, 2);
	view(&w, "CD", "");
	assert_false(node_is_caught_up(w.node[3]));
	recover(&w, 4, "AB", &outcome);
	assert_true(outcome.replied);
	assert_int_equal(outcome.status, GANTRY__STATUS__STATUS_OK);
	assert_true(node_is_quorate(w.node[3]) && node_is_quorate(w.node[4]));
	assert_int_equal(node_model(w.node[3])->state->n_voters, 2);
	end_world(&w);
}

/* The others do not name it in their corosync.conf any more. */
static void test_removed_host_detects_its_removal_on_return(void **state)
{
	Gantry__Command command = GANTRY__COMMAND__INIT;
	Gantry__CmdHostRemove body = GANTRY__CMD_HOST_REMOVE__INIT;
	struct outcome outcome = {0};
	struct world w;

	make_world(&w, 3, true);
	view(&w, "ABC", "");
	off(&w, 3);
	view(&w, "AB", "");
	body.name = (char *)"hostC";
	body.node_id = 3;
	command.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	command.host_remove = &body;
	step(&w, 1,
	     &(struct node_event){
		     .type = NODE_EVENT_PROPOSE,
		     .u.propose = {.command = &command, .patient = true, .cb = on_outcome, .data = &outcome}});
	run(&w);
	pass(&w, 500);
	assert_int_equal(outcome.status, GANTRY__STATUS__STATUS_OK);
	begin(&w, 3);
	view(&w, "C", "");
	assert_true(w.out[3]);
	assert_state_text(&w, 3, "host hostC was removed from cluster test");
	end_world(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_forced_recovery_lets_one_of_three_hosts_continue),
		cmocka_unit_test(test_hosts_dropped_by_recovery_cannot_form_old_quorum),
		cmocka_unit_test(test_hosts_dropped_by_forced_quorum_recovery_stop_once_partition_heals),
		cmocka_unit_test(test_forced_quorum_recovery_refuses_to_drop_live_hosts),
		cmocka_unit_test(test_forced_recovery_lets_two_of_five_hosts_continue),
		cmocka_unit_test(test_forced_recovery_works_from_non_voting_members),
		cmocka_unit_test(test_removed_host_detects_its_removal_on_return),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
