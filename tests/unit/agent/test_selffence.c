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
	selffence_set_clusterd_present(&sf, false, 0);
	selffence_set_has_watchdog(&sf);
	assert_true(selffence_check_quorum_timeout(&sf, SELFFENCE_KILL_MS));
	selffence_init(&sf, 0);
	selffence_set_has_watchdog(&sf);
	selffence_set_clusterd_present(&sf, false, 0);
	selffence_set_clusterd_present(&sf, true, 500);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	selffence_set_clusterd_present(&sf, false, 2000);
	assert_false(selffence_check_quorum_timeout(&sf, 1000 + SELFFENCE_KILL_MS - 1));
	assert_true(selffence_check_quorum_timeout(&sf, 1000 + SELFFENCE_KILL_MS));
	/* a clusterd alone does not lift it, its quorum does */
	selffence_set_clusterd_present(&sf, true, 2 * SELFFENCE_KILL_MS);
	assert_true(selffence_check_quorum_timeout(&sf, 2 * SELFFENCE_KILL_MS));
	selffence_on_quorum_heartbeat(&sf, true, 2 * SELFFENCE_KILL_MS);
	assert_false(selffence_check_quorum_timeout(&sf, 2 * SELFFENCE_KILL_MS));
}

/* Step by step as the drawing in selffence.c has it: the host is reset before the others may take time for a
 * confirmation. */
static void test_worst_case_self_fence_finishes_before_failover(void **state)
{
	struct selffence sf;
	uint64_t lost = 100000, heard = lost + DEADLINE_HEARD_MS + SELFFENCE_HEARTBEAT_MS, fed = 0, now;

	selffence_init(&sf, 0);
	selffence_set_has_watchdog(&sf);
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
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	assert_true(selffence_update_record(&sf, 6000, &record));
	selffence_resume(&sf, &record, true, 60000);
	assert_true(selffence_check_quorum_timeout(&sf, 60000));
	selffence_resume(&sf, &record, false, 60000);
	assert_false(selffence_update_record(&sf, 70000, &record));
	selffence_set_clusterd_present(&sf, true, 70000);
	assert_false(selffence_check_quorum_timeout(&sf, 84999));
	assert_true(selffence_check_quorum_timeout(&sf, 85000));
}

static void test_agent_keeps_domains_only_between_first_quorum_and_self_fence(void **state)
{
	struct selffence_record record = {0};
	struct selffence sf;

	selffence_resume(&sf, &record, false, 1000);
	assert_false(selffence_keeps_domains(&sf, 1000));
	selffence_set_clusterd_present(&sf, true, 1000);
	selffence_on_quorum_heartbeat(&sf, true, 1000);
	assert_true(selffence_keeps_domains(&sf, SELFFENCE_KILL_MS));
	assert_false(selffence_keeps_domains(&sf, 1000 + SELFFENCE_KILL_MS));
	/* Without a clusterd the countdown pauses, also in the next agent, unless the host has a watchdog. */
	selffence_update_record(&sf, 2000, &record);
	selffence_resume(&sf, &record, false, 3000);
	assert_true(selffence_keeps_domains(&sf, 10 * SELFFENCE_KILL_MS));
	selffence_resume(&sf, &record, true, 3000);
	assert_false(selffence_keeps_domains(&sf, 10 * SELFFENCE_KILL_MS));
	/* The next agent knows that the countdown has ended. */
	selffence_update_record(&sf, 2 * SELFFENCE_KILL_MS, &record);
	selffence_resume(&sf, &record, false, 2 * SELFFENCE_KILL_MS);
	assert_false(selffence_keeps_domains(&sf, 2 * SELFFENCE_KILL_MS));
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
		cmocka_unit_test(test_agent_keeps_domains_only_between_first_quorum_and_self_fence),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
