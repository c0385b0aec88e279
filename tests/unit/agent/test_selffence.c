#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/selffence.h"

static void test_self_fence_timer_runs_from_agent_start(void **state)
{
	struct selffence sf;

	selffence_init(&sf, 1000);
	assert_false(selffence_check_quorum_timeout(&sf, 1000));
	assert_false(selffence_check_quorum_timeout(&sf, 1000 + SELFFENCE_KILL_MS - 1));
	assert_true(selffence_check_quorum_timeout(&sf, 1000 + SELFFENCE_KILL_MS));
	assert_false(sf.ever_quorate);
}

static void test_heartbeat_defers_and_lifts_self_fence(void **state)
{
	struct selffence sf;

	selffence_init(&sf, 0);
	for (uint64_t t = 0; t <= 3 * SELFFENCE_KILL_MS; t += SELFFENCE_HEARTBEAT_MS) {
		selffence_on_quorum_heartbeat(&sf, true, t);
		assert_false(selffence_check_quorum_timeout(&sf, t));
	}
	assert_true(sf.ever_quorate);
	uint64_t last = sf.last_quorate_ms;
	assert_true(selffence_check_quorum_timeout(&sf, last + SELFFENCE_KILL_MS));
	/* stays fenced until quorum is back, whatever the clock says */
	assert_true(selffence_check_quorum_timeout(&sf, last + SELFFENCE_KILL_MS + 1));
	selffence_on_quorum_heartbeat(&sf, true, last + SELFFENCE_KILL_MS + 2);
	assert_false(selffence_check_quorum_timeout(&sf, last + SELFFENCE_KILL_MS + 2));
}

static void test_heartbeat_without_quorum_does_not_defer_self_fence(void **state)
{
	struct selffence sf;

	selffence_init(&sf, 0);
	for (uint64_t t = 0; t < SELFFENCE_KILL_MS; t += SELFFENCE_HEARTBEAT_MS) {
		selffence_on_quorum_heartbeat(&sf, false, t);
		assert_false(selffence_check_quorum_timeout(&sf, t));
	}
	selffence_on_quorum_heartbeat(&sf, false, SELFFENCE_KILL_MS);
	assert_true(selffence_check_quorum_timeout(&sf, SELFFENCE_KILL_MS));
	selffence_on_quorum_heartbeat(&sf, false, SELFFENCE_KILL_MS + 1);
	assert_true(selffence_check_quorum_timeout(&sf, SELFFENCE_KILL_MS + 1));
}

static void test_self_fence_tolerates_clock_going_backwards(void **state)
{
	struct selffence sf;

	selffence_init(&sf, 50000);
	selffence_on_quorum_heartbeat(&sf, true, 60000);
	assert_false(selffence_check_quorum_timeout(&sf, 10));
	selffence_on_quorum_heartbeat(&sf, true, 20);
	assert_int_equal(sf.last_quorate_ms, 60000);
	assert_true(selffence_check_quorum_timeout(&sf, 60000 + SELFFENCE_KILL_MS));
}

static void test_self_fence_timer_pauses_while_clusterd_is_down(void **state)
{
	struct selffence sf;

	selffence_init(&sf, 0);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	selffence_set_clusterd_present(&sf, false, 2000);
	selffence_set_clusterd_present(&sf, false, 3000);
	assert_false(selffence_check_quorum_timeout(&sf, 10 * SELFFENCE_KILL_MS));
	/* it is back and says "no quorum": what was left of the time before it went is left now */
	selffence_set_clusterd_present(&sf, true, 10 * SELFFENCE_KILL_MS);
	selffence_on_quorum_heartbeat(&sf, false, 10 * SELFFENCE_KILL_MS);
	assert_false(selffence_check_quorum_timeout(&sf, 11 * SELFFENCE_KILL_MS - 1001));
	assert_true(selffence_check_quorum_timeout(&sf, 11 * SELFFENCE_KILL_MS - 1000));
	/* what is fenced stays so when clusterd goes */
	selffence_set_clusterd_present(&sf, false, 12 * SELFFENCE_KILL_MS);
	assert_true(selffence_check_quorum_timeout(&sf, 12 * SELFFENCE_KILL_MS));
}

static void test_self_fence_timer_with_watchdog_runs_while_clusterd_is_down(void **state)
{
	struct selffence sf;

	selffence_init(&sf, 0);
	selffence_set_guarded(&sf, true, 0);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	selffence_set_clusterd_present(&sf, false, 2000);
	assert_int_equal(selffence_feed_until_ms(&sf), 1000 + SELFFENCE_KILL_MS);
	assert_false(selffence_check_quorum_timeout(&sf, 1000 + SELFFENCE_KILL_MS - 1));
	assert_true(selffence_check_quorum_timeout(&sf, 1000 + SELFFENCE_KILL_MS));
	assert_true(selffence_is_expelled(&sf));
	/* a clusterd alone does not lift it, its quorum does */
	selffence_set_clusterd_present(&sf, true, 2 * SELFFENCE_KILL_MS);
	assert_true(selffence_check_quorum_timeout(&sf, 2 * SELFFENCE_KILL_MS));
	selffence_on_quorum_heartbeat(&sf, true, 2 * SELFFENCE_KILL_MS);
	assert_false(selffence_check_quorum_timeout(&sf, 2 * SELFFENCE_KILL_MS));
}

static void test_host_on_whose_watchdog_nobody_relies_is_never_expelled(void **state)
{
	Gantry__SelfFenceGoal goal = GANTRY__SELF_FENCE_GOAL__INIT;
	struct selffence sf;

	assert_true(selffence_is_watchdog_used(NULL, false));
	assert_true(selffence_is_watchdog_used(&goal, false));
	assert_false(selffence_is_watchdog_used(&goal, true));
	goal.watchdog_unused = true;
	assert_false(selffence_is_watchdog_used(&goal, false));
	selffence_init(&sf, 0);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	assert_true(selffence_check_quorum_timeout(&sf, 100 * SELFFENCE_KILL_MS));
	assert_false(selffence_is_expelled(&sf));
	assert_int_equal(selffence_feed_until_ms(&sf), UINT64_MAX);
}

/* Returns whether host 1 of `voters`, which loses the quorum, is expelled while the hosts up to `reached` accept its
 * heartbeats. */
static bool is_expelled_with_heartbeats(uint32_t voters, uint32_t reached)
{
	Gantry__SelfFenceGoal goal = GANTRY__SELF_FENCE_GOAL__INIT;
	Gantry__PeerHost hosts[LIMIT_MEMBERS], *list[LIMIT_MEMBERS];
	struct selffence sf;

	for (goal.voters = list; goal.n_voters < voters; goal.n_voters++) {
		list[goal.n_voters] = &hosts[goal.n_voters];
		hosts[goal.n_voters] = (Gantry__PeerHost){.node_id = (uint32_t)goal.n_voters + 1};
	}
	selffence_init(&sf, 0);
	selffence_set_guarded(&sf, true, 0);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	for (uint64_t now = 2000; now < 10 * SELFFENCE_KILL_MS; now += DEADLINE_PEER_HEARTBEAT_MS) {
		selffence_check_quorum_timeout(&sf, now);
		/* A host that is no voter, and a repeated reply, do not count. */
		selffence_on_heartbeat_accepted(&sf, &goal, 99, now);
		for (uint32_t id = 1; id <= 2 * reached; id++)
			selffence_on_heartbeat_accepted(&sf, &goal, (id + 1) / 2, now);
	}
	if (selffence_is_expelled(&sf)) {
		for (uint32_t id = 1; id <= voters; id++)
			selffence_on_heartbeat_accepted(&sf, &goal, id, 10 * SELFFENCE_KILL_MS);
		assert_int_equal(selffence_feed_until_ms(&sf), 0);
	}
	return selffence_is_expelled(&sf);
}

static void test_heartbeats_that_half_of_the_voters_accept_keep_the_watchdog_fed(void **state)
{
	for (uint32_t voters = 1; voters <= 9; voters++)
		for (uint32_t reached = 0; reached <= voters; reached++)
			assert_int_equal(is_expelled_with_heartbeats(voters, reached), voters - reached > voters / 2);
}

/* Step by step as the drawing in selffence.c has it: the host is reset before the others may take time for a
 * confirmation. */
static void test_worst_case_self_fence_finishes_before_failover(void **state)
{
	struct selffence sf;
	uint64_t lost = 100000, heard = lost + DEADLINE_HEARD_MS + SELFFENCE_HEARTBEAT_MS, fed = 0, now;

	selffence_init(&sf, 0);
	selffence_set_guarded(&sf, true, 0);
	for (now = 0; now <= heard; now += 100)
		selffence_on_quorum_heartbeat(&sf, true, now);
	selffence_set_clusterd_present(&sf, false, now);
	for (; now < lost + SELFFENCE_OTHERS_WAIT_MS; now += 100)
		if (!selffence_check_quorum_timeout(&sf, now))
			fed = now;
	assert_in_range(fed, heard, heard + SELFFENCE_KILL_MS);
	assert_true(fed + SELFFENCE_WATCHDOG_MS + SELFFENCE_WATCHDOG_LATE_MS < lost + DEADLINE_WATCHDOG_FENCE_MS);
}

static void test_agent_downtime_counts_only_with_watchdog(void **state)
{
	struct selffence_record record = {0};
	struct selffence sf;

	selffence_init(&sf, 0);
	selffence_set_guarded(&sf, true, 0);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	assert_true(selffence_update_record(&sf, 6000, &record));
	selffence_resume(&sf, &record, 60000);
	selffence_set_guarded(&sf, true, 60000);
	assert_true(selffence_check_quorum_timeout(&sf, 60000));
	/* The agent before has withdrawn the watchdog. */
	selffence_resume(&sf, &record, 6000);
	selffence_set_guarded(&sf, false, 6000);
	assert_true(selffence_update_record(&sf, 6000, &record));
	selffence_resume(&sf, &record, 60000);
	assert_false(selffence_update_record(&sf, 70000, &record));
	selffence_set_guarded(&sf, true, 70000);
	selffence_set_clusterd_present(&sf, true, 70000);
	assert_false(selffence_check_quorum_timeout(&sf, 84999));
	assert_true(selffence_check_quorum_timeout(&sf, 85000));
	assert_false(selffence_is_expelled(&sf));
}

static void test_agent_keeps_domains_while_a_fence_would_only_stop_guests(void **state)
{
	const struct selffence_guests running = {.running = 1};
	struct selffence sf;

	selffence_resume(&sf, &(struct selffence_record){0}, 1000);
	assert_false(selffence_keeps_domains(&sf, &running));
	selffence_set_clusterd_present(&sf, true, 1000);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	assert_true(selffence_check_quorum_timeout(&sf, 10 * SELFFENCE_KILL_MS));
	assert_true(selffence_keeps_domains(&sf, &running));
	assert_true(selffence_keeps_domains(&sf, &(struct selffence_guests){0}));
	assert_true(selffence_keeps_domains(&sf, &(struct selffence_guests){.running = 1, .waiting = 1}));
	assert_false(selffence_keeps_domains(&sf, &(struct selffence_guests){.waiting = 1}));
	assert_true(selffence_keeps_domains(&sf, &(struct selffence_guests){.running = 1, .fenced = 1}));
	assert_false(selffence_keeps_domains(&sf, &(struct selffence_guests){.fenced = 1}));
	selffence_set_guarded(&sf, true, 10 * SELFFENCE_KILL_MS);
	assert_true(selffence_keeps_domains(&sf, &(struct selffence_guests){.running = 1, .fenced = 1}));
	assert_false(selffence_keeps_domains(&sf, &(struct selffence_guests){.fenced = 1}));
	assert_false(selffence_keeps_domains(&sf, &(struct selffence_guests){.waiting = 1}));
	assert_true(selffence_keeps_domains(&sf, &(struct selffence_guests){.waiting = 1, .stranded = true}));
	assert_true(selffence_check_quorum_timeout(&sf, 11 * SELFFENCE_KILL_MS));
	assert_false(selffence_keeps_domains(&sf, &running));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_self_fence_timer_runs_from_agent_start),
		cmocka_unit_test(test_heartbeat_defers_and_lifts_self_fence),
		cmocka_unit_test(test_heartbeat_without_quorum_does_not_defer_self_fence),
		cmocka_unit_test(test_self_fence_tolerates_clock_going_backwards),
		cmocka_unit_test(test_self_fence_timer_pauses_while_clusterd_is_down),
		cmocka_unit_test(test_self_fence_timer_with_watchdog_runs_while_clusterd_is_down),
		cmocka_unit_test(test_worst_case_self_fence_finishes_before_failover),
		cmocka_unit_test(test_agent_downtime_counts_only_with_watchdog),
		cmocka_unit_test(test_agent_keeps_domains_while_a_fence_would_only_stop_guests),
		cmocka_unit_test(test_host_on_whose_watchdog_nobody_relies_is_never_expelled),
		cmocka_unit_test(test_heartbeats_that_half_of_the_voters_accept_keep_the_watchdog_fed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
