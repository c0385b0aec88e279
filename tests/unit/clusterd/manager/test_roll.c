/* The number of hosts that are maintained at the same time, limited by capacity and quorum. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/manager.h"
#include "tests/unit/model_fixture.h"

/* A running domain; its uuid ends in n. */
static void add_domain(struct fixture *f, unsigned n, unsigned gib, const char *host)
{
	char text[512], uuid[40];

	snprintf(uuid, sizeof(uuid), "00000000-0000-4000-8000-0000000000%02u", n);
	snprintf(text, sizeof(text),
		 "{'domain_create': {'spec': {'name': 'vm%u', 'uuid': '%s', 'memory_bytes': %llu, 'vcpus': 1}, "
		 "'start': true, 'host': '%s'}}",
		 n, uuid, (unsigned long long)gib << 30, host);
	fixture_ok(f, text);
	snprintf(text, sizeof(text), "{'domain_place': {'uuid': '%s', 'host': '%s', 'generation': 1}}", uuid, host);
	fixture_ok(f, text);
	snprintf(text, sizeof(text),
		 "{'domain_report': {'uuid': '%s', 'host': '%s', 'generation': 1, 'state': 'running'}}", uuid, host);
	fixture_ok(f, text);
}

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
	add_domain(&f, 1, 3, "hostA");
	assert_int_equal(in_hand(&f, 2, false, &why), 2);
	/* All three cannot be away: something runs. */
	assert_int_equal(in_hand(&f, 3, false, &why), 2);
	/* Each finds capacity on hostC, but not both. */
	add_domain(&f, 2, 6, "hostB");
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
					   "quorum; --at-once 1 is the most");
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
	add_domain(&f, 1, 1, "hostA");
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	fixture_ok(&f, DRAIN("'move_only': true, 'destination': 'hostB', 'migration': {'to_cordoned': true}"));
	assert_int_equal(count_blocked_domains(&f, "hostA"), 0);
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'draining'}}");
	assert_int_equal(count_blocked_domains(&f, "hostA"), 1);
	fixture_ok(&f, "{'host_mode': {'host': 'hostB', 'mode': 'maintenance'}}");
	assert_int_equal(count_blocked_domains(&f, "hostA"), 1);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_drain_with_invalid_options_is_refused),
		cmocka_unit_test(test_forced_drain_does_not_migrate_to_drained_host),
		cmocka_unit_test(test_parallel_maintenance_is_limited_by_spare_capacity),
		cmocka_unit_test(test_parallel_reboots_preserve_quorum),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
