/* What the self-test leaves out, what it refuses, and the outcomes that the lab cannot produce at will. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "clusterd/core/manager/selftest.h"
#include "lib/cluster/backup_plan.h"
#include "lib/cluster/condition.h"
#include "tests/unit/model_fixture.h"

#define GUEST_UUID "12345678-0000-4000-8000-000000000001"

static void start_cluster(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	for (size_t i = 0; i < 3; i++) {
		Gantry__Host *h = f->m.state->hosts[i];

		fixture_okf(f, "{'fence_set': {'host': '%s', 'devices': [{'agent': 'fence_ipmilan', 'level': 1}]}}",
			    h->name);
		pb_set_string(&h->boot, "first");
	}
}

static int start_test(struct fixture *f, const char *fence_host)
{
	Gantry__Command *c = PB_NEW(Gantry__Command, gantry__command__init);
	int status;

	c->body_case = GANTRY__COMMAND__BODY_SELFTEST_START;
	c->selftest_start = PB_NEW(Gantry__CmdSelftestStart, gantry__cmd_selftest_start__init);
	pb_set_string(&c->selftest_start->fence_host, fence_host);
	c->selftest_start->plan = selftest_plan(&f->m, fence_host, GUEST_UUID, "/usr/share/guest");
	status = fixture_apply(f, c);
	gantry__command__free_unpacked(c, NULL);
	return status;
}

static Gantry__Task *the_task(const struct fixture *f)
{
	for (size_t i = 0; i < f->m.state->n_tasks; i++)
		if (f->m.state->tasks[i]->selftest)
			return f->m.state->tasks[i];
	fail();
	return NULL;
}

static const Gantry__SelftestStep *step_of(const struct fixture *f, Gantry__SelftestAction action, const char *host)
{
	const Gantry__Selftest *t = the_task(f)->selftest;

	for (size_t i = 0; i < t->n_steps; i++)
		if (t->steps[i]->action == action && strcmp(t->steps[i]->host, host) == 0)
			return t->steps[i];
	fail();
	return NULL;
}

static void assert_step(const Gantry__SelftestStep *s, Gantry__SelftestState state, const char *text)
{
	if (s->state != state || !strstr(s->text, text))
		fail_msg("state %d: %s", s->state, s->text);
}

/* Applies the leader's decisions until it has to wait. */
static void drive(struct fixture *f, const char *fence_status, uint64_t waited_ms)
{
	struct selftest_observation seen = {.fence_status = fence_status, .step_ms = waited_ms};
	Gantry__Command c = GANTRY__COMMAND__INIT;

	c.body_case = GANTRY__COMMAND__BODY_SELFTEST_ADVANCE;
	while (model_selftest_task(&f->m) && (c.selftest_advance = selftest_decide(&f->m, the_task(f), &seen))) {
		assert_int_equal(fixture_apply(f, &c), 0);
		gantry__cmd_selftest_advance__free_unpacked(c.selftest_advance, NULL);
		seen.step_ms = 0;
	}
}

static void run_guest(struct fixture *f, const char *host, unsigned generation)
{
	fixture_okf(f, "{'domain_place': {'uuid': '" GUEST_UUID "', 'host': '%s', 'generation': %u}}", host,
		    generation);
	fixture_okf(f,
		    "{'domain_report': {'uuid': '" GUEST_UUID "', 'host': '%s', 'generation': %u, 'state': 'running'}}",
		    host, generation);
	drive(f, "on", 0);
}

static void guest_replies(struct fixture *f, const char *value)
{
	fixture_okf(f, "{'xenstore_data_set': {'domain': '" GUEST_UUID "', 'key': 'selftest', 'value': '%s'}}", value);
	drive(f, "on", 0);
}

/* The guest runs on hostB, which is being fenced. */
static void reach_failover(struct fixture *f)
{
	Gantry__Selftest *t;

	start_cluster(f);
	assert_int_equal(start_test(f, "hostB"), 0);
	t = the_task(f)->selftest;
	for (size_t i = 0; i < t->n_steps; i++)
		if (t->steps[i]->action == ACTION(MIGRATE))
			t->steps[i]->state = t->steps[i + 1]->state = SELFTEST(SKIPPED);
	drive(f, "on", 0);
	run_guest(f, "hostB", 1);
	assert_false(model_domain(&f->m, GUEST_UUID)->ha);
	guest_replies(f, "ok 1");
	assert_int_equal(model_host(&f->m, "hostB")->state, HOST(FENCING));
}

static void confirm_fence(struct fixture *f)
{
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
}

static void bring_back(struct fixture *f, const char *boot)
{
	fixture_ok(f, "{'host_state': {'name': 'hostB', 'state': 'online', 'incarnation': 2}}");
	model_host(&f->m, "hostB")->agent_connected = true;
	pb_set_string(&model_host(&f->m, "hostB")->boot, boot);
	drive(f, "on", 0);
}

static void test_plan_reports_what_it_skips(void **state)
{
	struct fixture f;

	fixture_start(&f);
	fixture_three_hosts(&f);
	fixture_ok(&f, "{'host_mode': {'host': 'hostC', 'mode': 'cordoned'}}");
	pb_set_string(&model_host(&f.m, "hostA")->accel, "tcg");
	pb_set_string(&model_host(&f.m, "hostB")->accel, "kvm");
	assert_int_equal(start_test(&f, ""), 0);
	assert_step(step_of(&f, ACTION(QUERY_FENCE), "hostA"), SELFTEST(SKIPPED), "it has none");
	assert_step(step_of(&f, ACTION(CREATE_VOLUME), ""), SELFTEST(SKIPPED), "no shared pool");
	assert_step(step_of(&f, ACTION(START), "hostB"), SELFTEST(PENDING), "");
	assert_step(step_of(&f, ACTION(MIGRATE), "hostA"), SELFTEST(SKIPPED), "no KVM");
	assert_step(step_of(&f, ACTION(MIGRATE), "hostC"), SELFTEST(SKIPPED), "cordoned");
	fixture_end(&f);
}

static void test_fence_is_refused_without_quorum_or_power_control(void **state)
{
	struct fixture f;

	start_cluster(&f);
	assert_int_equal(start_test(&f, "hostX"), STATUS(NO_SUCH));
	pb_set_string(&model_host(&f.m, "hostA")->watchdog, "/dev/watchdog");
	fixture_ok(&f, "{'fence_set': {'host': 'hostA', 'devices': [{'agent': 'watchdog', 'level': 1}]}}");
	assert_int_equal(start_test(&f, "hostA"), STATUS(CONSTRAINT));
	assert_non_null(strstr(f.result->text, "switches its power"));
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1}}");
	assert_int_equal(start_test(&f, "hostB"), STATUS(CONSTRAINT));
	assert_non_null(strstr(f.result->text, "quorum"));
	fixture_end(&f);
}

static void test_roll_is_refused_during_a_selftest(void **state)
{
	struct fixture f;

	start_cluster(&f);
	fixture_ok(&f, "{'roll_start': {'dry_run': true}}");
	assert_int_equal(start_test(&f, ""), 0);
	fixture_refused(&f, STATUS(CONSTRAINT), "a self-test is in progress", "{'roll_start': {}}");
	fixture_end(&f);
}

static void test_device_that_calls_a_running_host_off_fails(void **state)
{
	struct fixture f;

	start_cluster(&f);
	assert_int_equal(start_test(&f, ""), 0);
	drive(&f, "off", 0);
	assert_step(step_of(&f, ACTION(QUERY_FENCE), "hostA"), SELFTEST(FAILED), "another machine");
	fixture_end(&f);
}

static void test_silent_guest_fails_and_is_in_no_backup_plan(void **state)
{
	struct fixture f;

	start_cluster(&f);
	assert_int_equal(start_test(&f, ""), 0);
	drive(&f, "on", 0);
	run_guest(&f, "hostA", 1);
	assert_false(backup_plan_covers_domain(&(Gantry__BackupPlan){.who = (char *[]){"@all"}, .n_who = 1},
					       model_domain(&f.m, GUEST_UUID)));
	guest_replies(&f, "ok 7");
	assert_step(step_of(&f, ACTION(VERIFY), "hostA"), SELFTEST(RUNNING), "");
	drive(&f, "on", 120000);
	assert_step(step_of(&f, ACTION(VERIFY), "hostA"), SELFTEST(FAILED), "gantry-xenstored");
	/* The guest's host is lost while it is being destroyed. */
	fixture_ok(&f, "{'host_state': {'name': 'hostA', 'state': 'lost', 'incarnation': 1}}");
	drive(&f, "on", 0);
	assert_step(step_of(&f, ACTION(CLEAN_UP), ""), SELFTEST(RUNNING), "fence confirm hostA");
	model_host(&f.m, "hostA")->in_step = false;
	fixture_ok(&f, "{'fence_confirm': {'host': 'hostA'}}");
	drive(&f, "on", 0);
	assert_int_equal(the_task(&f)->state, TASK(FAILED));
	assert_int_equal(f.m.state->n_domains, 0);
	fixture_end(&f);
}

static void test_host_that_has_not_booted_after_its_fencing_fails(void **state)
{
	struct fixture f;

	reach_failover(&f);
	confirm_fence(&f);
	run_guest(&f, "hostA", 2);
	guest_replies(&f, "ok 2");
	assert_step(step_of(&f, ACTION(FAILOVER), "hostB"), SELFTEST(PASSED), "hostA");
	bring_back(&f, "first");
	assert_step(step_of(&f, ACTION(POWER_ON), "hostB"), SELFTEST(FAILED), "kept running");
	const Gantry__Host *h = model_host(&f.m, "hostB");
	assert_non_null(condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_INEFFECTIVE)));
	fixture_ok(&f, "{'fence_set': {'host': 'hostB', 'devices': [{'agent': 'fence_other'}]}}");
	assert_null(condition_find(h->conditions, h->n_conditions, CONDITION(HOST_FENCE_INEFFECTIVE)));
	fixture_end(&f);
}

static void test_cancelled_failover_still_switches_the_host_on(void **state)
{
	struct fixture f;

	reach_failover(&f);
	fixture_okf(&f, "{'task_cancel': {'task_id': %llu}}", (unsigned long long)the_task(&f)->id);
	confirm_fence(&f);
	drive(&f, "on", 0);
	assert_true(model_selftest_has_fenced(&f.m, model_host(&f.m, "hostB")));
	bring_back(&f, "second");
	assert_step(step_of(&f, ACTION(POWER_ON), "hostB"), SELFTEST(PASSED), "");
	assert_int_equal(the_task(&f)->state, TASK(CANCELLED));
	assert_int_equal(f.m.state->n_domains, 0);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_plan_reports_what_it_skips),
		cmocka_unit_test(test_fence_is_refused_without_quorum_or_power_control),
		cmocka_unit_test(test_roll_is_refused_during_a_selftest),
		cmocka_unit_test(test_device_that_calls_a_running_host_off_fails),
		cmocka_unit_test(test_silent_guest_fails_and_is_in_no_backup_plan),
		cmocka_unit_test(test_host_that_has_not_booted_after_its_fencing_fails),
		cmocka_unit_test(test_cancelled_failover_still_switches_the_host_on),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
