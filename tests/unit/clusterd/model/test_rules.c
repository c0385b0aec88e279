/* Rules and labels: what the model accepts, and how the planner applies them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "clusterd/core/manager/explain.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/sched/sched.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define MODE(x) GANTRY__HOST_MODE__HOST_MODE_##x

static void three_domains(struct fixture *f)
{
	static const char *const names[] = {"db1", "db2", "web"};

	fixture_start(f);
	fixture_three_hosts(f);
	for (int i = 0; i < 3; i++) {
		char *text = str_printf("{'domain_create': {'spec': {'name': '%s', 'uuid': "
					"'00000000-0000-4000-8000-00000000000%d', 'memory_bytes': 1073741824, 'vcpus': "
					"1}}}",
					names[i], i + 1);

		fixture_ok(f, text);
		free(text);
	}
}

/* Where it would go, or why nowhere. */
static void assert_goes(const struct fixture *f, const char *domain, const char *host, const char *text)
{
	struct planner *p = planner_new(&f->m);
	struct buf why = {0};
	const Gantry__Host *h = planner_choose_host(p, model_domain(&f->m, domain), &(struct planner_request){0}, &why);

	assert_string_equal(h ? h->name : "nowhere", host);
	if (!strstr(buf_str(&why), text))
		fail_msg("'%s' is not in: %s", text, buf_str(&why));
	buf_free(&why);
	planner_free(p);
}

static void test_placement_obeys_affinity_rules(void **state)
{
	struct fixture f;

	three_domains(&f);
	assert_goes(&f, "web", "hostA", "");
	fixture_ok(
		&f,
		"{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['web'], 'hosts': ['hostC']}}}");
	assert_goes(&f, "web", "hostC", "of 1 host");
	fixture_ok(
		&f,
		"{'rule_create': {'rule': {'name': 'old', 'kind': 'not_hosts', 'who': ['@tier=db'], 'hosts': ['hostA', "
		"'hostB', 'hostC']}}}");
	assert_goes(&f, "db1", "hostA", "");
	fixture_ok(&f, "{'label_set': {'domain': 'db1', 'labels': ['tier=db']}}");
	assert_goes(&f, "db1", "nowhere", "hostA: rule 'old'");
	fixture_ok(&f, "{'label_set': {'domain': 'db1', 'labels': ['tier=']}}");
	assert_goes(&f, "db1", "hostA", "");
	fixture_ok(&f, "{'rule_delete': {'name': 'licence'}}");
	assert_goes(&f, "web", "hostA", "");
	fixture_end(&f);
}

/* `disc` has a volume that only hostA has. `web` runs there with KVM, which hostB lacks: other domains can start on
 * hostB, but `web` cannot move there. */
static void test_placement_excludes_hosts_lacking_local_volume_or_same_accelerator(void **state)
{
	struct sched_result verdicts[3];
	struct fixture f;
	struct planner *p;
	struct sched *s;

	three_domains(&f);
	fixture_ok(&f, "{'pool_create': {'pool': {'name': 'own', 'type': 'dir', 'target': '/srv'}}}");
	fixture_ok(&f, "{'volume_create': {'volume': {'pool': 'own', 'name': 'd', 'host': 'hostA', 'size_bytes': "
		       "1048576}}}");
	fixture_ok(&f, "{'volume_report': {'pool': 'own', 'name': 'd', 'host': 'hostA', 'task_id': 1, 'ok': true}}");
	for (const char *host = "AC"; *host; host++)
		fixture_okf(&f,
			    "{'host_info': {'host': {'name': 'host%c', 'memory_bytes': 8589934592, 'cpus': 4, 'accel': "
			    "'kvm', 'qemu_version': '7.2', 'agent_connected': true}}}",
			    *host);
	fixture_ok(&f, "{'domain_create': {'spec': {'name': 'disc', 'uuid': '00000000-0000-4000-8000-000000000004', "
		       "'memory_bytes': 1073741824, 'vcpus': 1, 'disks': [{'vdev': 'xvda', 'pool': 'own', 'volume': "
		       "'d'}]}}}");
	fixture_ok(&f, "{'domain_start': {'domain': 'web'}}");
	fixture_ok(&f, "{'domain_place': {'uuid': '00000000-0000-4000-8000-000000000003', 'generation': 1, 'host': "
		       "'hostA', 'reason': 'x'}}");
	p = planner_new(&f.m);
	s = planner_get_scheduler(p);
	assert_ptr_equal(s, planner_get_scheduler(p));
	assert_int_equal(sched_place_domain(s, 3, verdicts), 0);
	assert_string_equal(verdicts[1].why, "its volume own/d is only on hostA");
	assert_string_equal(verdicts[2].filter, "place");
	assert_int_equal(sched_place_domain(s, 2, verdicts), 2);
	assert_non_null(strstr(verdicts[1].why, "the guest runs with KVM, which does not work there"));
	assert_true(sched_place_domain(s, 0, verdicts) >= 0);
	assert_null(verdicts[1].filter);
	planner_free(p);
	fixture_end(&f);
}

static void test_invalid_placement_rule_is_rejected(void **state)
{
	static const struct {
		const char *rule, *names;
		int status;
	} cases[] = {
		{"'name': 'a', 'kind': 'apart', 'who': ['db1']", "needs two domains or more", STATUS(BAD_DATA)},
		{"'name': 'a', 'kind': 'apart', 'who': ['db1', 'db9']", "no domain 'db9'", STATUS(NO_SUCH)},
		{"'name': 'a', 'kind': 'hosts', 'who': ['db1']", "needs hosts", STATUS(BAD_DATA)},
		{"'name': 'a', 'kind': 'apart', 'who': ['@all']", "cannot be for @all", STATUS(BAD_DATA)},
		{"'name': 'a', 'kind': 'hosts', 'who': ['db1'], 'hosts': ['hostX']", "no host 'hostX'",
		 STATUS(NO_SUCH)},
		{"'name': 'a', 'kind': 'together', 'who': ['@x'], 'across': 'rack'", "only an 'apart' rule",
		 STATUS(BAD_DATA)},
		{"'name': 'a', 'who': ['db1']", "unknown kind", STATUS(BAD_DATA)},
		{"'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2']", "exists already", STATUS(EXISTS)},
	};
	struct fixture f;

	three_domains(&f);
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2']}}}");
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		char *text = str_printf("{'rule_create': {'rule': {%s}}}", cases[i].rule);

		fixture_refused(&f, cases[i].status, cases[i].names, text);
		free(text);
	}
	fixture_refused(&f, STATUS(NO_SUCH), "no rule 'x'", "{'rule_delete': {'name': 'x'}}");
	fixture_refused(&f, STATUS(BAD_DATA), "is not a valid label",
			"{'label_set': {'domain': 'db1', 'labels': ['tier']}}");
	fixture_refused(&f, STATUS(NO_SUCH), "no host 'x'", "{'label_set': {'host': 'x', 'labels': ['a=b']}}");
	fixture_end(&f);
}

static void test_cluster_apply_rejects_whole_batch_if_one_change_fails(void **state)
{
	struct fixture f;

	three_domains(&f);
	fixture_refused(
		&f, STATUS(NO_SUCH), "no domain 'db9'",
		"{'cluster_apply': {'changes': [{'label_set': {'domain': 'db1', 'labels': ['a=b']}}, {'ha_set': "
		"{'domain': 'db9', 'policy': {}}}]}}");
	assert_int_equal(f.result->change, 2);
	fixture_refused(&f, STATUS(BAD_DATA), "without a body", "{'cluster_apply': {'changes': [{}]}}");
	fixture_ok(&f, "{'cluster_apply': {'changes': [{'label_set': {'domain': 'db1', 'labels': ['a=b']}}]}}");
	fixture_refused(&f, STATUS(RETRY), "in between", "{'cluster_apply': {'changes': []}}");
	fixture_end(&f);
}

static void test_conflicting_placement_rules_are_reported(void **state)
{
	char *who[] = {(char *)"db2", (char *)"db1"}, name[] = "near";
	Gantry__PlacementRule rule = GANTRY__PLACEMENT_RULE__INIT;
	struct buf refusal = {0};
	struct fixture f;

	three_domains(&f);
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2']}}}");
	rule.name = name;
	rule.who = who;
	rule.n_who = 2;
	rule.kind = GANTRY__RULE_KIND__RULE_APART;
	assert_true(planner_is_rule_satisfiable(&f.m, &rule, &refusal));
	rule.kind = GANTRY__RULE_KIND__RULE_TOGETHER;
	assert_false(planner_is_rule_satisfiable(&f.m, &rule, &refusal));
	if (!strstr(buf_str(&refusal), "rule 'near' cannot be satisfied together with rule 'dbs'") ||
	    !strstr(buf_str(&refusal), "db1"))
		fail_msg("%s", buf_str(&refusal));
	buf_free(&refusal);
	fixture_end(&f);
}

static const Gantry__PlacementRule *rule_at(const struct fixture *f, size_t i)
{
	assert_true(i < f->m.state->n_rules);
	return f->m.state->rules[i];
}

static void test_placement_rules_follow_renames_and_removals(void **state)
{
	struct fixture f;

	three_domains(&f);
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2']}}}");
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'old', 'kind': 'not_hosts', 'who': ['web', 'db2'], 'hosts': "
		       "['hostB', 'hostC']}}}");
	assert_int_equal(fixture_set(&f, "balance-never", "db2"), 0);
	fixture_ok(&f, "{'domain_rename': {'domain': 'db2', 'name': 'spare'}}");
	assert_string_equal(f.m.state->settings[0]->names[0], "spare");
	assert_string_equal(rule_at(&f, 0)->who[1], "spare");
	assert_string_equal(rule_at(&f, 1)->who[1], "spare");
	fixture_ok(&f, "{'domain_undefine': {'domain': 'spare'}}");
	assert_string_equal(rule_at(&f, 0)->name, "old");
	assert_int_equal(rule_at(&f, 0)->n_who, 1);
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1}}");
	fixture_ok(&f, "{'host_state': {'name': 'hostC', 'state': 'fencing', 'incarnation': 1}}");
	fixture_ok(
		&f,
		"{'host_state': {'name': 'hostC', 'state': 'dead', 'incarnation': 1, 'confirmation': 'fence: off'}}");
	fixture_ok(&f, "{'host_remove': {'name': 'hostC', 'node_id': 3}}");
	assert_int_equal(rule_at(&f, 0)->n_hosts, 1);
	assert_string_equal(rule_at(&f, 0)->hosts[0], "hostB");
	fixture_end(&f);
}

static void start_on(struct fixture *f, int number, const char *host)
{
	char *start = str_printf("{'domain_start': {'domain': '00000000-0000-4000-8000-00000000000%d'}}", number);
	char *place = str_printf("{'domain_place': {'uuid': '00000000-0000-4000-8000-00000000000%d', 'generation': 1, "
				 "'host': '%s', 'reason': 'x'}}",
				 number, host);

	char *report = str_printf("{'domain_report': {'uuid': '00000000-0000-4000-8000-00000000000%d', 'generation': "
				  "1, 'host': '%s', 'state': 'running'}}",
				  number, host);

	fixture_ok(f, start);
	fixture_ok(f, place);
	fixture_ok(f, report);
	free(start);
	free(place);
	free(report);
}

static Gantry__CtlPlanned *query_plan(const struct fixture *f, Gantry__PlanQuery query, const char *name)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__CtlPlanned *planned = NULL;
	struct err err = {0};

	request.query = query;
	request.name = (char *)name;
	if (explain_placement_query(&f->m, &(struct explain_by){0}, &request, &planned, &err) < 0)
		fail_msg("%s", err.text);
	return planned;
}

/* Both run on hostA when the rule comes. */
static void test_violated_rule_is_reported_with_needed_migrations(void **state)
{
	struct planner *p;
	struct buf why = {0};
	struct fixture f;
	Gantry__CtlPlanned *planned;

	three_domains(&f);
	start_on(&f, 1, "hostA");
	start_on(&f, 2, "hostA");
	planned = query_plan(&f, GANTRY__PLAN_QUERY__PLAN_QUERY_RULES, "");
	assert_int_equal(planned->n_breaches, 0);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2', 'web']}}}");
	planned = query_plan(&f, GANTRY__PLAN_QUERY__PLAN_QUERY_RULES, "");
	assert_int_equal(planned->n_breaches, 1);
	assert_string_equal(planned->breaches[0]->rule, "dbs");
	assert_int_equal(planned->breaches[0]->moves, 1);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	planned = query_plan(&f, GANTRY__PLAN_QUERY__PLAN_QUERY_START, "web");
	assert_string_equal(planned->verdicts[0]->filter, "rules");
	assert_string_equal(planned->host, "hostB");
	assert_true(planned->verdicts[1]->score > 0 && planned->verdicts[1]->n_parts > 3);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	planned = query_plan(&f, GANTRY__PLAN_QUERY__PLAN_QUERY_DRAIN, "hostA");
	assert_int_equal(planned->n_steps, 2);
	assert_string_not_equal(planned->steps[0]->to, planned->steps[1]->to);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	p = planner_new(&f.m);
	assert_true(planner_rule_forbids_host(p, model_domain(&f.m, "web"), model_host(&f.m, "hostA"), &why));
	assert_non_null(strstr(buf_str(&why), "rule 'dbs'"));
	assert_false(planner_rule_forbids_host(p, model_domain(&f.m, "web"), model_host(&f.m, "hostC"), &why));
	planner_free(p);
	buf_free(&why);
	fixture_end(&f);
}

/* "migrate web to hostA; ", or the refusal. Owner: caller. */
static char *mode_steps(const struct fixture *f, Gantry__HostMode mode, bool no_move, bool stay)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__HostDrain drain = GANTRY__HOST_DRAIN__INIT;
	Gantry__CtlPlanned *planned = NULL;
	struct buf text = {0};
	struct err err = {0};
	char *ret;

	drain.no_move = no_move;
	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_MODE;
	request.name = (char *)"hostA";
	request.mode = mode;
	request.drain = &drain;
	request.stay = stay;
	if (explain_placement_query(&f->m, &(struct explain_by){0}, &request, &planned, &err) < 0)
		return str_dup(err.text);
	for (size_t i = 0; i < planned->n_steps; i++)
		buf_printf(&text, "%s %s to '%s'; ", planned->steps[i]->action, planned->steps[i]->domain,
			   planned->steps[i]->to);
	ret = str_dup(text.len ? buf_str(&text) : "nothing");
	buf_free(&text);
	gantry__ctl_planned__free_unpacked(planned, NULL);
	return ret;
}

#define EXPECT_STEPS(want, ...)                                                                                        \
	do {                                                                                                           \
		_cleanup_free_ char *got_ = mode_steps(__VA_ARGS__);                                                   \
		if (!strstr(got_, want))                                                                               \
			fail_msg("%s", got_);                                                                          \
	} while (0)

static void test_host_drain_and_return_dry_runs_list_planned_migrations(void **state)
{
	struct fixture f;

	three_domains(&f);
	start_on(&f, 1, "hostA");
	start_on(&f, 2, "hostB");
	EXPECT_STEPS("nothing", &f, MODE(CORDONED), false, false);
	EXPECT_STEPS("is not empty", &f, MODE(MAINTENANCE), false, false);
	EXPECT_STEPS("migrate db1 to 'host", &f, MODE(DRAINING), false, false);
	EXPECT_STEPS("save db1 to ''", &f, MODE(DRAINING), true, false);
	fixture_ok(&f, "{'host_mode': {'host': 'hostA', 'mode': 'cordoned'}}");
	/* As after a drain. */
	pb_set_string(&f.m.state->domains[1]->home, "hostA");
	EXPECT_STEPS("migrate db2 to 'hostA'", &f, MODE(ACTIVE), false, false);
	EXPECT_STEPS("nothing", &f, MODE(ACTIVE), false, true);
	assert_int_equal(model_host(&f.m, "hostA")->mode, MODE(CORDONED));
	fixture_end(&f);
}

static size_t moves_at(const struct fixture *f, unsigned hour)
{
	const struct planner_loads unheard = {0};
	struct planner *p = planner_new_with_loads(&f->m, NULL, &unheard, hour * UINT64_C(3600000));
	struct sched_plan plan = {0};
	size_t n;

	assert_int_equal(manager_balance_plan(&f->m, p, &plan), 0);
	n = plan.n_steps;
	sched_plan_clear(&plan);
	planner_free(p);
	return n;
}

static void test_balancing_migrates_only_within_time_window(void **state)
{
	struct fixture f;

	three_domains(&f);
	start_on(&f, 1, "hostA");
	start_on(&f, 2, "hostA");
	fixture_ok(&f, "{'rule_create': {'rule': {'name': 'dbs', 'kind': 'apart', 'who': ['db1', 'db2']}}}");
	assert_int_equal(moves_at(&f, 12), 1);
	assert_int_equal(fixture_set(&f, "balance-hours", "x:22-6"), STATUS(NO_SUCH));
	assert_int_equal(fixture_set(&f, "balance-hours", "db1:22-6,@tier=db:1-2,db2:1-2"), 0);
	fixture_ok(&f, "{'domain_rename': {'domain': 'db1', 'name': 'db9'}}");
	assert_int_equal(moves_at(&f, 12), 0);
	assert_int_equal(moves_at(&f, 6), 0);
	assert_int_equal(moves_at(&f, 22), 1);
	assert_int_equal(moves_at(&f, 5), 1);
	fixture_end(&f);
}

static void test_rule_kind_is_accepted_as_it_is_shown(void **state)
{
	struct fixture f;

	three_domains(&f);
	fixture_ok(&f,
		   "{'rule_create': {'rule': {'name': 'r', 'kind': 'not-hosts', 'who': ['web'], 'hosts': ['hostA']}}}");
	assert_int_equal(f.m.state->rules[0]->kind, GANTRY__RULE_KIND__RULE_NOT_HOSTS);
	fixture_end(&f);
}

static void test_last_host_of_mandatory_rule_cannot_be_removed(void **state)
{
	Gantry__CmdHostRemove body = GANTRY__CMD_HOST_REMOVE__INIT;
	Gantry__Command remove = GANTRY__COMMAND__INIT;
	struct err err = {0};
	struct fixture f;

	body.name = (char *)"hostC";
	body.node_id = 3;
	remove.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	remove.host_remove = &body;
	three_domains(&f);
	fixture_ok(
		&f,
		"{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['db1'], 'hosts': ['hostC']}}}");
	assert_true(model_dry_run(&f.m, &remove, &err) < 0);
	assert_non_null(strstr(err.text, "rule 'licence'"));
	fixture_ok(&f, "{'rule_delete': {'name': 'licence'}}");
	assert_int_equal(fixture_apply(&f, &remove), 0);
	fixture_end(&f);
}

static void test_replaced_host_stays_in_its_rules(void **state)
{
	Gantry__CmdHostRemove body = GANTRY__CMD_HOST_REMOVE__INIT;
	Gantry__Command remove = GANTRY__COMMAND__INIT;
	struct planner *planner;
	struct fixture f;

	body.name = (char *)"hostC";
	body.node_id = 3;
	body.replaced = true;
	remove.body_case = GANTRY__COMMAND__BODY_HOST_REMOVE;
	remove.host_remove = &body;
	three_domains(&f);
	fixture_ok(
		&f,
		"{'rule_create': {'rule': {'name': 'licence', 'kind': 'hosts', 'who': ['db1'], 'hosts': ['hostC']}}}");
	assert_int_equal(fixture_apply(&f, &remove), 0);
	assert_string_equal(f.m.state->rules[0]->hosts[0], "hostC");
	planner = planner_new(&f.m);
	assert_null(planner_choose_host(planner, model_domain(&f.m, "db1"), &(struct planner_request){0}, NULL));
	planner_free(planner);
	fixture_end(&f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_placement_obeys_affinity_rules),
		cmocka_unit_test(test_placement_excludes_hosts_lacking_local_volume_or_same_accelerator),
		cmocka_unit_test(test_invalid_placement_rule_is_rejected),
		cmocka_unit_test(test_cluster_apply_rejects_whole_batch_if_one_change_fails),
		cmocka_unit_test(test_conflicting_placement_rules_are_reported),
		cmocka_unit_test(test_placement_rules_follow_renames_and_removals),
		cmocka_unit_test(test_violated_rule_is_reported_with_needed_migrations),
		cmocka_unit_test(test_host_drain_and_return_dry_runs_list_planned_migrations),
		cmocka_unit_test(test_balancing_migrates_only_within_time_window),
		cmocka_unit_test(test_rule_kind_is_accepted_as_it_is_shown),
		cmocka_unit_test(test_last_host_of_mandatory_rule_cannot_be_removed),
		cmocka_unit_test(test_replaced_host_stays_in_its_rules),
	};

	return cmocka_run_group_tests_name("rules", tests, NULL, NULL);
}
