/* The probation of hosts that have failed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/model/hosts/host_health.h"
#include "clusterd/core/sched/sched.h"
#include "tests/unit/host_reports.h"

static bool on_probation(struct cluster *c)
{
	return host_health_is_on_probation(model_host(&c->f.m, "hostC"));
}

/* hostC is confirmed dead, and returns with a new boot. */
static void crash_and_return(struct cluster *c, const char *boot)
{
	static const char *const states[] = {"lost", "fencing", "dead"};
	unsigned long long incarnation = model_host(&c->f.m, "hostC")->incarnation;

	for (size_t i = 0; i < ARRAY_SIZE(states); i++)
		fixture_okf(
			&c->f,
			"{'host_state': {'name': 'hostC', 'state': '%s', 'incarnation': %llu, 'confirmation': 'off'}}",
			states[i], incarnation);
	c->f.time_ms += 3600000;
	fixture_okf(&c->f, "{'host_state': {'name': 'hostC', 'state': 'online', 'incarnation': %llu}}",
		    incarnation + 1);
	report_boot(c, "hostC", boot);
}

static void expect_probation(struct cluster *c, unsigned seconds)
{
	pass_seconds(c, seconds - 1);
	assert_true(on_probation(c));
	pass_seconds(c, 2);
	assert_false(on_probation(c));
}

static void test_probation_doubles_with_each_failure_until_it_is_forgiven(void **state)
{
	struct cluster *c = *state;

	report_boot(c, "hostC", "1");
	crash_and_return(c, "2");
	expect_probation(c, 600);
	report_boot(c, "hostC", "3"); /* so fast that it was not fenced */
	expect_probation(c, 1200);
	crash_and_return(c, "4");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostC', 'mode': 'active'}}");
	assert_false(on_probation(c));
	crash_and_return(c, "5");
	expect_probation(c, 600);
	c->f.time_ms += UINT64_C(8) * 86400000;
	crash_and_return(c, "6");
	expect_probation(c, 600);
}

static void test_planned_outage_brings_no_probation(void **state)
{
	struct cluster *c = *state;

	report_boot(c, "hostC", "1");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostC', 'mode': 'draining', 'until_boot': true}}");
	crash_and_return(c, "2");
	assert_false(on_probation(c));
	assert_int_equal(fixture_set(&c->f, "host-probation", "off"), 0);
	crash_and_return(c, "3");
	assert_false(on_probation(c));
}

static void test_host_on_probation_is_the_last_choice_and_gets_nothing_back(void **state)
{
	struct cluster *c = *state;
	struct sched_plan plan = {0};
	struct planner *planner;

	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_running_domain(&c->f, 2, 5, "hostB", "");
	fixture_ok(&c->f, "{'rule_create': {'rule': {'name': 'c', 'kind': 'hosts', 'soft': true, 'who': ['vm1'], "
			  "'hosts': ['hostC']}}}");
	crash_and_return(c, "2");
	planner = planner_new(&c->f.m);
	assert_int_equal(manager_balance_plan(&c->f.m, planner, &plan), 0);
	assert_int_equal(plan.n_steps, 0);
	assert_string_equal(
		planner_choose_host(planner, model_domain(&c->f.m, "vm1"), &(struct planner_request){0}, NULL)->name,
		"hostB");
	planner_free(planner);
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}");
	report_domain(c, "vm2", "stopped", ", 'host_fault': true");
	pass_seconds(c, 1);
	assert_string_equal(model_domain(&c->f.m, "vm2")->host, "hostC");
	report_domain(c, "vm2", "running", "");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'active'}}");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostB', 'mode': 'active'}}");
	pass_seconds(c, 600);
	planner = planner_new(&c->f.m);
	assert_int_equal(manager_balance_plan(&c->f.m, planner, &plan), 0);
	assert_int_equal(plan.n_steps, 1);
	sched_plan_clear(&plan);
	planner_free(planner);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_probation_doubles_with_each_failure_until_it_is_forgiven),
		TEST(test_planned_outage_brings_no_probation),
		TEST(test_host_on_probation_is_the_last_choice_and_gets_nothing_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
