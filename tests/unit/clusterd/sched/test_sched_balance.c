/* Balancing according to its policy, without unnecessary migrations. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "clusterd/core/sched/sched_balance.h"
#include "tests/unit/sched_cluster.h"

/* Hosts of 32 GiB and 8 processors; the hosts' load is what the domains use. */
static void make(struct test_cluster *t, enum sched_policy policy, size_t hosts, const struct sched_domain *domains,
		 size_t n)
{
	test_cluster_new(t, hosts, n);
	for (size_t h = 0; h < hosts; h++)
		t->hosts[h] = test_host(t->names[h], 32, 8);
	memcpy(t->domains, domains, n * sizeof(*domains));
	test_measure(t);
	t->c.policy = policy;
}

/* Plans, and carries the plan out at once. */
static struct sched_plan balance(struct test_cluster *t)
{
	struct sched_plan plan = {0};
	struct sched *s = sched_new(&t->c);

	assert_int_equal(sched_balance(s, &sched_balance_default, &plan), 0);
	for (size_t i = 0; i < plan.n_steps; i++) {
		t->domains[plan.steps[i].domain].host = plan.steps[i].to;
		t->domains[plan.steps[i].domain].rested_s = 0;
	}
	test_measure(t);
	sched_free(s);
	return plan;
}

static size_t moves(struct test_cluster *t)
{
	struct sched_plan plan = balance(t);
	size_t n = plan.n_steps;

	sched_plan_clear(&plan);
	return n;
}

static void test_anti_affinity_violation_is_fixed_with_one_migration(void **state)
{
	static const char *const who[] = {"a", "b"};
	const struct sched_domain domains[] = {test_domain("a", 0, 4, 1), test_domain("b", 0, 4, 1),
					       test_domain("c", 1, 16, 5), test_domain("d", 2, 2, 0)};

	(void)state;
	for (int policy = SCHED_OFF; policy <= SCHED_EVEN; policy++) {
		struct test_cluster t;
		struct sched_plan plan;

		make(&t, (enum sched_policy)policy, 3, domains, 4);
		t.rules[0] = (struct sched_rule){.name = "r", .kind = SCHED_ANTI_AFFINITY, .who = who, .n_who = 2};
		t.c.n_rules = 1;
		plan = balance(&t);
		assert_int_equal(plan.n_steps, policy == SCHED_OFF ? 0 : 1);
		if (plan.n_steps)
			assert_string_equal(plan.steps[0].reason, "rule 'r' (apart): 'b' is on host00");
		sched_plan_clear(&plan);
		test_cluster_free(&t);
	}
}

static void test_balancer_acts_only_on_sustained_significant_imbalance(void **state)
{
	static const struct {
		const char *what;
		double load_1m, load_10m; /* of each of four domains on the first of two hosts */
		uint64_t gib;
		double dirty_bytes_per_s;
		uint32_t rested_s;
		bool stays;
		size_t moves;
	} cases[] = {
		{"busy", 1.5, 1.5, 4, 0, SCHED_NEVER, false, 2},
		{"idle, and its memory is nearly full", 0.01, 0.01, 7, 0, SCHED_NEVER, false, 2},
		{"idle, with half of its memory free", 0.01, 0.01, 4, 0, SCHED_NEVER, false, 0},
		{"a peak", 1.9, 0.1, 4, 0, SCHED_NEVER, false, 0},
		{"a load that is over", 0.1, 1.5, 4, 0, SCHED_NEVER, false, 0},
		{"memory written faster than it can be copied", 1.5, 1.5, 4, 90e6, SCHED_NEVER, false, 0},
		{"moved ten minutes ago", 1.5, 1.5, 4, 0, 600, false, 0},
		{"moved an hour ago", 1.5, 1.5, 4, 0, 3600, false, 2},
		{"told to stay", 1.5, 1.5, 4, 0, SCHED_NEVER, true, 0},
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct sched_domain domains[4];
		struct test_cluster t;
		size_t n;

		for (int d = 0; d < 4; d++) {
			domains[d] = test_domain("d", 0, cases[i].gib, cases[i].load_10m);
			domains[d].load_1m = cases[i].load_1m;
			domains[d].dirty_bytes_per_s = cases[i].dirty_bytes_per_s;
			domains[d].rested_s = cases[i].rested_s;
			domains[d].stays = cases[i].stays;
		}
		make(&t, SCHED_EVEN, 2, domains, 4);
		n = moves(&t);
		if (n != cases[i].moves)
			print_error("%s\n", cases[i].what);
		assert_int_equal(n, cases[i].moves);
		assert_int_equal(moves(&t), 0);
		test_cluster_free(&t);
	}
}

static void test_balancer_moves_domain_with_least_resident_memory(void **state)
{
	for (uint32_t sparse = 0; sparse < 2; sparse++) {
		struct sched_domain domains[] = {test_domain("a", 0, 8, 2), test_domain("b", 0, 8, 2)};
		struct test_cluster t;
		struct sched_plan plan;

		domains[sparse].resident_bytes = domains[sparse].memory_bytes / 4;
		make(&t, SCHED_EVEN, 2, domains, 2);
		plan = balance(&t);
		assert_int_equal(plan.n_steps, 1);
		assert_int_equal(plan.steps[0].domain, sparse);
		sched_plan_clear(&plan);
		test_cluster_free(&t);
	}
}

/* Two domains beside others; which of them is busy changes each minute. The averages are as the agents make them. */
static void test_fluctuating_load_causes_no_migration_ping_pong(void **state)
{
	const struct sched_domain domains[] = {test_domain("a", 0, 4, 0), test_domain("b", 1, 4, 0),
					       test_domain("c", 0, 4, 2), test_domain("d", 1, 4, 2),
					       test_domain("e", 0, 4, 1), test_domain("f", 1, 4, 1)};
	struct test_cluster t;
	size_t n = 0;

	(void)state;
	make(&t, SCHED_EVEN, 2, domains, 6);
	for (int minute = 0; minute < 24 * 60; minute++) {
		for (int d = 0; d < 2; d++) {
			double load = (minute + d) % 2 ? 4 : 0;

			t.domains[d].load_1m += (load - t.domains[d].load_1m) * 0.632;
			t.domains[d].load_10m += (load - t.domains[d].load_10m) * 0.095;
		}
		for (int d = 0; d < 6; d++)
			t.domains[d].rested_s += t.domains[d].rested_s == SCHED_NEVER ? 0 : 60;
		test_measure(&t);
		n += moves(&t);
	}
	assert_true(n <= 1);
	test_cluster_free(&t);
}

static void add_together_rule(struct test_cluster *t, const char *const who[2])
{
	t->rules[t->c.n_rules++] = (struct sched_rule){.name = who[0], .kind = SCHED_AFFINITY, .who = who, .n_who = 2};
}

static void test_balancing_moves_affinity_group_as_one(void **state)
{
	static const char *const first[] = {"a", "b"}, *const second[] = {"c", "d"};
	const struct sched_domain domains[] = {test_domain("a", 0, 4, 1.5), test_domain("b", 0, 4, 1.5),
					       test_domain("c", 0, 4, 1.5), test_domain("d", 0, 4, 1.5)};
	struct test_cluster t;

	make(&t, SCHED_EVEN, 2, domains, 4);
	add_together_rule(&t, first);
	add_together_rule(&t, second);
	t.domains[1].stays = true;
	assert_int_equal(moves(&t), 2);
	for (size_t d = 0; d < 4; d++)
		assert_int_equal(t.domains[d].host, d / 2);
	assert_int_equal(moves(&t), 0);
	test_cluster_free(&t);
}

/* The leader starts the whole group with its first step. */
static void test_group_does_not_start_moving_before_all_of_it_fits(void **state)
{
	static const char *const pair[] = {"a", "b"}, *const big[] = {"x"};
	const struct sched_domain domains[] = {test_domain("x", 1, 20, 1), test_domain("a", 0, 8, 1),
					       test_domain("b", 0, 8, 1)};
	struct test_cluster t;
	struct sched_plan plan;

	make(&t, SCHED_RULES, 3, domains, 3);
	t.rules[0] = (struct sched_rule){.name = "x-on-2", .kind = SCHED_HOSTS, .who = big, .n_who = 1};
	t.rules[1] = (struct sched_rule){.name = "pair-on-1", .kind = SCHED_HOSTS, .who = pair, .n_who = 2};
	sched_hosts_add_or_remove(&t.rules[0].hosts, 2, true);
	sched_hosts_add_or_remove(&t.rules[1].hosts, 1, true);
	t.c.n_rules = 2;
	add_together_rule(&t, pair);
	plan = balance(&t);
	assert_int_equal(plan.n_steps, 3);
	assert_int_equal(plan.steps[0].domain, 0);
	assert_int_equal(plan.steps[1].after, 1);
	sched_plan_clear(&plan);
	test_cluster_free(&t);
}

static void test_consolidation_leaves_group_with_pinned_member(void **state)
{
	static const char *const who[] = {"a", "b"};
	const struct sched_domain domains[] = {test_domain("a", 0, 4, 1), test_domain("b", 0, 2, 1),
					       test_domain("c", 1, 8, 1)};
	struct test_cluster t;

	make(&t, SCHED_PACK, 2, domains, 3);
	add_together_rule(&t, who);
	t.domains[1].stays = true;
	assert_int_equal(moves(&t), 1);
	assert_int_equal(t.domains[2].host, 0);
	test_cluster_free(&t);
}

static void test_consolidation_empties_as_many_hosts_as_ha_reserve_allows(void **state)
{
	const struct sched_domain domains[] = {test_domain("a", 0, 8, 1), test_domain("b", 1, 8, 1),
					       test_domain("c", 2, 8, 1), test_domain("d", 3, 6, 1)};

	(void)state;
	for (uint32_t reserve = 0; reserve <= 2; reserve++) {
		struct test_cluster t;
		struct sched_plan plan;

		make(&t, SCHED_PACK, 4, domains, 4);
		t.c.reserve_hosts = reserve;
		plan = balance(&t);
		assert_int_equal(sched_hosts_count(&plan.emptied), 3 - reserve);
		assert_int_equal(plan.n_steps, 3 - reserve);
		assert_int_equal(moves(&t), 0);
		sched_plan_clear(&plan);
		test_cluster_free(&t);
	}
}

/* Makes the moves of one plan. Returns their number. */
static size_t follow_plan(struct test_cluster *t)
{
	struct sched *s = sched_new(&t->c);
	struct sched_plan plan = {0};
	size_t n;

	assert_int_equal(sched_balance(s, &sched_balance_default, &plan), 0);
	for (n = 0; n < plan.n_steps; n++)
		t->domains[plan.steps[n].domain].host = plan.steps[n].to;
	test_measure(t);
	sched_plan_clear(&plan);
	sched_free(s);
	return n;
}

static void test_large_cluster_is_balanced_in_several_short_plans(void **state)
{
	enum { HOSTS = 2 * SCHED_COMPLETE_HOSTS, DOMAINS = 2 * HOSTS };

	for (enum sched_policy policy = SCHED_EVEN; policy <= SCHED_PACK; policy++) {
		size_t on[HOSTS] = {0}, plans = 0, used = 0, most = 0;
		struct sched_domain domains[DOMAINS];
		struct test_cluster t;

		/* Half of the hosts have four domains each. They are busy, or nearly idle. */
		for (int d = 0; d < DOMAINS; d++)
			domains[d] = test_domain("vm", d / 4, 4, policy == SCHED_EVEN ? 1.5 : 0.1);
		make(&t, policy, HOSTS, domains, DOMAINS);
		t.c.reserve_hosts = 1;
		while (follow_plan(&t))
			assert_true(++plans < HOSTS);
		for (int d = 0; d < DOMAINS; d++) {
			used += !on[t.domains[d].host]++;
			most = on[t.domains[d].host] > most ? on[t.domains[d].host] : most;
		}
		assert_true(plans > 1);
		assert_int_equal(most, policy == SCHED_EVEN ? 2 : 8);
		assert_in_range(used, policy == SCHED_EVEN ? HOSTS : 32, policy == SCHED_EVEN ? HOSTS : 33);
		test_cluster_free(&t);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_anti_affinity_violation_is_fixed_with_one_migration),
		cmocka_unit_test(test_balancer_acts_only_on_sustained_significant_imbalance),
		cmocka_unit_test(test_balancer_moves_domain_with_least_resident_memory),
		cmocka_unit_test(test_fluctuating_load_causes_no_migration_ping_pong),
		cmocka_unit_test(test_balancing_moves_affinity_group_as_one),
		cmocka_unit_test(test_group_does_not_start_moving_before_all_of_it_fits),
		cmocka_unit_test(test_consolidation_leaves_group_with_pinned_member),
		cmocka_unit_test(test_consolidation_empties_as_many_hosts_as_ha_reserve_allows),
		cmocka_unit_test(test_large_cluster_is_balanced_in_several_short_plans),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
