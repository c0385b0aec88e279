/* Every start keeps the start order. vm2 has order 1, and vm1, which comes first by its name, order 2. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/core/goals_check.h"
#include "tests/unit/host_reports.h"

#define READY ", 'ready': true"

static const Gantry__Domain *domain(struct cluster *c, const char *name)
{
	return model_domain(&c->f.m, name);
}

static struct cluster *run_application(void **state)
{
	struct cluster *c = *state;

	report_boot(c, "hostA", "1");
	report_boot(c, "hostB", "1");
	fixture_running_domain(&c->f, 1, 1, "hostA", "");
	fixture_running_domain(&c->f, 2, 1, "hostB", "");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm1', 'policy': {'order': 2, 'ready_s': 120}}}");
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm2', 'policy': {'order': 1, 'ready_s': 120}}}");
	report_domain(c, "vm2", "running", READY);
	pass_seconds(c, 300);
	return c;
}

static void stop_application(struct cluster *c, bool with_hosts)
{
	for (size_t i = 0; i < 2; i++) {
		const char *name = c->f.m.state->domains[i]->spec->name;

		fixture_okf(&c->f, "{'domain_goal': {'domain': '%s', 'how': 'destroy', 'host_stops': %s}}", name,
			    with_hosts ? "true" : "false");
		report_domain(c, name, "stopped", "");
	}
}

/* Whether the agent of its host would start the domain. */
static bool may_start(struct cluster *c, const char *name, const char *boot)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&c->f.m, domain(c, name)->host, 1, 1);
	bool may = !goals_are_of_earlier_boot(goals, boot) && !goals->domains[0]->start_held;

	gantry__agent_goals__free_unpacked(goals, NULL);
	return may;
}

static void test_cold_start_keeps_order_when_the_first_domains_host_reports_last(void **state)
{
	struct cluster *c = run_application(state);

	assert_false(may_start(c, "vm1", "2"));
	report_boot(c, "hostA", "2");
	report_domain(c, "vm1", "starting", "");
	pass_seconds(c, 30);
	assert_false(may_start(c, "vm1", "2"));
	assert_non_null(strstr(domain(c, "vm1")->reason, "'vm2' (order 1) comes first"));
	report_boot(c, "hostB", "2");
	pass_seconds(c, 2);
	report_domain(c, "vm2", "starting", "");
	pass_seconds(c, 2);
	assert_true(may_start(c, "vm2", "2"));
	report_domain(c, "vm2", "running", "");
	pass_seconds(c, 60);
	assert_false(may_start(c, "vm1", "2"));
	report_domain(c, "vm2", "running", READY);
	pass_seconds(c, 1);
	assert_true(may_start(c, "vm1", "2"));
	assert_string_equal(domain(c, "vm1")->host, "hostA");
}

static void test_reboot_of_one_host_waits_only_for_a_report_of_the_other(void **state)
{
	struct cluster *c = run_application(state);

	report_boot(c, "hostA", "2");
	report_domain(c, "vm1", "starting", "");
	report_boot(c, "hostB", "1");
	pass_seconds(c, 1);
	assert_true(may_start(c, "vm1", "2"));
}

static void test_held_domain_starts_although_the_other_host_never_reports(void **state)
{
	struct cluster *c = run_application(state);

	report_boot(c, "hostA", "2");
	report_domain(c, "vm1", "starting", "");
	pass_seconds(c, 1000);
	assert_true(may_start(c, "vm1", "2"));
}

static void test_starts_by_users_keep_order_also_without_ha(void **state)
{
	struct cluster *c = run_application(state);

	stop_application(c, false);
	fixture_ok(&c->f, "{'ha_set': {'domain': 'vm2', 'enabled': false}}");
	assert_false(domain(c, "vm2")->ha);
	assert_true(manager_cache_is_valid(c->leader, &c->f.m));
	fixture_ok(&c->f, "{'domain_start': {'domain': 'vm2'}}");
	fixture_ok(&c->f, "{'domain_start': {'domain': 'vm1'}}");
	pass_seconds(c, 10);
	assert_int_equal(domain(c, "vm1")->state, DOM(WAITING));
	report_domain(c, "vm2", "running", READY);
	pass_seconds(c, 1);
	assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
}

static void test_start_does_not_wait_for_a_stopped_domain(void **state)
{
	struct cluster *c = run_application(state);

	stop_application(c, false);
	fixture_ok(&c->f, "{'domain_start': {'domain': 'vm1'}}");
	pass_seconds(c, 1);
	assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
}

static void test_returning_host_whose_agent_is_late_keeps_order(void **state)
{
	struct cluster *c = run_application(state);

	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostB', 'mode': 'cordoned'}}");
	stop_application(c, true);
	fixture_ok(&c->f, "{'host_info': {'host': {'name': 'hostB', 'agent_connected': false}}}");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostB', 'mode': 'active'}}");
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostA', 'mode': 'active'}}");
	pass_seconds(c, 10);
	assert_int_equal(domain(c, "vm1")->state, DOM(WAITING));
	report_boot(c, "hostB", "1");
	pass_seconds(c, 1);
	assert_string_equal(domain(c, "vm2")->host, "hostB");
	assert_int_equal(domain(c, "vm1")->state, DOM(WAITING));
}

static void test_domains_that_get_capacity_at_the_same_moment_keep_order(void **state)
{
	struct cluster *c = run_application(state);

	for (size_t i = 0; i < 3; i++)
		fixture_okf(&c->f, "{'host_mode': {'host': '%s', 'mode': 'cordoned'}}", c->f.m.state->hosts[i]->name);
	report_domain(c, "vm1", "stopped", ", 'host_fault': true");
	report_domain(c, "vm2", "stopped", ", 'host_fault': true");
	pass_seconds(c, 10);
	fixture_ok(&c->f, "{'host_mode': {'host': 'hostC', 'mode': 'active'}}");
	pass_seconds(c, 2);
	assert_int_equal(domain(c, "vm2")->state, DOM(STARTING));
	assert_int_equal(domain(c, "vm1")->state, DOM(WAITING));
}

static void test_new_leader_does_not_wait_for_domains_as_after_a_cold_start(void **state)
{
	static const uint32_t all[] = {1, 2, 3};
	struct cluster *c = run_application(state);
	Gantry__Domain *first = model_domain(&c->f.m, "vm2");

	stop_application(c, false);
	first->spec->autostart = first->ended_by_host = true;
	manager_free(c->leader);
	c->leader = manager_new();
	step(c,
	     (struct manager_event){
		     .type = MANAGER_EVENT_MEMBERS,
		     .u.members = {.members = all, .n_members = 3, .synced = all, .n_synced = 3, .formed_ms = 1000}});
	fixture_ok(&c->f, "{'domain_start': {'domain': 'vm1'}}");
	pass_seconds(c, 2);
	assert_int_equal(domain(c, "vm1")->state, DOM(STARTING));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_cold_start_keeps_order_when_the_first_domains_host_reports_last),
		TEST(test_reboot_of_one_host_waits_only_for_a_report_of_the_other),
		TEST(test_held_domain_starts_although_the_other_host_never_reports),
		TEST(test_starts_by_users_keep_order_also_without_ha),
		TEST(test_start_does_not_wait_for_a_stopped_domain),
		TEST(test_returning_host_whose_agent_is_late_keeps_order),
		TEST(test_domains_that_get_capacity_at_the_same_moment_keep_order),
		TEST(test_new_leader_does_not_wait_for_domains_as_after_a_cold_start),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
