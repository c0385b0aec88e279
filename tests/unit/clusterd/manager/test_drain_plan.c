/* Which guests a drain may stop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/drain_plan.h"
#include "tests/unit/model_fixture.h"

static void test_guest_that_would_be_stopped_gets_the_only_free_place(void **state)
{
	struct sched_hosts drained = {};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_running_domain(&f, 1, 5, "hostA", "");
	fixture_running_domain(&f, 2, 5, "hostB", "");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {'move_only': true}}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'draining', 'drain': {'may_stop': true}}}");
	sched_hosts_add_or_remove(&drained, 0, true);
	sched_hosts_add_or_remove(&drained, 1, true);

	struct planner *planner = planner_new(&f.m);
	struct drain_plan plan = drain_plan_make(planner, &f.m, &drained, DRAIN_PLAN_EXACT);

	assert_int_equal(plan.n_moves, 2);
	for (size_t i = 0; i < plan.n_moves; i++)
		assert_string_equal(plan.moves[i].domain->host, plan.moves[i].to ? "hostB" : "hostA");
	drain_plan_clear(&plan);
	planner_free(planner);
	fixture_end(&f);
}

static void test_stop_that_arrives_after_the_end_of_its_drain_is_refused(void **state)
{
	static const char *const stops[] = {
		"{'epoch': 1, 'domain_goal': {'domain': 'vm1', 'how': 'shutdown', 'host_stops': true}}",
		"{'epoch': 1, 'domain_save': {'domain': 'vm1', 'name': 'vm1', 'host_stops': true}}",
	};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {'may_stop': true}}}");
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'active'}}");
	fixture_refused(&f, STATUS(RETRY), "no longer being drained", stops[0]);
	fixture_refused(&f, STATUS(RETRY), "no longer being drained", stops[1]);
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {'may_stop': true}}}");
	fixture_ok(&f, stops[0]);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_guest_that_would_be_stopped_gets_the_only_free_place),
		cmocka_unit_test(test_stop_that_arrives_after_the_end_of_its_drain_is_refused),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
