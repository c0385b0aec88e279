/* What users are told about balancing. The hosts have 4 CPUs and 8 GiB each. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>

#include "clusterd/core/manager/explain.h"
#include "lib/base/cleanup.h"
#include "tests/unit/model_fixture.h"

#define POLICY(x) GANTRY__BALANCE_POLICY__BALANCE_POLICY_##x
#define HOSTS 3

struct world {
	struct fixture f;
	uint32_t load_permille; /* of each domain */
	Gantry__CtlPlanned *plan;
};

static int set_up(void **state)
{
	struct world *w = *state = mem_alloc(sizeof(*w));

	fixture_start(&w->f);
	fixture_three_hosts(&w->f);
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	gantry__ctl_planned__free_unpacked(w->plan, NULL);
	fixture_end(&w->f);
	free(w);
	return 0;
}

static void run_on_first_host(struct world *w, unsigned domains, uint32_t load_permille)
{
	for (unsigned i = 1; i <= domains; i++)
		fixture_running_domain(&w->f, i, 1, "hostA", "");
	w->load_permille = load_permille;
}

static Gantry__HostSoft *measure(const struct world *w, const Gantry__Host *h)
{
	Gantry__HostSoft *soft = PB_NEW(Gantry__HostSoft, gantry__host_soft__init);

	soft->node_id = h->node_id;
	soft->load = PB_NEW(Gantry__HostLoad, gantry__host_load__init);
	soft->load->measured_s = 60;
	for (size_t i = 0; i < w->f.m.state->n_domains; i++) {
		Gantry__DomainReport *r = PB_NEW(Gantry__DomainReport, gantry__domain_report__init);

		pb_set_string(&r->uuid, w->f.m.state->domains[i]->spec->uuid);
		r->load_1m_permille = r->load_10m_permille = w->load_permille;
		PB_APPEND(soft, domains, r); /* only its own host's report counts */
	}
	return soft;
}

static int query(struct world *w, Gantry__BalancePolicy policy)
{
	Gantry__CtlPlanRequest request = GANTRY__CTL_PLAN_REQUEST__INIT;
	Gantry__HostSoft *hosts[HOSTS];
	const struct explain_by by = {.loads = {(const Gantry__HostSoft *const *)hosts, HOSTS}};
	struct err err = {0};
	int rc;

	request.query = GANTRY__PLAN_QUERY__PLAN_QUERY_BALANCE;
	request.policy = policy;
	gantry__ctl_planned__free_unpacked(TAKE_PTR(w->plan), NULL);
	for (int i = 0; i < HOSTS; i++)
		hosts[i] = measure(w, w->f.m.state->hosts[i]);
	rc = explain_placement_query(&w->f.m, &by, &request, &w->plan, &err);
	for (int i = 0; i < HOSTS; i++)
		gantry__host_soft__free_unpacked(hosts[i], NULL);
	return rc;
}

static void expect(struct world *w, Gantry__BalancePolicy policy, size_t steps, const char *text)
{
	assert_int_equal(query(w, policy), 0);
	if (w->plan->n_steps != steps || !strstr(w->plan->balance->summary, text))
		fail_msg("expected %zu moves and '%s': %s", steps, text, w->plan->balance->summary);
}

static void test_disabled_balancing_previews_moves_with_their_effect(void **state)
{
	struct world *w = *state;

	run_on_first_host(w, 3, 1000);
	assert_int_equal(fixture_set(&w->f, "balance", "off"), 0);
	expect(w, POLICY(DEFAULT), 2, "Nothing moves unless you apply them");
	assert_int_equal(w->plan->balance->planned_policy, POLICY(EVEN));
	assert_non_null(strstr(w->plan->steps[0]->effect, "hostA: CPU from 75 to 50 %"));
	assert_non_null(strstr(w->plan->steps[1]->effect, "hostA: CPU from 50 to 25 %"));
	for (int i = 0; i < HOSTS; i++) {
		const Gantry__BalanceHost *h = w->plan->balance->hosts[i];

		assert_int_equal(h->cpu_percent, i ? 0 : 75);
		assert_int_equal(h->cpu_percent_after, 25);
		assert_int_equal(h->domains_after, 1);
	}
}

static void test_summary_reports_when_moves_start(void **state)
{
	struct world *w = *state;

	run_on_first_host(w, 2, 1000);
	assert_int_equal(fixture_set(&w->f, "balance", "even"), 0);
	expect(w, POLICY(DEFAULT), 1, "balance-warmup");
	assert_string_equal(w->plan->balance->blocker, "");
	assert_int_equal(fixture_set(&w->f, "balance-warmup", "1m"), 0);
	expect(w, POLICY(DEFAULT), 1, "within seconds");
	assert_int_equal(fixture_set(&w->f, "balance-mode", "advise"), 0);
	expect(w, POLICY(DEFAULT), 1, "Nothing moves unless you apply it");
	fixture_ok(&w->f, "{'host_state': {'name': 'hostC', 'state': 'lost', 'incarnation': 1, 'reason': 'x'}}");
	expect(w, POLICY(DEFAULT), 1, "has to wait: a host is lost");
	assert_string_not_equal(w->plan->balance->hosts[2]->note, "");
}

static void test_summary_reports_why_there_is_no_move(void **state)
{
	struct world *w = *state;

	expect(w, POLICY(EVEN), 0, "no domain is running");
	run_on_first_host(w, 2, 100);
	expect(w, POLICY(DEFAULT), 0, "ignores the load");
	expect(w, POLICY(EVEN), 0, "no host is busy");
	expect(w, POLICY(PACK), 0, "on one host already");
	w->load_permille = 1000;
	assert_int_equal(fixture_set(&w->f, "balance-never", "vm1,vm2"), 0);
	expect(w, POLICY(EVEN), 0, "(balance-never, balance-hours): vm1 and 1 more");
	assert_int_equal(fixture_set(&w->f, "balance-never", "@all"), 0);
	expect(w, POLICY(EVEN), 0, "(balance-never, balance-hours): vm1 and 1 more");
	fixture_ok(&w->f, "{'rule_create': {'rule': {'name': 'r', 'kind': 'apart', 'who': ['vm1', 'vm2']}}}");
	expect(w, POLICY(DEFAULT), 0, "no migration can repair it");
}

static void test_independent_moves_do_not_wait_for_each_other(void **state)
{
	struct world *w = *state;

	run_on_first_host(w, 6, 600);
	expect(w, POLICY(EVEN), 4, "4 moves");
	assert_int_equal(w->plan->steps[3]->after, 0);
}

static void test_affinity_group_moves_at_once(void **state)
{
	struct world *w = *state;

	run_on_first_host(w, 4, 1000);
	assert_int_equal(fixture_set(&w->f, "balance-never", "vm3,vm4"), 0);
	fixture_ok(&w->f, "{'rule_create': {'rule': {'name': 'r', 'kind': 'together', 'who': ['vm1', 'vm2']}}}");
	expect(w, POLICY(EVEN), 2, "2 moves");
	assert_int_equal(w->plan->steps[1]->after, 0);
}

static void test_history_has_only_moves_of_balancing(void **state)
{
	struct world *w = *state;

	run_on_first_host(w, 2, 0);
	fixture_ok(&w->f,
		   "{'migrate_start': {'domain': 'vm1', 'destination': 'hostB', 'balance': true, 'why': 'load'}}");
	fixture_ok(&w->f, "{'migrate_start': {'domain': 'vm2', 'destination': 'hostB', 'why': 'wish'}}");
	expect(w, POLICY(DEFAULT), 0, "domains are migrating");
	assert_int_equal(w->plan->balance->n_history, 1);
	assert_string_equal(w->plan->balance->history[0]->domain, "vm1");
	assert_string_equal(w->plan->balance->history[0]->reason, "load");
}

static void test_unknown_policy_is_rejected(void **state)
{
	assert_int_equal(query(*state, POLICY(OFF) + 1), -EINVAL);
	assert_int_equal(query(*state, (Gantry__BalancePolicy)-1), -EINVAL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_disabled_balancing_previews_moves_with_their_effect),
		TEST(test_summary_reports_when_moves_start),
		TEST(test_summary_reports_why_there_is_no_move),
		TEST(test_independent_moves_do_not_wait_for_each_other),
		TEST(test_affinity_group_moves_at_once),
		TEST(test_history_has_only_moves_of_balancing),
		TEST(test_unknown_policy_is_rejected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
