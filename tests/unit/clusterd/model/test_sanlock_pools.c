/* Pools whose lock manager is sanlock: how the cluster learns of it, and what follows for hosts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/model_fixture.h"

#define FOUND(group) "{'pool_disk_report': {'pool': 'san', 'sanlock_group': '" group "'}}"
#define DEMOTE "{'host_role': {'name': 'hostC', 'worker': true}}"

/* The user claims that the pool uses sanlock, which does not count. */
static void start(struct fixture *f)
{
	fixture_start(f);
	fixture_three_hosts(f);
	fixture_ok(f, "{'pool_create': {'pool': {'name': 'san', 'type': 'lvm_shared', 'target': '/dev/san', 'sanlock': "
		      "true}}}");
}

static void test_demotion_waits_until_pool_is_known_to_use_sanlock(void **state)
{
	struct fixture f;

	start(&f);
	fixture_refused(&f, STATUS(CONSTRAINT), "needs corosync for the locks of pool 'san'", DEMOTE);
	fixture_refused(&f, STATUS(RETRY), "another volume group", FOUND("/dev/other"));
	fixture_ok(&f, FOUND("/dev/san"));
	fixture_ok(&f, DEMOTE);
	fixture_end(&f);
}

#define RUNS_DLM(value) "{'host_info': {'host': {'name': 'hostC', 'memory_bytes': 8589934592, 'runs_dlm': " value "}}}"

static void test_demotion_waits_until_dlm_or_its_host_has_stopped(void **state)
{
	const char *const ends[] = {RUNS_DLM("false"),
				    "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1}}"};
	struct fixture f;

	for (size_t i = 0; i < sizeof(ends) / sizeof(*ends); i++) {
		start(&f);
		fixture_ok(&f, FOUND("/dev/san"));
		fixture_ok(&f, RUNS_DLM("true"));
		fixture_refused(&f, STATUS(CONSTRAINT), "host 'hostC' runs dlm_controld", DEMOTE);
		fixture_ok(&f, ends[i]);
		fixture_ok(&f, DEMOTE);
		fixture_end(&f);
	}
}

#define LAST_STEP "{'host_demote': {'node_id': 3}}"

static void test_demoted_host_stays_in_corosync_while_it_runs_dlm(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, FOUND("/dev/san"));
	fixture_ok(&f, DEMOTE);
	fixture_ok(&f, RUNS_DLM("true"));
	f.m.state->n_voters = 2; /* the log takes the vote */
	fixture_refused(&f, STATUS(RETRY), "host 'hostC' runs dlm_controld", LAST_STEP);
	assert_false(model_host(&f.m, "hostC")->worker);
	fixture_ok(&f, RUNS_DLM("false"));
	fixture_ok(&f, LAST_STEP);
	assert_true(model_host(&f.m, "hostC")->worker);
	fixture_end(&f);
}

static size_t count_commands(struct fixture *f)
{
	Gantry__PoolReport pool = GANTRY__POOL_REPORT__INIT, *pools = &pool;
	Gantry__AgentReport report = GANTRY__AGENT_REPORT__INIT;
	Gantry__Command **commands;
	size_t n;

	pool.name = (char *)"san";
	pool.target = (char *)"/dev/san";
	pool.ok = pool.checked = pool.sanlock = true;
	report.pools = &pools;
	report.n_pools = 1;
	model_commands_from_agent_report(&f->m, "hostA", &report, &commands, &n);
	for (size_t i = 0; i < n; i++) {
		assert_string_equal(commands[i]->pool_disk_report->sanlock_group, "/dev/san");
		gantry__command__free_unpacked(commands[i], NULL);
	}
	free(commands);
	return n;
}

static void test_pool_lock_manager_is_reported_only_until_cluster_records_it(void **state)
{
	struct fixture f;

	start(&f);
	assert_int_equal(count_commands(&f), 1);
	fixture_ok(&f, FOUND("/dev/san"));
	assert_int_equal(count_commands(&f), 0);
	fixture_end(&f);
}

/* Returns the dead host that the goals of hostC name, or 0. */
static uint32_t dead_node(struct fixture *f)
{
	Gantry__AgentGoals *goals = model_build_agent_goals(&f->m, "hostC", 1, 1);
	uint32_t id = goals->n_dead_nodes ? goals->dead_nodes[0] : 0;

	assert_int_equal(goals->node_id, model_host(&f->m, "hostC")->node_id);
	assert_in_range(goals->n_dead_nodes, 0, 1);
	gantry__agent_goals__free_unpacked(goals, NULL);
	return id;
}

static void test_host_is_listed_for_sanlock_lease_release_only_while_confirmed_dead(void **state)
{
	struct fixture f;

	start(&f);
	fixture_ok(&f, FOUND("/dev/san"));
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'lost', 'incarnation': 1}}");
	assert_int_equal(dead_node(&f), 0);
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'fencing', 'incarnation': 1}}");
	assert_int_equal(dead_node(&f), 0);
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'dead', 'incarnation': 1, 'confirmation': 'off'}}");
	assert_int_equal(dead_node(&f), model_host(&f.m, "hostB")->node_id);
	fixture_ok(&f, "{'host_state': {'name': 'hostB', 'state': 'online', 'incarnation': 2}}");
	assert_int_equal(dead_node(&f), 0);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_demotion_waits_until_pool_is_known_to_use_sanlock),
		cmocka_unit_test(test_demotion_waits_until_dlm_or_its_host_has_stopped),
		cmocka_unit_test(test_demoted_host_stays_in_corosync_while_it_runs_dlm),
		cmocka_unit_test(test_pool_lock_manager_is_reported_only_until_cluster_records_it),
		cmocka_unit_test(test_host_is_listed_for_sanlock_lease_release_only_while_confirmed_dead),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
