/* Plans for random clusters, whose steps end in any order: at no time is a host overcommitted, a mandatory rule broken,
 * or the reserve smaller than before. GANTRY_SEEDS: number of seeds, default 300; GANTRY_SEED: a single one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "clusterd/core/sched/sched_balance.h"
#include "clusterd/core/sched/sched_internal.h"
#include "tests/unit/sched_cluster.h"

static uint64_t seed_now; /* for who reads of a failure */

static uint64_t n_seeds(void)
{
	const char *seeds = getenv("GANTRY_SEEDS");

	return seeds ? strtoull(seeds, NULL, 10) : 300;
}

/* The next one; 0: that was all. */
static uint64_t next_seed(void)
{
	const char *only = getenv("GANTRY_SEED");

	if (only)
		seed_now = seed_now ? 0 : strtoull(only, NULL, 10);
	else
		seed_now = seed_now < n_seeds() ? seed_now + 1 : 0;
	return seed_now;
}

/* ---- a cluster in which the rules hold */

static const char *const tiers[] = {"tier=a", "tier=b", "tier=c", "tier=d"};
static const char *const racks[] = {"rack=1", "rack=2", "rack=3"};
static const char *const who[] = {"@tier=a", "@tier=b", "@tier=c"};

static void add_rules(struct test_cluster *t, uint64_t *seed)
{
	static const struct sched_rule rules[] = {
		{.name = "apart", .kind = SCHED_ANTI_AFFINITY, .who = &who[0], .n_who = 1},
		{.name = "together", .kind = SCHED_AFFINITY, .who = &who[1], .n_who = 1},
		{.name = "not-hosts", .kind = SCHED_NOT_HOSTS, .who = &who[2], .n_who = 1, .hosts = {{2}}},
		{.name = "wish", .kind = SCHED_ANTI_AFFINITY, .who = &who[2], .n_who = 1, .soft = true},
	};

	for (size_t i = 0; i < 4; i++)
		if (test_random(seed, 2))
			t->rules[t->c.n_rules++] = rules[i];
	if (t->c.n_rules && test_random(seed, 2) && t->rules[0].kind == SCHED_ANTI_AFFINITY)
		t->rules[0].across = "rack";
}

/* Each domain where the planner puts it, or on any other host that can take it: that is uneven. */
static void settle(struct test_cluster *t, uint64_t *seed)
{
	for (size_t d = 0; d < t->c.n_domains; d++) {
		struct sched_result results[SCHED_HOSTS_MAX];
		struct sched *s = sched_new(&t->c);
		int host = sched_place_domain(s, d, results);
		int other = (int)(test_random(seed, 1 + test_random(seed, t->c.n_hosts)));

		t->domains[d].host = results[other].filter ? host : other;
		t->domains[d].wanted = t->domains[d].host >= 0;
		sched_free(s);
	}
	test_measure(t);
}

static void make_cluster(struct test_cluster *t, uint64_t *seed)
{
	size_t hosts = 2 + test_random(seed, 7);

	test_cluster_new(t, hosts, hosts * (1 + test_random(seed, 6)));
	for (size_t h = 0; h < hosts; h++) {
		t->hosts[h] = test_host(t->names[h], 16 + 16 * test_random(seed, 2), 8);
		t->hosts[h].labels = &racks[h % 3];
		t->hosts[h].n_labels = 1;
	}
	for (size_t d = 0; d < t->c.n_domains; d++) {
		size_t tier = test_random(seed, 16);

		t->domains[d].memory_bytes = (1 + test_random(seed, 8)) * GIB;
		t->domains[d].load_1m = t->domains[d].load_10m = test_beta(seed, 2, 4) * 4;
		t->domains[d].ha = test_random(seed, 4);
		if (tier < 4) {
			t->domains[d].labels = &tiers[tier];
			t->domains[d].n_labels = 1;
		}
	}
	t->c.reserve_hosts = (uint32_t)test_random(seed, 3);
	add_rules(t, seed);
	settle(t, seed);
}

/* ---- what must hold at each moment */

static size_t shortage(const struct test_cluster *t)
{
	struct sched *s = sched_new(&t->c);
	size_t n = sched__failover_shortage(s);

	sched_free(s);
	return n;
}

static void check_capacity(const struct test_cluster *t)
{
	uint64_t used[SCHED_HOSTS_MAX] = {0};

	for (size_t d = 0; d < t->c.n_domains; d++) {
		if (t->domains[d].host >= 0)
			used[t->domains[d].host] += t->domains[d].memory_bytes;
		if (t->domains[d].moving_to >= 0)
			used[t->domains[d].moving_to] += t->domains[d].memory_bytes;
	}
	for (size_t h = 0; h < t->c.n_hosts; h++)
		assert_true(used[h] <= t->hosts[h].memory_bytes[0]);
}

/* Two of a hard rule `apart`, on any of the hosts that they have now. */
static bool are_near(const struct test_cluster *t, const struct sched_rule *rule, const struct sched_domain *a,
		     const struct sched_domain *b)
{
	const int at[] = {a->host, a->moving_to}, other[] = {b->host, b->moving_to};

	for (int i = 0; i < 4; i++) {
		int x = at[i / 2], y = other[i % 2];

		if (x >= 0 && y >= 0 && (x == y || (rule->across && t->hosts[x].labels == t->hosts[y].labels)))
			return true;
	}
	return false;
}

static bool is_about(const struct sched_rule *rule, const struct sched_domain *d)
{
	return d->n_labels && !strcmp(d->labels[0], rule->who[0] + 1);
}

static size_t broken_rules(const struct test_cluster *t)
{
	size_t n = 0;

	for (size_t r = 0; r < t->c.n_rules; r++)
		for (size_t a = 0; a < t->c.n_domains && !t->rules[r].soft; a++) {
			const struct sched_domain *d = &t->domains[a];

			if (!is_about(&t->rules[r], d))
				continue;
			n += t->rules[r].kind == SCHED_NOT_HOSTS &&
			     (sched_hosts_contains(&t->rules[r].hosts, d->host) ||
			      sched_hosts_contains(&t->rules[r].hosts, d->moving_to));
			for (size_t b = 0; b < a && t->rules[r].kind == SCHED_ANTI_AFFINITY; b++)
				n += t->domains[b].labels == d->labels && are_near(t, &t->rules[r], d, &t->domains[b]);
		}
	return n;
}

/* Those of a hard rule `together` are on one host, which must be so only when a plan is done. */
static size_t split_mates(const struct test_cluster *t)
{
	size_t n = 0;

	for (size_t r = 0; r < t->c.n_rules; r++)
		for (size_t a = 0; a < t->c.n_domains && t->rules[r].kind == SCHED_AFFINITY; a++)
			for (size_t b = 0; b < a; b++)
				n += is_about(&t->rules[r], &t->domains[a]) && is_about(&t->rules[r], &t->domains[b]) &&
				     t->domains[a].host >= 0 && t->domains[b].host >= 0 &&
				     t->domains[a].host != t->domains[b].host;
	return n;
}

static void end_step(struct test_cluster *t, const struct sched_step *step)
{
	t->domains[step->domain].host = step->to;
	t->domains[step->domain].moving_to = SCHED_NOWHERE;
	t->domains[step->domain].rested_s = 0;
}

/* Steps begin in their order, as soon as they may or later, and end in any. */
static void carry_out(struct test_cluster *t, const struct sched_plan *plan, uint64_t *seed)
{
	size_t begun = 0, ended = 0, short_before = shortage(t), broken = broken_rules(t), split = split_mates(t);
	bool *done = calloc(plan->n_steps + 1, sizeof(*done));

	while (ended < plan->n_steps) {
		size_t pick = ended + test_random(seed, begun - ended + 1);

		if (begun < plan->n_steps && plan->steps[begun].after <= ended && test_random(seed, 2)) {
			const struct sched_step *step = &plan->steps[begun++];

			assert_int_equal(t->domains[step->domain].host, step->from);
			t->domains[step->domain].moving_to = step->to;
		} else if (pick < begun && !done[pick]) {
			done[pick] = true;
			end_step(t, &plan->steps[pick]);
		}
		while (ended < begun && done[ended])
			ended++;
		check_capacity(t);
		assert_true(broken_rules(t) <= broken);
		assert_true(short_before || !shortage(t));
	}
	assert_true(split_mates(t) <= split);
	free(done);
	test_measure(t);
}

/* ---- the plans */

static size_t balance(struct test_cluster *t, const struct sched_balance *how, uint64_t *seed)
{
	struct sched_plan plan = {0};
	struct sched *s = sched_new(&t->c);
	size_t steps, before;

	assert_int_equal(sched_balance(s, how, &plan), 0);
	if (t->c.policy == SCHED_EVEN && !t->c.n_rules)
		assert_true(plan.score_after <= plan.score_before);
	before = shortage(t);
	carry_out(t, &plan, seed);
	/* Who is emptied may be switched off. */
	for (int h = 0; h < (int)t->c.n_hosts; h++)
		t->hosts[h].mode = sched_hosts_contains(&plan.emptied, (int)h) ? SCHED_CORDONED : SCHED_ACTIVE;
	assert_true(before || !shortage(t));
	for (size_t d = 0; d < t->c.n_domains; d++)
		assert_false(sched_hosts_contains(&plan.emptied, t->domains[d].host));
	for (int h = 0; h < (int)t->c.n_hosts; h++)
		t->hosts[h].mode = SCHED_ACTIVE;
	steps = plan.n_steps;
	sched_plan_clear(&plan);
	sched_free(s);
	return steps;
}

static void test_balancing_terminates_and_violates_no_constraint(void **state)
{
	size_t moves[4] = {0};

	(void)state;
	while (next_seed()) {
		struct sched_balance how = sched_balance_default;
		uint64_t i = seed_now, seed = i;
		struct test_cluster t;

		make_cluster(&t, &seed);
		t.c.policy = (enum sched_policy)(i % 4);
		how.parallel = 1 + (uint32_t)test_random(&seed, 4);
		how.busy = test_random(&seed, 2) ? 0 : how.busy;
		/* Some rules are written only now. */
		if (t.c.n_rules && test_random(&seed, 2))
			t.rules[0].who = &who[test_random(&seed, 3)];
		moves[i % 4] += balance(&t, &how, &seed);
		assert_int_equal(balance(&t, &how, &seed), 0);
		/* And when all have rested. */
		for (size_t d = 0; d < t.c.n_domains; d++)
			t.domains[d].rested_s = SCHED_NEVER;
		assert_int_equal(balance(&t, &how, &seed), 0);
		test_cluster_free(&t);
	}
	assert_int_equal(moves[SCHED_OFF], 0);
	for (int policy = SCHED_RULES; policy <= SCHED_PACK; policy++)
		assert_true(getenv("GANTRY_SEED") || moves[policy] > 0);
}

/* ---- the reserve */

/* Three kinds of domains need what only some hosts have, and one of them cannot migrate. */
static bool keeps_from(void *data, size_t domain, int host, bool runs, char *why, size_t size)
{
	uint32_t alike = ((const struct test_cluster *)data)->domains[domain].alike;

	return (alike == 5 && host % 4) || (alike == 10 && host != 3) || (alike == 15 && (runs || host % 8));
}

static void vary_domain(struct test_cluster *t, size_t i, uint64_t *seed)
{
	struct sched_domain *d = &t->domains[i];
	size_t tier = test_random(seed, t->c.n_domains / 2 + 4);

	d->memory_bytes = (1 + test_random(seed, test_random(seed, 20) ? 4 : 24)) * GIB;
	d->vcpus = 1 + (uint32_t)test_random(seed, 8);
	d->pages = test_random(seed, 300) ? SCHED_PAGES_NORMAL : SCHED_PAGES_2M;
	d->alike = (uint32_t)test_random(seed, test_random(seed, 8) ? 3 : 16);
	d->ha = test_random(seed, 8);
	d->host = test_random(seed, 200) ? (int)test_random(seed, t->c.n_hosts) : SCHED_NOWHERE;
	if (!test_random(seed, 30))
		d->moving_to = (d->host + 1 + (int)test_random(seed, t->c.n_hosts - 1)) % (int)t->c.n_hosts;
	if (tier < 4) {
		d->labels = &tiers[tier];
		d->n_labels = 1;
		d->host = tier == 1 && test_random(seed, 4) ? 2 : d->host;
		d->moving_to = d->moving_to == d->host ? SCHED_NOWHERE : d->moving_to;
	}
}

/* From overfull to nearly empty, so that many are at the limit. */
static void make_crowd(struct test_cluster *t, uint64_t *seed)
{
	size_t hosts = 4 + test_random(seed, 17), per_host = 1 + test_random(seed, 5);
	uint64_t gib = 4 + test_random(seed, 16 * per_host), vcpus = 8 + test_random(seed, 30 * per_host);

	test_cluster_new(t, hosts, hosts * per_host);
	for (size_t h = 0; h < hosts; h++) {
		t->hosts[h] = test_host(t->names[h], gib + test_random(seed, 8), 8);
		t->hosts[h].vcpus_max = (uint32_t)vcpus;
		t->hosts[h].memory_bytes[SCHED_PAGES_2M] = test_random(seed, 8) * GIB;
		t->hosts[h].mode = test_random(seed, 10) ? SCHED_ACTIVE : (enum sched_mode)test_random(seed, 4);
		t->hosts[h].labels = &racks[h % 3];
		t->hosts[h].n_labels = 1;
	}
	for (size_t d = 0; d < t->c.n_domains; d++)
		vary_domain(t, d, seed);
	t->c.reserve_hosts = 1 + (uint32_t)test_random(seed, SCHED_RESERVE_MAX);
	t->c.constraint = keeps_from;
	t->c.constraint_data = t;
	add_rules(t, seed);
}

static void test_pruned_ha_reserve_search_matches_full_search(void **state)
{
	size_t skipping = 0, short_of_capacity = 0;

	for (seed_now = 0; next_seed();)
		for (uint64_t i = 0, seed = seed_now; i < 10; i++) {
			struct sched_gap gaps[2][4] = {0};
			size_t places[2], n[2];
			struct sched_hosts doubtful;
			struct test_cluster t;
			struct sched *s;
			bool all;

			make_crowd(&t, &seed);
			s = sched_new(&t.c);
			doubtful = sched__hosts_with_unsure_failover(s, t.c.reserve_hosts, &all);
			for (int k = 0; k < 2; k++) {
				s->packs_all = k;
				places[k] = sched__failover_shortage(s);
				n[k] = sched_check_failover_reserve(s, gaps[k], 4);
			}
			assert_int_equal(places[0], places[1]);
			assert_int_equal(n[0], n[1]);
			assert_memory_equal(gaps[0], gaps[1], sizeof(gaps[0]));
			skipping += !all && sched_hosts_count(&doubtful) < t.c.n_hosts / 2;
			short_of_capacity += n[0] > 0;
			sched_free(s);
			test_cluster_free(&t);
		}
	assert_true(getenv("GANTRY_SEED") || (skipping > n_seeds() && short_of_capacity > n_seeds()));
}

/* Each of them alone would find capacity on any other host. */
static void test_ha_reserve_keeps_anti_affinity_among_failed_domains(void **state)
{
	enum { HOSTS = 12 };

	for (int across = 0; across < 2; across++) {
		struct test_cluster t;
		struct sched *s;

		test_cluster_new(&t, HOSTS, across ? 2 : HOSTS);
		for (size_t h = 0; h < HOSTS; h++) {
			t.hosts[h] = test_host(t.names[h], 256, 64);
			t.hosts[h].labels = &racks[h > 0];
			t.hosts[h].n_labels = 1;
		}
		for (size_t d = 0; d < t.c.n_domains; d++) {
			t.domains[d].host = 0;
			t.domains[d].labels = tiers;
			t.domains[d].n_labels = 1;
		}
		t.rules[t.c.n_rules++] = (struct sched_rule){.name = "apart",
							     .kind = SCHED_ANTI_AFFINITY,
							     .who = who,
							     .n_who = 1,
							     .across = across ? "rack" : NULL};
		t.c.reserve_hosts = 1;
		s = sched_new(&t.c);
		assert_int_equal(sched_check_failover_reserve(s, NULL, 0), 1);
		sched_free(s);
		test_cluster_free(&t);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_balancing_terminates_and_violates_no_constraint),
		cmocka_unit_test(test_pruned_ha_reserve_search_matches_full_search),
		cmocka_unit_test(test_ha_reserve_keeps_anti_affinity_among_failed_domains),
	};

	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	if (failed)
		fprintf(stderr, "seed %llu: again with GANTRY_SEED\n", (unsigned long long)seed_now);
	return failed;
}
