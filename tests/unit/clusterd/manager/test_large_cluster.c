/* The model, the manager and the planner with LIMIT_HOSTS hosts. tools/bench scale measures the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/whatif.h"
#include "lib/limits.h"
#include "tests/unit/large_cluster.h"

#define DOMAINS (2 * LIMIT_HOSTS)
#define MANY 9000 /* with the longest names, more than an answer lists */
#define DOM(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x

static Gantry__CtlPlanned *ask(struct large *l, Gantry__PlanQuestion question, const char *name)
{
	Gantry__CtlPlanAsk asked = GANTRY__CTL_PLAN_ASK__INIT;
	Gantry__CtlPlanned *planned = NULL;

	asked.question = question;
	asked.name = (char *)name;
	assert_int_equal(explain(&l->f.m, &(struct explain_by){0}, &asked, &planned, NULL), 0);
	assert_true(gantry__ctl_planned__get_packed_size(planned) < LIMIT_FRAME_BYTES);
	return planned;
}

static void domains_of_a_dead_host_restart_where_their_rules_allow(void **state)
{
	struct large l;
	const Gantry__Domain *bound, *apart;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	bound = model_domain(&l.f.m, "vm00900");
	apart = model_domain(&l.f.m, "vm01900");
	fixture_ok(&l.f, "{'rule_add': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00900'], "
			 "'hosts': ['host900', 'host777']}}}");
	/* The empty host999 would be the best, but host997 is in its rack. */
	fixture_ok(&l.f, "{'rule_add': {'rule': {'name': 'racks', 'kind': 'apart', 'across': 'rack', "
			 "'who': ['vm01900', 'vm00997', 'vm00000']}}}");
	large_fail(&l, 900);
	assert_int_equal(bound->state, DOM(STARTING));
	assert_string_equal(bound->host, "host777");
	assert_string_equal(apart->host, "host4");
	assert_true(manager_is_right(l.mgr, &l.f.m));
	large_end(&l);
}

static void a_plan_names_every_host_and_a_reason_only_some(void **state)
{
	Gantry__CtlPlanned *planned;
	struct large l;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	fixture_ok(&l.f, "{'rule_add': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00900'], "
			 "'hosts': ['host900']}}}");
	planned = ask(&l, GANTRY__PLAN_QUESTION__PLAN_QUESTION_START, "vm00500");
	assert_int_equal(planned->n_verdicts, LIMIT_HOSTS);
	assert_string_equal(planned->host, "host999");
	gantry__ctl_planned__free_unpacked(planned, NULL);
	planned = ask(&l, GANTRY__PLAN_QUESTION__PLAN_QUESTION_DRAIN, "host900");
	assert_int_equal(planned->n_blocked, 1);
	assert_non_null(strstr(planned->blocked[0]->why, "; and 968 more hosts ('clusterctl plan start vm00900'"));
	assert_string_equal(planned->steps[0]->to, "host999");
	gantry__ctl_planned__free_unpacked(planned, NULL);
	large_end(&l);
}

static void the_reserve_counts_the_last_hosts_too(void **state)
{
	struct sched_gap gap;
	struct planner *p;
	struct large l;

	large_start(&l, LIMIT_HOSTS, DOMAINS);
	assert_int_equal(fixture_set(&l.f, "reserve-hosts", "1"), 0);
	fixture_ok(&l.f, "{'rule_add': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['vm00900'], "
			 "'hosts': ['host900', 'host901']}}}");
	p = planner_new(&l.f.m);
	assert_int_equal(sched_reserve(planner_sched(p), NULL, 0), 0);
	planner_free(p);
	fixture_ok(&l.f, "{'host_info': {'host': {'name': 'host901', 'memory_bytes': 8589934592, 'cpus': 64, "
			 "'accel': 'kvm', 'qemu_version': '7.2', 'agent_connected': true}}}");
	p = planner_new(&l.f.m);
	assert_int_equal(sched_reserve(planner_sched(p), &gap, 1), 1);
	assert_int_equal(gap.domain, 900);
	assert_int_equal(gap.lost.hosts[0], 900);
	planner_free(p);
	large_end(&l);
}

static void what_if_counts_the_domains_that_do_not_fit_into_its_answer(void **state)
{
	char *leader = "host0", name[LIMIT_NAME_CHARS + 1];
	Gantry__CtlPlan *plan = NULL;
	struct large l;

	/* The only voter has no domain but the first; without it all of them end. */
	large_start(&l, 100, MANY);
	for (size_t i = 1; i < MANY; i++) {
		Gantry__Domain *d = l.f.m.state->domains[i];

		snprintf(name, sizeof(name), "vm%0*zu", LIMIT_NAME_CHARS - 2, i);
		pb_set_string(&d->spec->name, name);
		pb_set_string(&d->host, i % 100 ? d->host : "host99");
	}
	assert_int_equal(whatif_fail(&l.f.m, &leader, 1, &plan, NULL), 0);
	assert_true(gantry__ctl_plan__get_packed_size(plan) < LIMIT_FRAME_BYTES && plan->n_moves < MANY);
	assert_int_equal(plan->n_moves + strtoul(plan->notes[plan->n_notes - 1], NULL, 10), MANY);
	gantry__ctl_plan__free_unpacked(plan, NULL);
	large_end(&l);
}

static void a_host_joins_only_while_there_is_room_among_the_members(void **state)
{
	struct large l;

	large_start(&l, LIMIT_MEMBERS - 1, 1);
	fixture_ok(&l.f, "{'host_admit': {'host': {'node_id': 100, 'name': 'last', 'address': '10.80.0.1'}}}");
	fixture_refused(&l.f, GANTRY__STATUS__STATUS_CONSTRAINT, "has 32 hosts already",
			"{'host_admit': {'host': {'node_id': 101, 'name': 'more', 'address': '10.80.0.2'}}}");
	large_end(&l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(domains_of_a_dead_host_restart_where_their_rules_allow),
		cmocka_unit_test(a_plan_names_every_host_and_a_reason_only_some),
		cmocka_unit_test(the_reserve_counts_the_last_hosts_too),
		cmocka_unit_test(what_if_counts_the_domains_that_do_not_fit_into_its_answer),
		cmocka_unit_test(a_host_joins_only_while_there_is_room_among_the_members),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
