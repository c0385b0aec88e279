/* Load balancing and consolidation: which domains move, where to, and in which order.
 *
 * The goal comes first: rules are repaired and hosts equalized or cleared without regard to the way
 * (sched__move_domain()), and each domain that moves is listed. Then the steps are determined that lead from the
 * present hosts to the goal. */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clusterd/core/sched/sched_balance.h"
#include "clusterd/core/sched/sched_internal.h"

struct balance {
	struct sched *s;
	const struct sched_balance *how;
	struct sched__run run;
	bool *free;	 /* domains that may be moved now */
	int16_t *home;	 /* the host of each domain before the steps */
	int16_t *goal;	 /* the host of each domain after them */
	uint32_t *order; /* domains that move, the most useful ones first */
	size_t n_order;
	uint8_t *why;						 /* enum balance_why of each; 0: not listed */
	struct sched_hosts *refused;				 /* hosts on which each one would use the reserve */
	double (*per)[SCHED_MEASURES], (*value)[SCHED_MEASURES]; /* by host, for SCHED_EVEN */
};
enum balance_why { BALANCE_REPAIR_RULE = 1, BALANCE_EVEN, BALANCE_EVACUATE };

/* Returns whether the shifted domains leave the reserve as it was. */
static inline bool balance_keeps_failover_reserve(struct balance *b)
{
	return !b->s->c->reserve_hosts || sched__failover_shortage(b->s) <= b->run.shortage;
}

static inline bool is_too_big_for_full_rebalance(const struct balance *b)
{
	return b->s->c->n_hosts > SCHED_COMPLETE_HOSTS;
}

#define HARD 1000  /* one hard rule counts as much as this many soft ones */
#define ROUNDS 64  /* successive goals */
#define COPIES 0.8 /* of the link's bandwidth: the migration of a guest that writes faster might never end */

const struct sched_balance sched_balance_default = {
	.busy = 0.3,
	.full = 0.5,
	.gain_min = 0.01,
	.weights = {1, 0.5, 2},
	.link_bytes_per_s = 100e6,
	.rest_s = 1800,
	.parallel = 2,
};

enum sched_hold sched_balance_hold(const struct sched_balance *how, const struct sched_domain *domain)
{
	if (domain->stays || domain->moving_to >= 0)
		return SCHED_HOLD_STAYS;
	if (domain->rested_s < how->rest_s)
		return SCHED_HOLD_RESTS;
	return domain->dirty_bytes_per_s < COPIES * how->link_bytes_per_s ? SCHED_MOVABLE : SCHED_HOLD_DIRTY;
}

static bool may_move_domain(const struct balance *b, uint32_t d)
{
	return b->s->at[d] >= 0 && sched_balance_hold(b->how, &b->s->c->domains[d]) == SCHED_MOVABLE;
}

/* ---- rules */

/* Returns how much the gathered group breaks rules. */
static uint32_t affinity_group_rule_cost(const struct sched *s, size_t n)
{
	uint32_t cost = 0;

	for (size_t i = 0; i < n; i++) {
		uint32_t d = s->group[i];

		cost += HARD * sched__rule_cost(s, d, s->at[d], false) + sched__rule_cost(s, d, s->at[d], true);
	}
	return cost;
}

static void move_affinity_group(struct sched *s, size_t n, int to)
{
	for (size_t i = 0; i < n; i++)
		sched__move_domain(s, s->group[i], to);
}

static bool is_affinity_group_free(const struct balance *b, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!b->free[b->s->group[i]])
			return false;
	return true;
}

static uint32_t rule_violation_cost_on_host(struct sched *s, uint32_t d, int to)
{
	size_t n = sched__gather_affinity_group(s, d);
	int from = s->at[d];
	uint32_t cost;

	move_affinity_group(s, n, to);
	cost = affinity_group_rule_cost(s, n);
	move_affinity_group(s, n, from);
	return cost;
}

struct rule_repair {
	uint32_t domain;
	int from, to;
	uint32_t mended;
	double score;
};

/* Finds the host on which the domain breaks rules the least. */
static void find_host_least_violating_rules(struct balance *b, uint32_t d, struct rule_repair *best)
{
	struct sched *s = b->s;
	size_t n = sched__gather_affinity_group(s, d);
	uint32_t now = affinity_group_rule_cost(s, n);

	if (!now || !is_affinity_group_free(b, n))
		return;
	SCHED_FOR_HOSTS (s, h, &s->open) {
		struct rule_repair m = {.domain = d, .from = s->at[d], .to = h};
		uint32_t then;

		if (s->c->hosts[h].probation || sched_hosts_contains(&b->refused[d], h) ||
		    !sched__can_run_affinity_group(s, d, m.to))
			continue;
		then = rule_violation_cost_on_host(s, d, m.to);
		if (then >= now)
			continue;
		m.mended = now - then;
		m.score = sched__score_host(s, d, m.to, NULL);
		if (m.mended > best->mended || (m.mended == best->mended && m.score > best->score))
			*best = m;
	}
}

static void add_domain_to_balance_list(struct balance *b, uint32_t d, enum balance_why why);

static void repair_rule_violations(struct balance *b)
{
	struct sched *s = b->s;

	while (true) {
		struct rule_repair best = {.to = SCHED_NOWHERE};
		size_t n;

		for (uint32_t d = 0; d < s->c->n_domains; d++)
			if (b->free[d] && sched__has_rules(s, d))
				find_host_least_violating_rules(b, d, &best);
		if (best.to < 0)
			return;
		n = sched__gather_affinity_group(s, best.domain);
		move_affinity_group(s, n, best.to);
		if (balance_keeps_failover_reserve(b)) {
			for (size_t i = 0; i < n; i++)
				add_domain_to_balance_list(b, s->group[i], BALANCE_REPAIR_RULE);
			continue;
		}
		move_affinity_group(s, n, best.from);
		sched_hosts_add_or_remove(&b->refused[best.domain], best.to, true);
	}
}

/* ---- SCHED_EVEN: equal load on all hosts, with few moves.
 *
 * The inequality is a sum of standard deviations, one per resource, as in Ganeti's hbal (see its man page). The search
 * repeats the move with the largest gain. Then it tries to improve on that by swapping moved domains with others, or by
 * leaving one where it is and moving another instead. Each move has a cost, so there are few. */

#define EPSILON 1e-9	 /* smaller gains are rounding errors */
#define PARTIAL_HOSTS 16 /* a partial plan equalizes so many of the fullest hosts, and of the emptiest ones */

/* A domain, or a group that must stay together. */
struct even_domain {
	double amount[SCHED_MEASURES];
	double cost; /* of a move */
	uint32_t domain;
	int16_t home, at; /* the host at the beginning, and now */
};
struct even {
	struct balance *b;
	struct even_domain *domains; /* those that may be moved */
	size_t n;
	struct sched_hosts hosts;      /* that receive domains */
	double (*per)[SCHED_MEASURES]; /* by host: the share of it that one unit is */
	double (*value)[SCHED_MEASURES];
	double sum[SCHED_MEASURES], squares[SCHED_MEASURES];
	double n_hosts;
	double score;
};

static double standard_deviation(const struct even *e, double sum, double squares)
{
	double variance = squares / e->n_hosts - (sum / e->n_hosts) * (sum / e->n_hosts);

	return variance > 0 ? sqrt(variance) : 0;
}

static void sum_host_loads(struct even *e)
{
	e->score = 0;
	for (int m = 0; m < SCHED_MEASURES; m++) {
		e->sum[m] = e->squares[m] = 0;
		SCHED_FOR_HOSTS (e->b->s, h, &e->hosts) {
			double value = e->value[h][m];

			e->sum[m] += value;
			e->squares[m] += value * value;
		}
		e->score += e->b->how->weights[m] * standard_deviation(e, e->sum[m], e->squares[m]);
	}
}

/* Returns the score if this amount moved from one host to the other (negative: back). */
static inline double imbalance_score_after_move(const struct even *e, const double *amount, int from, int to)
{
	double score = 0;

	for (int m = 0; m < SCHED_MEASURES; m++) {
		double out = e->value[from][m], in = e->value[to][m];
		double less = amount[m] * e->per[from][m], more = amount[m] * e->per[to][m];

		score += e->b->how->weights[m] *
			 standard_deviation(e, e->sum[m] - less + more,
					    e->squares[m] - less * (2 * out - less) + more * (2 * in + more));
	}
	return score;
}

/* Returns the cost of a move to the host; 0 if it is there already. */
static inline double domain_move_cost(const struct even_domain *d, int host)
{
	return host == d->home ? 0 : d->cost;
}

static void shift_domain_load_to_host(struct even *e, struct even_domain *d, int to)
{
	for (int m = 0; m < SCHED_MEASURES; m++) {
		e->value[d->at][m] -= d->amount[m] * e->per[d->at][m];
		e->value[to][m] += d->amount[m] * e->per[to][m];
	}
	d->at = (int16_t)to;
	sum_host_loads(e);
}

static void assign_domain_to_host(struct even *e, struct even_domain *d, int to)
{
	move_affinity_group(e->b->s, sched__gather_affinity_group(e->b->s, d->domain), to);
	shift_domain_load_to_host(e, d, to);
}

static bool is_affinity_group(const struct even *e, const struct even_domain *d)
{
	return e->b->s->mate[d->domain] != d->domain;
}

/* Returns whether no rule, hard or soft, gets worse. */
static bool is_move_allowed_by_rules(const struct even *e, const struct even_domain *d, int to)
{
	struct sched *s = e->b->s;

	if (sched_hosts_contains(&e->b->refused[d->domain], to) || !sched__can_run_affinity_group(s, d->domain, to))
		return false;
	if (is_affinity_group(e, d))
		return rule_violation_cost_on_host(s, d->domain, to) <=
		       rule_violation_cost_on_host(s, d->domain, d->at);
	return sched__rule_cost(s, d->domain, to, true) <= sched__rule_cost(s, d->domain, d->at, true);
}

/* Makes the move with the largest gain. Returns false if none is worth it. */
static bool make_best_balance_move(struct even *e)
{
	struct even_domain *best = NULL;
	double most = 0;
	int best_to = 0;

	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *d = &e->domains[i];
		double now = e->score + domain_move_cost(d, d->at);

		SCHED_FOR_HOSTS (e->b->s, to, &e->hosts) {
			double gain =
				now - imbalance_score_after_move(e, d->amount, d->at, to) - domain_move_cost(d, to);

			if (gain > most + EPSILON && to != d->at && is_move_allowed_by_rules(e, d, to)) {
				best = d;
				best_to = to;
				most = gain;
			}
		}
	}
	if (best) {
		int from = best->at;

		assign_domain_to_host(e, best, best_to);
		if (!balance_keeps_failover_reserve(e->b)) {
			assign_domain_to_host(e, best, from);
			sched_hosts_add_or_remove(&e->b->refused[best->domain], best_to, true);
		}
	}
	return best;
}

/* Swaps a moved domain with another one. */
static bool try_swap_domains(struct even *e, struct even_domain *a, struct even_domain *b)
{
	int a_at = a->at, b_at = b->at;
	double before = e->score + domain_move_cost(a, a_at) + domain_move_cost(b, b_at), amount[SCHED_MEASURES];

	if (is_affinity_group(e, a) || is_affinity_group(e, b))
		return false;
	for (int m = 0; m < SCHED_MEASURES; m++)
		amount[m] = a->amount[m] - b->amount[m];
	if (before - imbalance_score_after_move(e, amount, a_at, b_at) - domain_move_cost(a, b_at) -
		    domain_move_cost(b, a_at) <=
	    EPSILON)
		return false;
	/* Each can use the capacity of the other. */
	sched__move_domain(e->b->s, a->domain, SCHED_NOWHERE);
	if (is_move_allowed_by_rules(e, b, a_at)) {
		sched__move_domain(e->b->s, b->domain, a_at);
		if (is_move_allowed_by_rules(e, a, b_at)) {
			sched__move_domain(e->b->s, b->domain, b_at);
			sched__move_domain(e->b->s, a->domain, a_at);
			assign_domain_to_host(e, a, b_at);
			assign_domain_to_host(e, b, a_at);
			if (balance_keeps_failover_reserve(e->b))
				return true;
			assign_domain_to_host(e, a, a_at);
			assign_domain_to_host(e, b, b_at);
			return false;
		}
		sched__move_domain(e->b->s, b->domain, b_at);
	}
	sched__move_domain(e->b->s, a->domain, a_at);
	return false;
}

/* Leaves a moved domain where it was, and moves another one instead. */
static bool try_moving_other_domain_instead(struct even *e, struct even_domain *a)
{
	double before = e->score + a->cost, most = 0;
	struct even_domain *best = NULL;
	int there = a->at;

	if (!is_move_allowed_by_rules(e, a, a->home))
		return false;
	assign_domain_to_host(e, a, a->home);
	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *b = &e->domains[i];
		double gain;

		if (b == a || b->at == there)
			continue;
		gain = before + domain_move_cost(b, b->at) - imbalance_score_after_move(e, b->amount, b->at, there) -
		       domain_move_cost(b, there);
		if (gain > most + EPSILON && is_move_allowed_by_rules(e, b, there)) {
			best = b;
			most = gain;
		}
	}
	if (best) {
		int from = best->at;

		assign_domain_to_host(e, best, there);
		if (balance_keeps_failover_reserve(e->b))
			return true;
		assign_domain_to_host(e, best, from);
	}
	assign_domain_to_host(e, a, there);
	return false;
}

static bool improve_balance_by_domain_swaps(struct even *e)
{
	bool better = false;

	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *a = &e->domains[i];

		if (a->at != a->home && try_moving_other_domain_instead(e, a))
			better = true;
		for (size_t k = 0; k < e->n && a->at != a->home; k++)
			if (e->domains[k].at != a->at && try_swap_domains(e, a, &e->domains[k]))
				better = true;
	}
	return better;
}

/* Lists the moves, the most useful ones first, because a plan may be cut short. */
static void list_moved_domains(struct even *e)
{
	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *d = &e->domains[i];
		int to = d->at;

		shift_domain_load_to_host(e, d, d->home);
		d->home = (int16_t)to;
	}
	while (true) {
		struct even_domain *best = NULL;
		double least = 0;

		for (size_t i = 0; i < e->n; i++) {
			struct even_domain *d = &e->domains[i];
			double score = d->at == d->home ? 0 : imbalance_score_after_move(e, d->amount, d->at, d->home);

			if (d->at != d->home && (!best || score < least)) {
				best = d;
				least = score;
			}
		}
		if (!best)
			return;
		for (size_t i = 0, n = sched__gather_affinity_group(e->b->s, best->domain); i < n; i++)
			add_domain_to_balance_list(e->b, e->b->s->group[i], BALANCE_EVEN);
		shift_domain_load_to_host(e, best, best->home);
	}
}

/* ---- preparation */

static double host_total_memory(const struct sched *s, int h)
{
	double sum = 0;

	for (int p = 0; p < SCHED_PAGES_KINDS; p++)
		sum += (double)s->c->hosts[h].memory_bytes[p];
	return sum > 0 ? sum : 1;
}

struct sched_load sched_balance_host_load(const struct sched *s, const struct sched_balance *how, int host)
{
	struct sched_load load = {.cpus = s->c->hosts[host].cpus ?: 1,
				  .cpus_used = s->use[host].load,
				  .memory = host_total_memory(s, host)};
	double cpus = how->busy * s->c->hosts[host].cpus;

	for (int p = 0; p < SCHED_PAGES_KINDS; p++)
		load.memory_used += (double)s->use[host].memory[p];
	load.busy = (s->use[host].load >= cpus && s->use[host].load_1m >= cpus) ||
		    load.memory_used > how->full * load.memory;
	return load;
}

uint64_t sched_balance_domain_memory(const struct sched *s, const struct sched_domain *domain, int host)
{
	return sched__memory_on_host(s, (uint32_t)(domain - s->c->domains), host);
}

static void measure_host_loads(struct even *e)
{
	const struct sched *s = e->b->s;

	e->per = e->b->per;
	e->value = e->b->value;
	e->hosts = s->open;
	SCHED_FOR_HOSTS (s, h, &s->open)
		sched_hosts_add_or_remove(&e->hosts, h, !s->c->hosts[h].probation);
	e->n_hosts = (double)sched_hosts_count(&e->hosts);
	for (int h = 0; h < (int)s->c->n_hosts; h++) {
		const struct sched_load load = sched_balance_host_load(s, e->b->how, h);

		e->per[h][SCHED_BY_MEMORY] = 1 / load.memory;
		e->per[h][SCHED_BY_VCPUS] = e->per[h][SCHED_BY_LOAD] = 1 / load.cpus;
		e->value[h][SCHED_BY_MEMORY] = load.memory_used * e->per[h][SCHED_BY_MEMORY];
		e->value[h][SCHED_BY_VCPUS] = s->use[h].vcpus / load.cpus;
		e->value[h][SCHED_BY_LOAD] = load.cpus_used / load.cpus;
	}
	sum_host_loads(e);
}

/* Returns whether the domain is the first of a group that runs on one host and has not moved for a rule. */
static bool leads_whole_affinity_group(const struct balance *b, uint32_t d)
{
	const struct sched *s = b->s;

	for (uint32_t m = s->mate[d]; m != d; m = s->mate[m])
		if (sched__target_host(s, m) >= 0 &&
		    (m < d || !b->free[m] || s->at[m] != s->at[d] || b->home[m] != s->at[d] || b->home[d] != s->at[d]))
			return false;
	return true;
}

static void add_load_and_move_cost(const struct even *e, const struct sched_domain *domain, struct even_domain *sum)
{
	const struct sched_balance *how = e->b->how;
	uint64_t copy_bytes = domain->resident_bytes ?: domain->memory_bytes;
	double copying_s = (double)copy_bytes / (how->link_bytes_per_s - domain->dirty_bytes_per_s);

	sum->amount[SCHED_BY_MEMORY] += (double)sched_balance_domain_memory(e->b->s, domain, sum->home);
	sum->amount[SCHED_BY_VCPUS] += domain->vcpus;
	sum->amount[SCHED_BY_LOAD] += domain->load_10m;
	sum->cost += how->weights[SCHED_BY_LOAD] / e->n_hosts *
		     (how->gain_min +
		      (domain->load_10m + 1) * e->per[sum->home][SCHED_BY_LOAD] * copying_s / (how->rest_s + 1.0));
}

static void find_movable_domains(struct even *e)
{
	struct sched *s = e->b->s;

	e->n = 0;
	for (uint32_t d = 0; d < s->c->n_domains; d++) {
		int h = e->b->home[d];

		if (!e->b->free[d] || !leads_whole_affinity_group(e->b, d) || !sched_hosts_contains(&e->hosts, h) ||
		    (s->at[d] == h && !sched_balance_host_load(s, e->b->how, h).busy))
			continue;
		e->domains[e->n] = (struct even_domain){.domain = d, .home = (int16_t)h, .at = s->at[d]};
		for (size_t i = 0, n = sched__gather_affinity_group(s, d); i < n; i++)
			add_load_and_move_cost(e, &s->c->domains[s->group[i]], &e->domains[e->n]);
		e->n++;
	}
}

static double host_utilization(const struct even *e, int h)
{
	double sum = 0;

	for (int m = 0; m < SCHED_MEASURES; m++)
		sum += e->b->how->weights[m] * e->value[h][m];
	return sum;
}

/* Moves the fullest hosts (sign 1) or the emptiest ones (-1) from `among` to e->hosts. */
static void choose_hosts_by_utilization(struct even *e, struct sched_hosts *among, int sign)
{
	for (int i = 0; i < PARTIAL_HOSTS; i++) {
		int best = SCHED_NOWHERE;

		SCHED_FOR_HOSTS (e->b->s, h, among)
			if (best < 0 || sign * host_utilization(e, h) > sign * host_utilization(e, best))
				best = h;
		if (best < 0)
			return;
		sched_hosts_add_or_remove(among, best, false);
		sched_hosts_add_or_remove(&e->hosts, best, true);
	}
}

/* Keeps the fullest hosts that have a movable domain, and the emptiest ones. */
static void narrow_candidate_hosts(struct even *e)
{
	struct sched_hosts sources = {0}, others = e->hosts;

	for (size_t i = 0; i < e->n; i++)
		sched_hosts_add_or_remove(&sources, e->domains[i].home, true);
	e->hosts = (struct sched_hosts){0};
	choose_hosts_by_utilization(e, &others, -1);
	sources = sched_hosts_difference(sources, &e->hosts);
	choose_hosts_by_utilization(e, &sources, 1);
	/* Domains that have moved for a rule keep their new host among those compared. */
	for (size_t i = 0; i < e->n; i++)
		if (e->domains[i].at != e->domains[i].home)
			sched_hosts_add_or_remove(&e->hosts, e->domains[i].at, true);
	e->n_hosts = (double)sched_hosts_count(&e->hosts);
	sum_host_loads(e);
	find_movable_domains(e);
}

/* Returns how unequal the hosts are. */
static double host_imbalance_score(struct balance *b)
{
	struct even e = {.b = b};

	measure_host_loads(&e);
	return e.score;
}

/* Finds the goal of SCHED_EVEN. Returns 0 or -ENOMEM. */
static int balance_hosts_evenly(struct balance *b)
{
	struct even e = {.b = b, .domains = calloc(b->s->c->n_domains + 1, sizeof(*e.domains))};

	if (!e.domains)
		return -ENOMEM;
	measure_host_loads(&e);
	find_movable_domains(&e);
	if (is_too_big_for_full_rebalance(b))
		narrow_candidate_hosts(&e);
	do {
		while (make_best_balance_move(&e))
			;
	} while (improve_balance_by_domain_swaps(&e));
	list_moved_domains(&e);
	free(e.domains);
	return 0;
}

/* ---- SCHED_PACK: as few hosts as the reserve allows. Clears and closes the emptiest host, repeatedly, as long as its
 * domains find capacity and the reserve remains intact. */

#define FULL 0.8	 /* of a host's processors: no more domains are added */
#define PARTIAL_TRIED 32 /* hosts with domains that a partial plan tries to clear */
#define PARTIAL_CLEARED 2

/* Returns the best open host that is not full with the domain. */
static int best_non_full_host(struct sched *s, uint32_t d)
{
	struct sched_hosts hosts = {0};

	SCHED_FOR_HOSTS (s, h, &s->open)
		sched_hosts_add_or_remove(&hosts, h,
					  !s->c->hosts[h].probation && s->use[h].load + s->c->domains[d].load_10m <=
									       FULL * s->c->hosts[h].cpus);
	return sched__best_host(s, d, &hosts);
}

/* Moves all domains away and closes the host, or changes nothing. list: a buffer for them. */
static bool plan_host_evacuation(struct balance *b, int host, uint32_t *list)
{
	struct sched *s = b->s;
	const uint32_t *by_size = sched__domains_by_size(s);
	size_t n = 0;

	for (size_t i = 0; i < s->c->n_domains; i++)
		if (s->at[by_size[i]] == host)
			list[n++] = by_size[i];
	sched_hosts_add_or_remove(&s->open, host, false);
	for (size_t i = 0; i <= n; i++) {
		int to;

		if (i == n && sched__failover_shortage(s) <= b->run.shortage)
			return true;
		if (i < n && s->at[list[i]] != host)
			continue; /* it moved with a mate */
		to = i < n && is_affinity_group_free(b, sched__gather_affinity_group(s, list[i]))
			     ? best_non_full_host(s, list[i])
			     : SCHED_NOWHERE;
		if (to < 0)
			break;
		for (size_t k = sched__gather_affinity_group(s, list[i]); k > 0; k--)
			sched__move_domain(s, s->group[k - 1], to);
	}
	for (size_t i = 0; i < n; i++)
		sched__move_domain(s, list[i], host);
	sched_hosts_add_or_remove(&s->open, host, true);
	return false;
}

/* Returns the open host with the least memory in use that was not tried yet. */
static int emptiest_host(const struct sched *s, const struct sched_hosts *tried)
{
	int host = SCHED_NOWHERE;

	SCHED_FOR_HOSTS (s, h, &s->open)
		if (!sched_hosts_contains(tried, h) && (host < 0 || s->use[h].memory[0] < s->use[host].memory[0]))
			host = h;
	return host;
}

/* Finds the goal of SCHED_PACK. Clears and closes at most so many hosts. Returns their number or -ENOMEM. */
static int balance_by_packing_hosts(struct balance *b, int most)
{
	struct sched *s = b->s;
	const uint32_t *by_size = sched__domains_by_size(s);
	uint32_t *list = calloc(s->c->n_domains + 1, sizeof(*list));
	struct sched_hosts tried = {0};
	int host, cleared = 0, tries = 0, successes = 0;

	if (!list)
		return -ENOMEM;
	while (cleared < most && (host = emptiest_host(s, &tried)) >= 0) {
		bool has_domains = s->use[host].vcpus;

		if (is_too_big_for_full_rebalance(b) && (tries == PARTIAL_TRIED || successes == PARTIAL_CLEARED))
			break;
		tries += has_domains;
		sched_hosts_add_or_remove(&tried, host, true);
		if (!plan_host_evacuation(b, host, list))
			continue;
		cleared++;
		successes += has_domains;
		tried = (struct sched_hosts){0};
		for (size_t i = 0; i < s->c->n_domains; i++)
			if (b->home[by_size[i]] == host && s->at[by_size[i]] != host)
				add_domain_to_balance_list(b, by_size[i], BALANCE_EVACUATE);
	}
	free(list);
	return cleared;
}

/* ---- the goal and the steps */

/* Adds the domain to the list unless it is there. */
static void add_domain_to_balance_list(struct balance *b, uint32_t d, enum balance_why why)
{
	if (!b->why[d])
		b->order[b->n_order++] = d;
	b->why[d] = b->why[d] ? b->why[d] : (uint8_t)why;
}

/* Returns how many hosts were cleared, or -ENOMEM. */
static int compute_balanced_placement(struct balance *b, int most)
{
	const struct sched *s = b->s;

	b->n_order = 0;
	memset(b->why, 0, s->c->n_domains);
	memset(b->refused, 0, s->c->n_domains * sizeof(*b->refused));
	memcpy(b->home, s->at, s->c->n_domains * sizeof(*b->home));
	repair_rule_violations(b);
	if (s->c->policy == SCHED_EVEN)
		return balance_hosts_evenly(b);
	return s->c->policy == SCHED_PACK ? balance_by_packing_hosts(b, most) : 0;
}

/* Restores the present hosts; b->goal has the new ones. */
static void restore_current_placement(struct balance *b)
{
	for (size_t i = 0; i < b->n_order; i++) {
		uint32_t d = b->order[i];

		b->goal[d] = b->s->at[d];
		sched__move_domain(b->s, d, b->home[d]);
	}
}

static bool plan_balance_move(struct balance *b, uint32_t d)
{
	const struct sched__rule *broken =
		b->why[d] == BALANCE_REPAIR_RULE ? sched__find_violated_rule(b->s, d, b->s->at[d]) : NULL;
	char reason[SCHED_TEXT_MAX];

	if (b->why[d] == BALANCE_EVACUATE)
		snprintf(reason, sizeof(reason), "%s is not needed, and can be emptied",
			 b->s->c->hosts[b->home[d]].name);
	else if (broken)
		sched__describe_rule_objection(b->s, broken, d, b->s->at[d], reason, sizeof(reason));
	else if (b->why[d] == BALANCE_REPAIR_RULE)
		snprintf(reason, sizeof(reason), "this repairs a broken placement rule");
	else
		snprintf(reason, sizeof(reason), "this evens out the load of %s and %s",
			 b->s->c->hosts[b->home[d]].name, b->s->c->hosts[b->goal[d]].name);
	return sched__plan_affinity_group_move(b->s, &b->run, d, b->goal[d], reason);
}

/* Tries blocked moves again after others have freed capacity. Returns false if a part of the goal cannot be reached. */
static bool order_balance_moves(struct balance *b)
{
	size_t before, left;

	do {
		before = b->run.plan->n_steps;
		left = 0;
		for (size_t i = 0; i < b->n_order && !b->run.error; i++) {
			uint32_t d = b->order[i];

			if (sched__target_host(b->s, d) == b->goal[d])
				continue;
			if (b->how->moves_max && b->run.plan->n_steps >= b->how->moves_max)
				break;
			left += !plan_balance_move(b, d);
		}
	} while (left && b->run.plan->n_steps > before);
	sched__end_running_plan_steps(b->s, &b->run);
	return !left;
}

/* Half a goal may be worse than none, so the next one omits what could not be reached: one host fewer is cleared, or
 * these domains stay. */
static void exclude_blocked_balance_moves(struct balance *b, size_t n, int *most)
{
	for (size_t i = 0; i < b->n_order && !*most; i++)
		if (b->s->at[b->order[i]] != b->goal[b->order[i]])
			b->free[b->order[i]] = false;
	sched__truncate_plan(b->s, &b->run, n);
	b->run.plan->emptied = (struct sched_hosts){0};
	*most = *most ? *most - 1 : SCHED_HOSTS_MAX;
}

/* again: includes domains that the plan has moved already. */
static void mark_movable_domains(struct balance *b, bool again)
{
	for (uint32_t d = 0; d < b->s->c->n_domains; d++)
		b->free[d] = may_move_domain(b, d);
	for (size_t i = 0; i < b->run.plan->n_steps && !again; i++)
		b->free[b->run.plan->steps[i].domain] = false;
}

/* Finds goals until no move is worth it, neither now, while moved domains rest, nor later. So the next plan is empty,
 * whenever it is made. */
static void plan_all_balance_moves(struct balance *b)
{
	const struct sched_hosts open = b->s->open;
	int most = SCHED_HOSTS_MAX;
	bool again = false;

	mark_movable_domains(b, again);
	for (int round = 0; round < ROUNDS && !b->run.error; round++) {
		size_t n = b->run.plan->n_steps;

		b->s->open = open;
		b->run.shortage = sched__failover_shortage(b->s);
		most = compute_balanced_placement(b, most);
		if (most < 0) {
			b->run.error = most;
			return;
		}
		b->run.plan->emptied = sched_hosts_difference(open, &b->s->open);
		restore_current_placement(b);
		if (!order_balance_moves(b)) {
			exclude_blocked_balance_moves(b, n, &most);
			continue;
		}
		if (is_too_big_for_full_rebalance(b) || (b->run.plan->n_steps == n && (again || !n)))
			return;
		again = b->run.plan->n_steps == n;
		mark_movable_domains(b, again);
		most = SCHED_HOSTS_MAX;
	}
}

static bool allocate_balance_buffers(struct balance *b)
{
	size_t n = b->s->c->n_domains + 1;

	b->free = calloc(n, sizeof(*b->free));
	b->home = calloc(n, sizeof(*b->home));
	b->goal = calloc(n, sizeof(*b->goal));
	b->order = calloc(n, sizeof(*b->order));
	b->why = calloc(n, sizeof(*b->why));
	b->refused = calloc(n, sizeof(*b->refused));
	b->per = calloc(b->s->c->n_hosts + 1, sizeof(*b->per));
	b->value = calloc(b->s->c->n_hosts + 1, sizeof(*b->value));
	return b->per && b->value && b->free && b->home && b->goal && b->order && b->why && b->refused;
}

int sched_balance(struct sched *s, const struct sched_balance *how, struct sched_plan *plan)
{
	struct balance b = {.s = s, .how = how};

	if (s->c->policy == SCHED_OFF)
		return 0;
	b.run = sched__begin_plan(s, plan, how->parallel);
	if (allocate_balance_buffers(&b)) {
		plan->score_before = host_imbalance_score(&b);
		plan_all_balance_moves(&b);
		plan->score_after = host_imbalance_score(&b);
	} else {
		b.run.error = -ENOMEM;
	}
	free(b.free);
	free(b.home);
	free(b.goal);
	free(b.order);
	free(b.why);
	free(b.refused);
	free(b.per);
	free(b.value);
	sched__reset(s);
	return b.run.error;
}
