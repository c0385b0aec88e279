/* The number of hosts that are maintained at the same time, limited by capacity and quorum. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/manager.h"
#include "tests/unit/model_fixture.h"

/* As `cluster roll --at-once N` has it; 0: refused. */
static unsigned in_hand(const struct fixture *f, unsigned at_once, bool reboot, struct buf *ret_why)
{
	Gantry__CmdRollStart c = GANTRY__CMD_ROLL_START__INIT;

	c.at_once = at_once;
	c.reboot = reboot;
	if (!manager_precheck_rolling_maint(&f->m, &c, ret_why))
		return 0;
	assert_int_equal(ret_why->len, 0);
	return c.in_hand;
}

static void test_parallel_maintenance_is_limited_by_spare_capacity(void **state)
{
	struct buf why = {0};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_running_domain(&f, 1, 3, "hostA", "");
	assert_int_equal(in_hand(&f, 2, false, &why), 2);
	/* All three cannot be away: something runs. */
	assert_int_equal(in_hand(&f, 3, false, &why), 2);
	/* Each finds capacity on hostC, but not both. */
	fixture_running_domain(&f, 2, 6, "hostB", "");
	assert_int_equal(in_hand(&f, 2, false, &why), 1);
	fixture_end(&f);
}

static void test_parallel_reboots_preserve_quorum(void **state)
{
	struct buf why = {0};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	assert_int_equal(in_hand(&f, 2, true, &why), 0);
	assert_string_equal(buf_str(&why), "2 hosts cannot be rebooted at the same time: without them there is no "
					   "quorum; --at-once 1 is the maximum");
	buf_free(&why);
	fixture_end(&f);
}

/* Returns "vm1>hostB vm2:save ...". Owner: caller. */
static char *predict_drain(struct fixture *f, const char *options)
{
	Gantry__CtlPlanned *planned = PB_NEW(Gantry__CtlPlanned, gantry__ctl_planned__init);
	struct planner *planner;
	struct buf text = {0};

	fixture_okf(f, "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {%s}}}", options);
	planner = planner_new(&f->m);
	manager_drain_predict(&f->m, planner, &(struct planner_loads){0}, model_host(&f->m, "hostA"), planned);
	for (size_t i = 0; i < planned->n_steps; i++)
		buf_printf(&text, "%s %s; ", planned->steps[i]->domain,
			   *planned->steps[i]->to ? planned->steps[i]->to : planned->steps[i]->action);
	planner_free(planner);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	fixture_ok(f, "{'host_mode': {'host': 'hostA', 'mode': 'active'}}");
	buf_printf(&text, ".");
	return (char *)buf_str(&text);
}

static void assert_drain(struct fixture *f, const char *options, const char *expected)
{
	char *steps = predict_drain(f, options);

	assert_string_equal(steps, expected);
	free(steps);
}

static void test_drain_sends_group_to_host_with_capacity_for_all_of_it(void **state)
{
	struct buf why = {0};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_running_domain(&f, 2, 3, "hostA", "");
	fixture_running_domain(&f, 3, 4, "hostA", "");
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm1', 'vm3']}}}");
	/* Alone, vm1 would prefer hostB. */
	model_host(&f.m, "hostB")->memory_bytes = UINT64_C(4) << 30;
	fixture_running_domain(&f, 4, 2, "hostC", "");
	assert_drain(&f, "", "vm1 hostC; vm3 hostC; vm2 hostB; .");
	assert_true(manager_precheck_rolling_maint(
		&f.m, &(Gantry__CmdRollStart){.n_hosts = 1, .hosts = (char *[]){"hostA"}}, &why));
	fixture_end(&f);
}

static void test_group_is_only_split_instead_of_stopping_all_of_it(void **state)
{
	Gantry__CmdRollStart roll = GANTRY__CMD_ROLL_START__INIT;
	struct buf why = {0};
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_running_domain(&f, 2, 1, "hostA", ", 'nomigrate': true");
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'pair', 'kind': 'together', 'who': ['vm1', 'vm2']}}}");
	assert_false(manager_precheck_rolling_maint(&f.m, &roll, &why));
	assert_non_null(strstr(buf_str(&why), "hostB: vm2 has to move with it: its configuration forbids it"));
	assert_drain(&f, "'move_only': true", ".");
	assert_drain(&f, "", ".");
	assert_drain(&f, "'may_stop': true", "vm1 hostB; vm2 save; .");
	buf_free(&why);
	fixture_end(&f);
}

static void test_drain_with_invalid_options_is_refused(void **state)
{
#define DRAIN(options) "{'host_mode': {'host': 'hostA', 'mode': 'draining', 'drain': {" options "}}}"
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_refused(&f, STATUS(NO_SUCH), "no host", DRAIN("'destination': 'hostX'"));
	fixture_refused(&f, STATUS(BAD_DATA), "its own drain", DRAIN("'destination': 'hostA'"));
	fixture_refused(&f, STATUS(BAD_DATA), "pool or cluster", DRAIN("'migration': {'cluster': 'south'}"));
	fixture_refused(&f, STATUS(BAD_DATA), "pool or cluster", DRAIN("'migration': {'storage': 'ssd'}"));
	fixture_refused(&f, STATUS(CONSTRAINT), "not trusted", DRAIN("'migration': {'plane': 'direct'}"));
	fixture_ok(&f, DRAIN("'destination': 'hostB', 'migration': {'max_downtime_ms': 50}"));
	fixture_end(&f);
}

static size_t count_blocked_domains(const struct fixture *f, const char *host)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *plan = NULL;
	struct err err = {0};
	size_t n;

	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN;
	request.name = (char *)host;
	assert_int_equal(explain_placement_query(&f->m, &(struct explain_by){0}, &request, &plan, &err), 0);
	n = plan->n_blocked;
	gantry__ctl_planned__free_unpacked(plan, NULL);
	return n;
}

static void test_forced_drain_does_not_migrate_to_drained_host(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_running_domain(&f, 1, 1, "hostA", "");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_ok(&f, DRAIN("'move_only': true, 'destination': 'hostB', 'migration': {'to_cordoned': true}"));
	assert_int_equal(count_blocked_domains(&f, "hostA"), 0);
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'draining'}}");
	assert_int_equal(count_blocked_domains(&f, "hostA"), 1);
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'maintenance'}}");
	assert_int_equal(count_blocked_domains(&f, "hostA"), 1);
	fixture_end(&f);
}

static void test_drain_predicts_what_happens_to_busy_domains_after_their_tasks(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	for (unsigned n = 1; n <= 3; n++)
		fixture_running_domain(&f, n, 1, "hostA", ", 'live_update': 'on'");
	fixture_ok(&f, "{'live_update_start': {'domain': 'vm1'}}");
	fixture_ok(&f, "{'migrate_start': {'domain': 'vm2', 'destination': 'hostC', 'token': "
		       "'000102030405060708090a0b0c0d0e0f'}}");
	fixture_ok(&f, "{'live_update_start': {'domain': 'vm3'}}");
	model_domain(&f.m, "vm3")->spec->nomigrate = true;
	assert_drain(&f, "'may_stop': true", "vm1 hostB; vm2 hostC; vm3 save; .");
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_drain_sends_group_to_host_with_capacity_for_all_of_it),
		cmocka_unit_test(test_group_is_only_split_instead_of_stopping_all_of_it),
		cmocka_unit_test(test_drain_with_invalid_options_is_refused),
		cmocka_unit_test(test_forced_drain_does_not_migrate_to_drained_host),
		cmocka_unit_test(test_parallel_maintenance_is_limited_by_spare_capacity),
		cmocka_unit_test(test_parallel_reboots_preserve_quorum),
		cmocka_unit_test(test_drain_predicts_what_happens_to_busy_domains_after_their_tasks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
