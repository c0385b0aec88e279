/* The planner with small clusters written in one line: filters, scores, rules, reserve, starts, maintenance. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "tests/unit/sched_cluster.h"

#define N(array) (sizeof(array) / sizeof((array)[0]))
#define WHO(...) .who = (const char *const[]){__VA_ARGS__}, .n_who = N(((const char *const[]){__VA_ARGS__}))

/* Three hosts of 16 GiB and 8 processors in two racks. */
static const char *const racks[] = {"rack=r1", "rack=r2"};

static struct sched_cluster three(struct sched_host *hosts, const struct sched_domain *domains, size_t n)
{
	for (int h = 0; h < 3; h++) {
		hosts[h] = test_host((const char *const[]){"hostA", "hostB", "hostC"}[h], 16, 8);
		hosts[h].labels = &racks[h > 1];
		hosts[h].n_labels = 1;
	}
	return (struct sched_cluster){.hosts = hosts, .n_hosts = 3, .domains = domains, .n_domains = n};
}

static bool is_lost(const struct sched_loss *lost, int host)
{
	for (uint32_t i = 0; i < lost->n; i++)
		if (lost->hosts[i] == host)
			return true;
	return false;
}

struct constraint {
	size_t domain;
	struct sched_hosts hosts;
	const char *why;
};

static bool keeps_from(void *data, size_t domain, int host, bool runs, char *why, size_t size)
{
	const struct constraint *c = data;

	if (domain != c->domain || !sched_hosts_contains(&c->hosts, host))
		return false;
	if (why)
		snprintf(why, size, "%s", c->why);
	return true;
}

static void test_scheduler_reports_filter_that_excludes_host(void **state)
{
	static const char *const db[] = {"tier=db"};
	struct constraint constraint = {1, {{1 << 2}}, "pool 'fast' is not there"};
	const struct sched_rule apart = {.name = "dbs", .kind = SCHED_ANTI_AFFINITY, WHO("@tier=db")};
	const struct sched_rule hosts = {.name = "lic", .kind = SCHED_HOSTS, .hosts = {{1 << 1}}, WHO("new")};
	const struct sched_rule not_hosts = {.name = "old", .kind = SCHED_NOT_HOSTS, .hosts = {{1}}, WHO("new")};
	const struct sched_rule near = {.name = "near", .kind = SCHED_AFFINITY, WHO("new", "db1")};
	const struct {
		uint64_t gib;
		uint32_t vcpus;
		enum sched_mode mode_of_a;
		const struct sched_rule *rule;
		const char *filter[3], *why; /* why: of the first host with one */
	} cases[] = {
		{1, 1, SCHED_ACTIVE, NULL, {NULL, NULL, "place"}, "pool 'fast' is not there"},
		{9, 1, SCHED_ACTIVE, NULL, {"memory", NULL, "place"}, "needs 9216 MiB, 8192 of 16384 MiB are free"},
		{1, 63, SCHED_ACTIVE, NULL, {"vcpus", NULL, "place"}, "needs 63 vCPUs, 62 of 64 are free"},
		{1, 1, SCHED_CORDONED, NULL, {"mode", NULL, "place"}, "it is cordoned"},
		{1, 1, SCHED_ACTIVE, &apart, {"rules", NULL, "place"}, "rule 'dbs' (apart): 'db1' is on hostA"},
		{1, 1, SCHED_ACTIVE, &hosts, {"rules", NULL, "place"}, "rule 'lic' excludes this host"},
		{1, 1, SCHED_ACTIVE, &not_hosts, {"rules", NULL, "place"}, "rule 'old' excludes this host"},
		{1, 1, SCHED_ACTIVE, &near, {NULL, "rules", "place"}, "rule 'near' (together): 'db1' is on hostA"},
	};

	(void)state;
	for (size_t i = 0; i < N(cases); i++) {
		struct sched_domain domains[] = {test_domain("db1", 0, 8, 1), test_domain("new", -1, cases[i].gib, 0)};
		struct sched_host hosts_are[3];
		struct sched_cluster c = three(hosts_are, domains, 2);
		struct sched_result results[3];
		const char *why = NULL;
		struct sched *s;

		domains[0].labels = domains[1].labels = db;
		domains[0].n_labels = domains[1].n_labels = 1;
		domains[1].vcpus = cases[i].vcpus;
		c.constraint = keeps_from;
		c.constraint_data = &constraint;
		hosts_are[0].mode = cases[i].mode_of_a;
		c.rules = cases[i].rule;
		c.n_rules = cases[i].rule ? 1 : 0;
		s = sched_new(&c);
		assert_int_equal(sched_place_domain(s, 1, results), cases[i].filter[1] ? 0 : 1);
		for (int h = 0; h < 3; h++) {
			if (cases[i].filter[h])
				assert_string_equal(results[h].filter, cases[i].filter[h]);
			else
				assert_null(results[h].filter);
			why = !why && results[h].filter ? results[h].why : why;
		}
		assert_string_equal(why, cases[i].why);
		sched_free(s);
	}
}

static void test_scheduler_picks_idlest_or_fullest_host_by_policy(void **state)
{
	struct sched_domain domains[] = {test_domain("a", 0, 8, 1), test_domain("b", 1, 1, 6),
					 test_domain("c", 2, 2, 1), test_domain("new", -1, 1, 0)};
	struct sched_host hosts[3];
	struct sched_cluster c = three(hosts, domains, 4);
	struct sched *s = sched_new(&c);

	(void)state;
	assert_int_equal(sched_place_domain(s, 3, NULL), 2);
	sched_free(s);
	c.policy = SCHED_PACK;
	s = sched_new(&c);
	assert_int_equal(sched_place_domain(s, 3, NULL), 0);
	sched_free(s);
}

static void test_soft_rule_ranks_hosts_but_excludes_none(void **state)
{
	struct sched_rule request = {.name = "w", .kind = SCHED_ANTI_AFFINITY, .soft = true, WHO("a", "new")};
	struct sched_domain domains[] = {test_domain("a", 0, 1, 0), test_domain("b", 1, 9, 4),
					 test_domain("c", 2, 9, 4), test_domain("new", -1, 1, 0)};
	struct sched_host hosts[3];
	struct sched_cluster c = three(hosts, domains, 4);
	struct sched *s;

	(void)state;
	c.rules = &request;
	c.n_rules = 1;
	s = sched_new(&c);
	assert_int_not_equal(sched_place_domain(s, 3, NULL), 0);
	sched_free(s);
	hosts[1].mode = hosts[2].mode = SCHED_CORDONED;
	s = sched_new(&c);
	assert_int_equal(sched_place_domain(s, 3, NULL), 0);
	sched_free(s);
}

static void test_scheduler_counts_migrating_domain_on_source_and_destination(void **state)
{
	const struct sched_rule apart = {.name = "r", .kind = SCHED_ANTI_AFFINITY, WHO("a", "new")};
	struct sched_domain domains[] = {test_domain("a", 0, 9, 0), test_domain("new", -1, 8, 0)};
	struct sched_host hosts[3];
	struct sched_cluster c = three(hosts, domains, 2);
	struct sched_result results[3];

	(void)state;
	domains[0].moving_to = 1;
	for (size_t n_rules = 0; n_rules < 2; n_rules++) {
		struct sched *s;

		c.rules = &apart;
		c.n_rules = n_rules;
		domains[1].memory_bytes = n_rules ? GIB : 8 * GIB;
		s = sched_new(&c);
		assert_int_equal(sched_place_domain(s, 1, results), 2);
		assert_string_equal(results[0].filter, n_rules ? "rules" : "memory");
		assert_string_equal(results[1].filter, n_rules ? "rules" : "memory");
		sched_free(s);
	}
}

/* ---- the reserve */

static void test_ha_reserve_uses_bin_packing_not_total_memory(void **state)
{
	const struct sched_rule apart = {.name = "r", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b", "c")};
	const struct {
		uint64_t gib[5]; /* on hostA, hostA, hostB, hostB, hostC */
		uint32_t losses;
		const struct sched_rule *rule;
		size_t without;
	} cases[] = {
		{{4, 4, 4, 4, 8}, 0, NULL, 0},	 {{4, 4, 4, 4, 8}, 1, NULL, 0},
		{{4, 4, 4, 4, 8}, 2, NULL, 5},	 /* 24 GiB on one host of 16: each may be the one too much */
		{{9, 1, 9, 1, 9}, 1, NULL, 3},	 /* 21 GiB are free in all, and nowhere 9 */
		{{4, 1, 1, 4, 4}, 1, &apart, 3}, /* there is capacity, but two would have to be on one host */
	};

	(void)state;
	for (size_t i = 0; i < N(cases); i++) {
		static const char *const names[] = {"a", "d", "e", "b", "c"};
		struct sched_domain domains[5];
		struct sched_host hosts[3];
		struct sched_cluster c = three(hosts, domains, 5);
		struct sched_gap gaps[5];
		struct sched *s;
		size_t n;

		for (int d = 0; d < 5; d++)
			domains[d] = test_domain(names[d], d / 2, cases[i].gib[d], 0);
		c.reserve_hosts = cases[i].losses;
		c.rules = cases[i].rule;
		c.n_rules = cases[i].rule ? 1 : 0;
		s = sched_new(&c);
		n = sched_check_failover_reserve(s, gaps, 5);
		if (cases[i].losses == 2)
			assert_true(n > 0);
		else
			assert_int_equal(n, cases[i].without);
		for (size_t g = 0; g < n; g++)
			assert_true(is_lost(&gaps[g].lost, domains[gaps[g].domain].host));
		assert_int_equal(sched_check_failover_reserve(s, NULL, 0), n);
		sched_free(s);
	}
}

static void test_ha_reserve_finds_packing_that_first_fit_misses(void **state)
{
	/* hostA is lost: 6, 5, 5 GiB into holes of 10 and 6. The largest first takes the hole of 10. */
	struct sched_domain domains[] = {test_domain("a", 0, 6, 0), test_domain("b", 0, 5, 0),
					 test_domain("c", 0, 5, 0), test_domain("x", 1, 6, 0),
					 test_domain("y", 2, 10, 0)};
	struct sched_host hosts[3];
	struct sched_cluster c = three(hosts, domains, 5);
	struct sched *s;

	(void)state;
	domains[3].ha = domains[4].ha = false;
	c.reserve_hosts = 1;
	s = sched_new(&c);
	assert_int_equal(sched_check_failover_reserve(s, NULL, 0), 0);
	sched_free(s);
}

static void test_host_bound_domain_needs_no_ha_reserve(void **state)
{
	/* Its CD-ROM is on hostA, or a rule keeps it there: capacity elsewhere is of no use to it. */
	struct constraint constraint = {.hosts = {{6}}, .why = "its CD-ROM is on hostA"};
	const struct sched_rule rule = {.name = "r", .kind = SCHED_HOSTS, WHO("a"), .hosts = {{1}}};

	(void)state;
	for (int i = 0; i < 3; i++) {
		struct sched_domain domains[] = {test_domain("a", 0, 4, 0), test_domain("b", 1, 16, 0),
						 test_domain("c", 2, 16, 0)};
		struct sched_host hosts[3];
		struct sched_cluster c = three(hosts, domains, 3);
		struct sched *s;

		domains[1].ha = domains[2].ha = false;
		c.constraint = i == 1 ? keeps_from : NULL;
		c.constraint_data = &constraint;
		c.rules = &rule;
		c.n_rules = i == 2;
		c.reserve_hosts = 1;
		s = sched_new(&c);
		assert_int_equal(sched_check_failover_reserve(s, NULL, 0), i == 0);
		sched_free(s);
	}
}

static void test_start_that_would_use_ha_reserve_is_reported(void **state)
{
	/* Only hostB can take a if hostA is lost. */
	struct sched_domain domains[] = {test_domain("a", 0, 10, 0), test_domain("b", 1, 4, 0),
					 test_domain("c", 2, 8, 0), test_domain("new", -1, 4, 0)};
	struct sched_host hosts[3];
	struct sched_cluster c = three(hosts, domains, 4);
	struct sched_gap gap;
	bool reserve;
	struct sched *s;

	(void)state;
	domains[3].ha = false;
	c.reserve_hosts = 1;
	s = sched_new(&c);
	assert_int_equal(sched_check_failover_reserve(s, NULL, 0), 0);
	assert_int_equal(sched_place_domain(s, 3, NULL), 1);
	assert_int_not_equal(sched_admit_domain(s, 3, &reserve), 1);
	assert_int_equal(sched_check_reserve_with_domain(s, 3, 1, &gap, 1), 1);
	assert_int_equal(gap.domain, 0);
	assert_int_equal(gap.lost.n, 1);
	assert_int_equal(gap.lost.hosts[0], 0);
	sched_free(s);
	domains[3].memory_bytes = 9 * GIB;
	s = sched_new(&c);
	assert_int_equal(sched_place_domain(s, 3, NULL), 1);
	assert_int_equal(sched_admit_domain(s, 3, &reserve), SCHED_NOWHERE);
	assert_true(reserve);
	sched_free(s);
	/* One that moves: not to where the capacity is kept, and it has not left by the question. */
	domains[3].memory_bytes = 4 * GIB;
	domains[3].host = 2;
	s = sched_new(&c);
	assert_int_equal(sched_place_domain(s, 3, NULL), 1);
	assert_int_equal(sched_admit_domain(s, 3, &reserve), 0);
	assert_string_equal(sched_host_rejection_reason(s, 3, 2), "here");
	sched_free(s);
}

/* ---- rules */

static void test_violated_affinity_rule_reports_reason_and_migration_count(void **state)
{
	struct sched_domain domains[] = {test_domain("a", 0, 1, 0), test_domain("b", 1, 1, 0),
					 test_domain("c", 1, 1, 0)};
	const struct {
		struct sched_rule rule;
		uint32_t moves;
		const char *why;
	} cases[] = {
		{{.name = "r", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b")}, 0, NULL},
		{{.name = "r", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b", "c")},
		 1,
		 "b is on hostB; rule 'r' (apart): 'c' is on hostB"},
		{{.name = "r", .kind = SCHED_ANTI_AFFINITY, .across = "rack", WHO("a", "b", "c")},
		 2,
		 "a is on hostA; rule 'r' (apart): 'b' is on hostB"},
		{{.name = "r", .kind = SCHED_AFFINITY, WHO("a", "b", "c")},
		 1,
		 "a is on hostA; rule 'r' (together): 'b' is on hostB"},
		{{.name = "r", .kind = SCHED_HOSTS, .hosts = {{1}}, WHO("a", "b", "c")},
		 2,
		 "b is on hostB; rule 'r' excludes this host"},
		{{.name = "r", .kind = SCHED_NOT_HOSTS, .hosts = {{1}}, WHO("a", "b", "c")},
		 1,
		 "a is on hostA; rule 'r' excludes this host"},
	};

	(void)state;
	for (size_t i = 0; i < N(cases); i++) {
		struct sched_host hosts[3];
		struct sched_cluster c = three(hosts, domains, 3);
		struct sched_breach breach;
		struct sched *s;

		c.rules = &cases[i].rule;
		c.n_rules = 1;
		s = sched_new(&c);
		assert_int_equal(sched_rule_violations(s, &breach, 1), cases[i].moves ? 1 : 0);
		if (cases[i].moves) {
			assert_int_equal(breach.moves, cases[i].moves);
			assert_string_equal(breach.why, cases[i].why);
		}
		sched_free(s);
	}
}

static void test_placement_rule_conflict_names_rules_involved(void **state)
{
	struct sched_domain domains[] = {test_domain("a", 0, 1, 0), test_domain("b", 1, 1, 0),
					 test_domain("c", 1, 1, 0), test_domain("d", 1, 1, 0)};
	const struct {
		struct sched_rule rules[3];
		size_t n;
		const char *why;
	} cases[] = {
		{{{.name = "x", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b", "c")},
		  {.name = "y", .kind = SCHED_AFFINITY, WHO("c", "d")}},
		 0,
		 NULL},
		{{{.name = "x", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b")},
		  {.name = "y", .kind = SCHED_AFFINITY, WHO("a", "b")}},
		 1,
		 "a and b must be apart by rule 'x', together by rule 'y'"},
		{{{.name = "x", .kind = SCHED_HOSTS, .hosts = {{1}}, WHO("a")},
		  {.name = "y", .kind = SCHED_NOT_HOSTS, .hosts = {{3}}, WHO("a")}},
		 1,
		 "rules 'x' and 'y' leave no host to a"},
		{{{.name = "x", .kind = SCHED_HOSTS, .hosts = {{1}}, WHO("a")},
		  {.name = "y", .kind = SCHED_HOSTS, .hosts = {{6}}, WHO("b")},
		  {.name = "z", .kind = SCHED_AFFINITY, WHO("a", "b")}},
		 1,
		 "rules 'x' and 'y' leave no host to a and those it must be with"},
		{{{.name = "x", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b", "c", "d")}},
		 1,
		 "rule 'x' (apart) has 4 domains, and there are too few hosts: no host of its own is left for d"},
		{{{.name = "x", .kind = SCHED_ANTI_AFFINITY, .across = "rack", WHO("a", "b", "c")}},
		 1,
		 "rule 'x' (apart) has 3 domains, and there are too few hosts: no rack of its own is left for c"},
		{{{.name = "x", .kind = SCHED_ANTI_AFFINITY, WHO("a", "b", "c")},
		  {.name = "y", .kind = SCHED_HOSTS, .hosts = {{3}}, WHO("a", "b", "c")}},
		 1,
		 "rule 'x' (apart) has 3 domains, and with rule 'y' no host of its own is left for c"},
		{{{.name = "x", .kind = SCHED_ANTI_AFFINITY, .soft = true, WHO("a", "b", "c", "d")}}, 0, NULL},
	};

	(void)state;
	for (size_t i = 0; i < N(cases); i++) {
		struct sched_host hosts[3];
		struct sched_cluster c = three(hosts, domains, 4);
		struct sched_conflict conflict;
		struct sched *s;

		c.rules = cases[i].rules;
		while (c.n_rules < 3 && c.rules[c.n_rules].name)
			c.n_rules++;
		s = sched_new(&c);
		assert_int_equal(sched_find_rule_conflicts(s, &conflict, 1), cases[i].n);
		if (cases[i].n)
			assert_string_equal(conflict.why, cases[i].why);
		sched_free(s);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_scheduler_reports_filter_that_excludes_host),
		cmocka_unit_test(test_scheduler_picks_idlest_or_fullest_host_by_policy),
		cmocka_unit_test(test_soft_rule_ranks_hosts_but_excludes_none),
		cmocka_unit_test(test_scheduler_counts_migrating_domain_on_source_and_destination),
		cmocka_unit_test(test_ha_reserve_uses_bin_packing_not_total_memory),
		cmocka_unit_test(test_ha_reserve_finds_packing_that_first_fit_misses),
		cmocka_unit_test(test_host_bound_domain_needs_no_ha_reserve),
		cmocka_unit_test(test_start_that_would_use_ha_reserve_is_reported),
		cmocka_unit_test(test_violated_affinity_rule_reports_reason_and_migration_count),
		cmocka_unit_test(test_placement_rule_conflict_names_rules_involved),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
