/* Small rules of the agent: which goals count, how the end of a QEMU is interpreted, what is reported about a domain,
 * what a migration may do. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/core/domain_reported_state.h"
#include "agent/core/goals_check.h"
#include "agent/core/goals_order.h"
#include "agent/core/guest_restarts.h"
#include "agent/core/migration_rule.h"
#include "lib/pb/pb.h"

#define STATE(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define GOAL(x) GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_##x
#define ROWS(t) (sizeof(t) / sizeof((t)[0]))

static void test_desired_state_with_older_epoch_or_index_of_same_cluster_is_stale(void **state)
{
	static const struct {
		uint64_t epoch, index;
		const char *cluster;
		bool older;
	} rows[] = {
		{2, 50, "c1", false}, {2, 51, "c1", false}, {2, 49, "c1", true},
		{1, 99, "c1", true},  {3, 1, "c1", false},  {1, 1, "c2", false},
	};
	struct goals_order known = {"c1", 2, 50}, none = {0};

	for (size_t i = 0; i < ROWS(rows); i++) {
		Gantry__AgentGoals goals = GANTRY__AGENT_GOALS__INIT;

		goals.cluster_uuid = (char *)rows[i].cluster;
		goals.epoch = rows[i].epoch;
		goals.index = rows[i].index;
		assert_int_equal(goals_order_is_stale(&known, &goals), rows[i].older);
		assert_false(goals_order_is_stale(&none, &goals));
	}
}

static void test_agent_ignores_quorum_heartbeat_from_older_leader_epoch(void **state)
{
	struct goals_order known = {"c1", 5, 50};
	Gantry__AgentQuorum quorum = GANTRY__AGENT_QUORUM__INIT;

	quorum.quorate = true;
	quorum.epoch = 4;
	assert_false(goals_order_is_heartbeat_fresh(&known, true, &quorum));
	assert_true(goals_order_is_heartbeat_fresh(&known, false,
						   &quorum)); /* an agent that has just begun obeys nothing yet */
	quorum.epoch = 5;
	assert_true(goals_order_is_heartbeat_fresh(&known, true, &quorum));
	quorum.quorate = false;
	quorum.epoch = 4;
	assert_true(goals_order_is_heartbeat_fresh(&known, true, &quorum));
}

static const Gantry__DomainSpec *only_web3_runs(void *data, const char *uuid)
{
	const Gantry__DomainSpec *web3 = data;

	return strcmp(uuid, web3->uuid) == 0 ? web3 : NULL;
}

/* Its host does all else that it is told, and says what is wrong with that one. */
static void test_invalid_domain_does_not_block_other_domains(void **state)
{
	static const struct {
		const char *uuid, *name, *mac;
		const char *why; /* NULL: it stays in the goals */
	} rows[] = {
		{"00000000-0000-4000-8000-000000000001", "web1", "02:16:3e:00:00:01", NULL},
		{"00000000-0000-4000-8000-000000000002", "web2", "\xff\xfe", "not UTF-8"},
		{"00000000-0000-4000-8000-000000000003", "web3", "\xff\xfe", NULL},
		{"../../../etc", "web4", "", "uuid"},
		{"00000000-0000-4000-8000-000000000005", "a/b", "", "name"},
	};
	Gantry__AgentGoals *goals = PB_NEW(Gantry__AgentGoals, gantry__agent_goals__init);
	Gantry__AgentReport *refused = PB_NEW(Gantry__AgentReport, gantry__agent_report__init);
	Gantry__DomainSpec web3 = GANTRY__DOMAIN_SPEC__INIT;
	size_t n_refused = 0, n_kept = 0;

	web3.uuid = (char *)rows[2].uuid;
	web3.name = (char *)"web3";
	for (size_t i = 0; i < ROWS(rows); i++) {
		Gantry__DomainGoal *goal = PB_NEW(Gantry__DomainGoal, gantry__domain_goal__init);

		goal->generation = 1;
		goal->goal = GOAL(RUNNING);
		goal->spec = PB_NEW(Gantry__DomainSpec, gantry__domain_spec__init);
		pb_set_string(&goal->spec->uuid, rows[i].uuid);
		pb_set_string(&goal->spec->name, rows[i].name);
		PB_APPEND(goal->spec, nics, PB_NEW(Gantry__Nic, gantry__nic__init));
		pb_set_string(&goal->spec->nics[0]->mac, rows[i].mac);
		PB_APPEND(goals, domains, goal);
	}
	goals_remove_invalid(goals, only_web3_runs, &web3, refused);
	for (size_t i = 0; i < ROWS(rows); i++) {
		if (!rows[i].why) {
			assert_string_equal(goals->domains[n_kept++]->spec->name, rows[i].name);
			continue;
		}
		/* From the last to the first. */
		const Gantry__DomainReport *reported = refused->domains[refused->n_domains - ++n_refused];

		assert_string_equal(reported->uuid, rows[i].uuid);
		assert_non_null(strstr(reported->reason, rows[i].why));
		assert_int_equal(reported->state, STATE(FAILED));
	}
	assert_int_equal(goals->n_domains, n_kept);
	assert_int_equal(refused->n_domains, n_refused);
	/* The one that runs goes on as it was begun. */
	assert_int_equal(goals->domains[1]->spec->n_nics, 0);
	gantry__agent_goals__free_unpacked(goals, NULL);
	gantry__agent_report__free_unpacked(refused, NULL);
}

static void test_qemu_exit_is_classified_by_domain_state(void **state)
{
	static const struct {
		struct domain_exit x;
		enum domain_end end;
	} rows[] = {
		{{ACTUAL_STARTING}, END_FAILED},
		{{ACTUAL_RUNNING, .has_run = true}, END_CRASHED},
		{{ACTUAL_RUNNING, .has_run = true, .guest_shutdown = true}, END_STOPPED},
		{{ACTUAL_RUNNING, .has_run = true, .guest_reboot = true}, END_STOPPED},
		{{ACTUAL_RUNNING, .has_run = true, .guest_panicked = true, .guest_shutdown = true}, END_CRASHED},
		{{ACTUAL_INCOMING, .incoming = true}, END_GONE},
		{{ACTUAL_COMPLETE, .incoming = true}, END_GONE},
		{{ACTUAL_STARTING, .incoming = true}, END_GONE},
		{{ACTUAL_STARTING, .incoming = true, .activating = true}, END_CRASHED},
		{{ACTUAL_RUNNING, .incoming = true, .has_run = true}, END_CRASHED},
		{{ACTUAL_OUTGOING_HELD, .has_run = true}, END_CRASHED},
		{{ACTUAL_SERVING, .has_run = true}, END_GONE}, /* its guest runs elsewhere */
	};

	for (size_t i = 0; i < ROWS(rows); i++)
		assert_int_equal(domain_outcome_of_exit(&rows[i].x), rows[i].end);
}

static void test_killed_domain_reports_stop_reason(void **state)
{
	Gantry__DomainGoal goal = GANTRY__DOMAIN_GOAL__INIT;
	Gantry__MigrationGoal migration = GANTRY__MIGRATION_GOAL__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;
	struct reconcile_input in = {.actual = ACTUAL_RUNNING, .actual_generation = 7};
	struct domain_kill kill;

	migration.task = &task;
	migration.incoming = true;
	goal.generation = 7;
	assert_int_equal(domain_outcome_of_kill(&in).end, END_GONE); /* not ours */
	in.goal = &goal;
	kill = domain_outcome_of_kill(&in);
	assert_true(kill.quit && kill.end == END_STOPPED);
	in.fenced = true;
	assert_false(domain_outcome_of_kill(&in).fenced); /* not HA */
	goal.ha = true;
	assert_false(domain_outcome_of_kill(&in).fenced); /* it is left running */
	in.expelled = true;
	kill = domain_outcome_of_kill(&in);
	assert_true(kill.fenced && !kill.quit && kill.end == END_CRASHED);
	in.fenced = false;
	in.actual_generation = 6;
	assert_int_equal(domain_outcome_of_kill(&in).end, END_GONE);
	in.actual_generation = 7;
	in.actual = ACTUAL_INCOMING;
	in.migration = &migration;
	assert_int_equal(domain_outcome_of_kill(&in).end, END_GONE);
	task.committed = true;
	assert_int_equal(domain_outcome_of_kill(&in).end, END_CRASHED);
	in.actual = ACTUAL_ABSENT;
	goal.goal = GOAL(RUNNING);
	assert_true(domain_outcome_is_incoming_lost(&in, false));
	assert_false(domain_outcome_is_incoming_lost(&in, true));
	goal.goal = GOAL(STOPPED);
	assert_false(domain_outcome_is_incoming_lost(&in, false));
}

static void test_state_file_determines_state_of_adopted_qemu(void **state)
{
	assert_int_equal(domain_outcome_of_adoption(RECORD_RUNNING), ACTUAL_STARTING);
	assert_int_equal(domain_outcome_of_adoption(RECORD_OUTGOING), ACTUAL_OUTGOING_HELD);
	assert_int_equal(domain_outcome_of_adoption(RECORD_COMPLETE), ACTUAL_COMPLETE);
	assert_int_equal(domain_outcome_of_adoption(RECORD_INCOMING), ACTUAL_INCOMING);
	assert_int_equal(domain_outcome_of_missed_exit(RECORD_STARTING), END_RETRY);
	assert_int_equal(domain_outcome_of_missed_exit(RECORD_RUNNING), END_CRASHED);
	assert_int_equal(domain_outcome_of_missed_exit(RECORD_OUTGOING), END_CRASHED);
	assert_int_equal(domain_outcome_of_missed_exit(RECORD_COMPLETE), END_GONE);
	assert_int_equal(domain_outcome_of_adoption(RECORD_SERVING), ACTUAL_SERVING);
	assert_int_equal(domain_outcome_of_missed_exit(RECORD_SERVING), END_GONE);
}

static void test_internal_state_maps_to_reported_domain_state(void **state)
{
	Gantry__DomainGoal run = GANTRY__DOMAIN_GOAL__INIT, stop = GANTRY__DOMAIN_GOAL__INIT;
	struct {
		struct domain_facts f;
		Gantry__DomainState state;
		enum reported_state_source of;
	} rows[] = {
		{{&run, ACTUAL_ABSENT}, STATE(STARTING), REPORTED_CURRENT},
		{{&stop, ACTUAL_ABSENT}, STATE(STOPPED), REPORTED_CURRENT},
		{{&run, ACTUAL_ABSENT, .ended_generation = 7, .ended_state = STATE(CRASHED)},
		 STATE(CRASHED),
		 REPORTED_EXIT},
		{{&run, ACTUAL_ABSENT, .ended_generation = 6, .ended_state = STATE(CRASHED)},
		 STATE(STARTING),
		 REPORTED_CURRENT},
		{{&run, ACTUAL_STARTING, 7}, STATE(STARTING), REPORTED_CURRENT},
		{{&run, ACTUAL_STARTING, 7, .has_run = true}, STATE(RUNNING), REPORTED_CURRENT},
		{{&run, ACTUAL_RUNNING, 7}, STATE(RUNNING), REPORTED_CURRENT},
		{{&stop, ACTUAL_RUNNING, 7}, STATE(STOPPING), REPORTED_CURRENT},
		{{&run, ACTUAL_PAUSED, 7}, STATE(PAUSED), REPORTED_CURRENT},
		{{&run, ACTUAL_OUTGOING_HELD, 7}, STATE(RUNNING), REPORTED_CURRENT},
		{{&run, ACTUAL_STOPPING, 7, END_RETRY}, STATE(STARTING), REPORTED_CURRENT},
		{{&run, ACTUAL_STOPPING, 7, END_CRASHED}, STATE(STOPPING), REPORTED_CURRENT},
		{{&run, ACTUAL_RUNNING, 6}, STATE(STARTING), REPORTED_WAITING},
		{{&run, ACTUAL_ENDED, 7, END_CRASHED, .ended_generation = 7, .ended_state = STATE(FAILED)},
		 STATE(STOPPING),
		 REPORTED_CURRENT},
	};

	run.goal = GOAL(RUNNING);
	run.generation = stop.generation = 7;
	for (size_t i = 0; i < ROWS(rows); i++) {
		struct domain_reported_state reported = domain_reported_state(&rows[i].f);

		assert_int_equal(reported.state, rows[i].state);
		assert_int_equal(reported.of, rows[i].of);
	}
}

static void test_agent_commits_or_aborts_migration_according_to_desired_state(void **state)
{
	Gantry__DomainGoal owner = GANTRY__DOMAIN_GOAL__INIT, newer = GANTRY__DOMAIN_GOAL__INIT;
	Gantry__MigrationGoal open = GANTRY__MIGRATION_GOAL__INIT, done = GANTRY__MIGRATION_GOAL__INIT,
			      other = GANTRY__MIGRATION_GOAL__INIT;
	Gantry__MigrationGoal serves = GANTRY__MIGRATION_GOAL__INIT;
	Gantry__Task open_task = GANTRY__TASK__INIT, done_task = GANTRY__TASK__INIT, other_task = GANTRY__TASK__INIT,
		     serves_task = GANTRY__TASK__INIT;
	struct {
		struct migration_facts f;
		enum migration_decision decision;
	} rows[] = {
		/* task, incoming, source's generation, here, goal, owner */
		{{3, true, 6, true, &open, NULL}, MIGRATION_UNDECIDED},
		{{3, false, 6, true, &open, &owner}, MIGRATION_UNDECIDED},
		{{3, true, 6, true, &done, &newer}, MIGRATION_WAITS_FOR_DOMAIN},
		{{3, true, 6, true, NULL, NULL}, MIGRATION_ABORTED},
		{{3, true, 6, true, &other, NULL}, MIGRATION_ABORTED},
		{{3, true, 6, true, NULL, &newer}, MIGRATION_COMMITTED}, /* and over */
		{{3, false, 6, true, &done, NULL}, MIGRATION_COMMITTED},
		{{3, false, 6, true, NULL, NULL}, MIGRATION_COMMITTED},
		{{3, false, 6, true, NULL, &newer}, MIGRATION_COMMITTED},
		{{3, false, 6, true, NULL, &owner}, MIGRATION_WAITS_FOR_DOMAIN},
		{{3, false, 6, false, NULL, &owner}, MIGRATION_ABORTED},
		{{3, false, 6, true, &serves, NULL}, MIGRATION_SERVES},
		{{3, true, 6, true, &serves, &newer}, MIGRATION_WAITS_FOR_DOMAIN},
	};

	owner.generation = 6;
	newer.generation = 7;
	open.task = &open_task;
	done.task = &done_task;
	other.task = &other_task;
	serves.task = &serves_task;
	open_task.id = done_task.id = serves_task.id = 3;
	other_task.id = 4;
	done_task.committed = serves_task.committed = serves_task.post_copy = true;
	for (size_t i = 0; i < ROWS(rows); i++)
		assert_int_equal(migration_rule_commit_or_abort(&rows[i].f), rows[i].decision);
}

static void test_restarted_migration_destination_is_detected_as_lost(void **state)
{
	static const struct {
		Gantry__MigrationStage own, task;
		bool lost;
	} rows[] = {
		{GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION, GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION, false},
		{GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION, GANTRY__MIGRATION_STAGE__STAGE_RESERVATION,
		 false}, /* the source is ahead by a word */
		{GANTRY__MIGRATION_STAGE__STAGE_PRE_MIGRATION, GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT, true},
		{GANTRY__MIGRATION_STAGE__STAGE_RESERVATION, GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY, true},
		{GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY, GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT, false},
		{GANTRY__MIGRATION_STAGE__STAGE_COMMITMENT, GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY, false},
	};
	Gantry__Task task = GANTRY__TASK__INIT;

	for (size_t i = 0; i < ROWS(rows); i++) {
		task.stage = rows[i].task;
		assert_int_equal(migration_rule_destination_is_lost(&task, rows[i].own), rows[i].lost);
	}
}

static void test_post_copy_memory_is_classified_as_lost_or_pending(void **state)
{
	static const struct {
		bool committed, post_copy, incoming, source_lost, whole, lost;
	} rows[] = {
		/* the source: its QEMU alone */
		{true, true, false, false, true, false},
		{true, true, false, false, false, true},
		{true, true, false, true, true, false},
		/* the destination: an unreachable source is waited for, a lost one only matters if something is missing
		 */
		{true, true, true, false, false, false},
		{true, true, true, true, false, true},
		{true, true, true, true, true, false},
		/* no memory is on two hosts */
		{false, false, false, false, false, false},
		{true, false, false, false, false, false},
		{true, false, true, true, false, false},
	};
	Gantry__MigrationGoal goal = GANTRY__MIGRATION_GOAL__INIT;
	Gantry__Task task = GANTRY__TASK__INIT;

	goal.task = &task;
	for (size_t i = 0; i < ROWS(rows); i++) {
		task.committed = rows[i].committed;
		task.post_copy = rows[i].post_copy;
		task.source_lost = rows[i].source_lost ? (char *)"host1, the source, died" : (char *)"";
		goal.incoming = rows[i].incoming;
		assert_int_equal(migration_rule_post_copy_is_lost(&goal, rows[i].whole, 0), rows[i].lost);
		assert_int_equal(migration_rule_post_copy_is_pending(&goal), rows[i].post_copy && rows[i].incoming);
	}
	assert_false(migration_rule_post_copy_is_lost(NULL, false, 0));
	/* Nobody can bring memory to a QEMU that does not speak. */
	task.committed = task.post_copy = goal.incoming = true;
	task.source_lost = (char *)"";
	assert_false(migration_rule_post_copy_is_lost(&goal, false, MIGRATION_RULE_SILENT_MS - 1));
	assert_true(migration_rule_post_copy_is_lost(&goal, false, MIGRATION_RULE_SILENT_MS));
	assert_false(migration_rule_post_copy_is_pending(NULL));
}

static void test_reboot_loop_events_are_rate_limited(void **state)
{
	struct guest_restarts r = {0};
	unsigned seen = 0;
	uint32_t restarts = 0;
	uint64_t last = 0;

	guest_restarts_publish_count(&r, 1000, 5000);
	assert_int_equal(r.reported_wall, 0);
	guest_restarts_count_reset(&r, true, 2000, 6000);
	assert_true(r.reported == 1 && r.reported_wall == 6000);
	guest_restarts_publish_count(&r, 2000 + GUEST_RESTARTS_REPORT_MS, 66000);
	assert_int_equal(r.reported_wall, 0);

	/* Every 2 s, for an hour: after 0, 1, 3, 7, 15, 25, 35, 45 and 55 minutes. */
	for (uint64_t s = 100; s < 3700; s += 2) {
		guest_restarts_count_reset(&r, true, s * 1000, s * 1000);
		if (r.reported_wall == last)
			continue;
		last = r.reported_wall;
		restarts += r.reported;
		seen++;
	}
	assert_int_equal(seen, 9);
	assert_int_equal(restarts, 55 * 30 + 1);
}

static void test_firmware_reset_is_not_counted_as_guest_reboot(void **state)
{
	struct guest_restarts by_user = {0}, by_guest = {0};

	guest_restarts_count_reset(&by_user, false, 1000, 5000);
	guest_restarts_count_reset(&by_user, true, 1100, 5100);
	assert_true(by_user.reported == 0 && by_user.unreported == 0);
	guest_restarts_count_reset(&by_guest, true, 1000, 5000);
	guest_restarts_count_reset(&by_guest, true, 1100, 5100);
	assert_true(by_guest.reported == 1 && by_guest.unreported == 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_desired_state_with_older_epoch_or_index_of_same_cluster_is_stale),
		cmocka_unit_test(test_agent_ignores_quorum_heartbeat_from_older_leader_epoch),
		cmocka_unit_test(test_invalid_domain_does_not_block_other_domains),
		cmocka_unit_test(test_qemu_exit_is_classified_by_domain_state),
		cmocka_unit_test(test_killed_domain_reports_stop_reason),
		cmocka_unit_test(test_state_file_determines_state_of_adopted_qemu),
		cmocka_unit_test(test_internal_state_maps_to_reported_domain_state),
		cmocka_unit_test(test_agent_commits_or_aborts_migration_according_to_desired_state),
		cmocka_unit_test(test_restarted_migration_destination_is_detected_as_lost),
		cmocka_unit_test(test_post_copy_memory_is_classified_as_lost_or_pending),
		cmocka_unit_test(test_firmware_reset_is_not_counted_as_guest_reboot),
		cmocka_unit_test(test_reboot_loop_events_are_rate_limited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
