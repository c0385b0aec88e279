/* SCHED_EVEN: equal load on all hosts, with few moves.
 *
 * The inequality is a sum of standard deviations, one per resource, as in Ganeti's hbal (see its man page). The search
 * repeats the move with the largest gain. Then it tries to improve on that by swapping moved domains with others, or by
 * leaving one where it is and moving another instead. Each move has a cost, so there are few. */
#include "clusterd/core/sched/sched_balance_internal.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>

#define EPSILON 1e-9	 /* smaller gains are rounding errors */
#define PARTIAL_HOSTS 16 /* a partial plan equalizes so many of the fullest hosts, and of the emptiest ones */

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

static double deviation(const struct even *e, double sum, double squares)
{
	double variance = squares / e->n_hosts - (sum / e->n_hosts) * (sum / e->n_hosts);

	return variance > 0 ? sqrt(variance) : 0;
}

static void add_up(struct even *e)
{
	e->score = 0;
	for (int m = 0; m < SCHED_MEASURES; m++) {
		e->sum[m] = e->squares[m] = 0;
		SCHED_FOR_HOSTS (e->b->s, h, &e->hosts) {
			double value = e->value[h][m];

			e->sum[m] += value;
			e->squares[m] += value * value;
		}
		e->score += e->b->how->weights[m] * deviation(e, e->sum[m], e->squares[m]);
	}
}

/* Returns the score if this amount moved from one host to the other (negative: back). */
static inline double score_after(const struct even *e, const double *amount, int from, int to)
{
	double score = 0;

	for (int m = 0; m < SCHED_MEASURES; m++) {
		double out = e->value[from][m], in = e->value[to][m];
		double less = amount[m] * e->per[from][m], more = amount[m] * e->per[to][m];

		score += e->b->how->weights[m] *
			 deviation(e, e->sum[m] - less + more,
				   e->squares[m] - less * (2 * out - less) + more * (2 * in + more));
	}
	return score;
}

/* Returns the cost of a move to the host; 0 if it is there already. */
static inline double cost_at(const struct even_domain *d, int host)
{
	return host == d->home ? 0 : d->cost;
}

static void count(struct even *e, struct even_domain *d, int to)
{
	for (int m = 0; m < SCHED_MEASURES; m++) {
		e->value[d->at][m] -= d->amount[m] * e->per[d->at][m];
		e->value[to][m] += d->amount[m] * e->per[to][m];
	}
	d->at = (int16_t)to;
	add_up(e);
}

static void put(struct even *e, struct even_domain *d, int to)
{
	sched__shift(e->b->s, d->domain, to);
	count(e, d, to);
}

/* Returns whether no rule, hard or soft, gets worse. */
static bool is_allowed(const struct even *e, const struct even_domain *d, int to)
{
	const struct sched *s = e->b->s;

	return !sched_hosts_has(&e->b->refused[d->domain], to) && sched__may(s, d->domain, to) &&
	       sched__rule_cost(s, d->domain, to, true) <= sched__rule_cost(s, d->domain, d->at, true);
}

/* Makes the move with the largest gain. Returns false if none is worth it. */
static bool move_one(struct even *e)
{
	struct even_domain *best = NULL;
	double most = 0;
	int best_to = 0;

	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *d = &e->domains[i];
		double now = e->score + cost_at(d, d->at);

		SCHED_FOR_HOSTS (e->b->s, to, &e->hosts) {
			double gain = now - score_after(e, d->amount, d->at, to) - cost_at(d, to);

			if (gain > most + EPSILON && to != d->at && is_allowed(e, d, to)) {
				best = d;
				best_to = to;
				most = gain;
			}
		}
	}
	if (best) {
		int from = best->at;

		put(e, best, best_to);
		if (!balance__keeps_reserve(e->b)) {
			put(e, best, from);
			sched_hosts_put(&e->b->refused[best->domain], best_to, true);
		}
	}
	return best;
}

/* Swaps a moved domain with another one. */
static bool swap(struct even *e, struct even_domain *a, struct even_domain *b)
{
	int a_at = a->at, b_at = b->at;
	double before = e->score + cost_at(a, a_at) + cost_at(b, b_at), amount[SCHED_MEASURES];

	for (int m = 0; m < SCHED_MEASURES; m++)
		amount[m] = a->amount[m] - b->amount[m];
	if (before - score_after(e, amount, a_at, b_at) - cost_at(a, b_at) - cost_at(b, a_at) <= EPSILON)
		return false;
	/* Each can use the room of the other. */
	sched__shift(e->b->s, a->domain, SCHED_NOWHERE);
	if (is_allowed(e, b, a_at)) {
		sched__shift(e->b->s, b->domain, a_at);
		if (is_allowed(e, a, b_at)) {
			sched__shift(e->b->s, b->domain, b_at);
			sched__shift(e->b->s, a->domain, a_at);
			put(e, a, b_at);
			put(e, b, a_at);
			if (balance__keeps_reserve(e->b))
				return true;
			put(e, a, a_at);
			put(e, b, b_at);
			return false;
		}
		sched__shift(e->b->s, b->domain, b_at);
	}
	sched__shift(e->b->s, a->domain, a_at);
	return false;
}

/* Leaves a moved domain where it was, and moves another one instead. */
static bool send_another(struct even *e, struct even_domain *a)
{
	double before = e->score + a->cost, most = 0;
	struct even_domain *best = NULL;
	int there = a->at;

	if (!is_allowed(e, a, a->home))
		return false;
	put(e, a, a->home);
	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *b = &e->domains[i];
		double gain;

		if (b == a || b->at == there)
			continue;
		gain = before + cost_at(b, b->at) - score_after(e, b->amount, b->at, there) - cost_at(b, there);
		if (gain > most + EPSILON && is_allowed(e, b, there)) {
			best = b;
			most = gain;
		}
	}
	if (best) {
		int from = best->at;

		put(e, best, there);
		if (balance__keeps_reserve(e->b))
			return true;
		put(e, best, from);
	}
	put(e, a, there);
	return false;
}

static bool exchange(struct even *e)
{
	bool better = false;

	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *a = &e->domains[i];

		if (a->at != a->home && send_another(e, a))
			better = true;
		for (size_t k = 0; k < e->n && a->at != a->home; k++)
			if (e->domains[k].at != a->at && swap(e, a, &e->domains[k]))
				better = true;
	}
	return better;
}

/* Lists the moves, the most useful ones first, because a plan may be cut short. */
static void list_moved(struct even *e)
{
	for (size_t i = 0; i < e->n; i++) {
		struct even_domain *d = &e->domains[i];
		int to = d->at;

		count(e, d, d->home);
		d->home = (int16_t)to;
	}
	while (true) {
		struct even_domain *best = NULL;
		double least = 0;

		for (size_t i = 0; i < e->n; i++) {
			struct even_domain *d = &e->domains[i];
			double score = d->at == d->home ? 0 : score_after(e, d->amount, d->at, d->home);

			if (d->at != d->home && (!best || score < least)) {
				best = d;
				least = score;
			}
		}
		if (!best)
			return;
		balance__list(e->b, best->domain, BALANCE_EVEN);
		count(e, best, best->home);
	}
}

/* ---- preparation */

static bool is_busy(const struct even *e, int h)
{
	const struct sched__use *use = &e->b->s->use[h];
	double least = e->b->how->busy * e->b->s->c->hosts[h].cpus;

	return use->load >= least && use->load_1m >= least;
}

static double total_memory(const struct sched *s, int h)
{
	double sum = 0;

	for (int p = 0; p < SCHED_PAGES_KINDS; p++)
		sum += (double)s->c->hosts[h].memory_bytes[p];
	return sum > 0 ? sum : 1;
}

static void measure_hosts(struct even *e)
{
	const struct sched *s = e->b->s;

	e->per = e->b->per;
	e->value = e->b->value;
	e->hosts = s->open;
	e->n_hosts = (double)sched_hosts_count(&e->hosts);
	for (int h = 0; h < (int)s->c->n_hosts; h++) {
		double cpus = s->c->hosts[h].cpus ? s->c->hosts[h].cpus : 1, memory = 0;

		for (int p = 0; p < SCHED_PAGES_KINDS; p++)
			memory += (double)s->use[h].memory[p];
		e->per[h][SCHED_BY_MEMORY] = 1 / total_memory(s, h);
		e->per[h][SCHED_BY_VCPUS] = e->per[h][SCHED_BY_LOAD] = 1 / cpus;
		e->value[h][SCHED_BY_MEMORY] = memory * e->per[h][SCHED_BY_MEMORY];
		e->value[h][SCHED_BY_VCPUS] = s->use[h].vcpus / cpus;
		e->value[h][SCHED_BY_LOAD] = s->use[h].load / cpus;
	}
	add_up(e);
}

static void find_movable(struct even *e)
{
	const struct sched *s = e->b->s;
	const struct sched_balance *how = e->b->how;

	e->n = 0;
	for (uint32_t d = 0; d < s->c->n_domains; d++) {
		const struct sched_domain *domain = &s->c->domains[d];
		int h = e->b->home[d];
		double copying_s;

		/* Skips domains that must be together: moving a group rarely helps. */
		if (!e->b->free[d] || s->mate[d] != d || !sched_hosts_has(&e->hosts, h) ||
		    (s->at[d] == h && !is_busy(e, h)))
			continue;
		copying_s = (double)domain->memory_bytes / (how->link_bytes_per_s - domain->dirty_bytes_per_s);
		e->domains[e->n++] = (struct even_domain){
			.amount = {(double)domain->memory_bytes, domain->vcpus, domain->load_10m},
			.cost = how->weights[SCHED_BY_LOAD] / e->n_hosts *
				(how->gain_min +
				 (domain->load_10m + 1) * e->per[h][SCHED_BY_LOAD] * copying_s / (how->rest_s + 1.0)),
			.domain = d,
			.home = (int16_t)h,
			.at = s->at[d],
		};
	}
}

static double fullness(const struct even *e, int h)
{
	double sum = 0;

	for (int m = 0; m < SCHED_MEASURES; m++)
		sum += e->b->how->weights[m] * e->value[h][m];
	return sum;
}

/* Moves the fullest hosts (sign 1) or the emptiest ones (-1) from `among` to e->hosts. */
static void choose_hosts(struct even *e, struct sched_hosts *among, int sign)
{
	for (int i = 0; i < PARTIAL_HOSTS; i++) {
		int best = SCHED_NOWHERE;

		SCHED_FOR_HOSTS (e->b->s, h, among)
			if (best < 0 || sign * fullness(e, h) > sign * fullness(e, best))
				best = h;
		if (best < 0)
			return;
		sched_hosts_put(among, best, false);
		sched_hosts_put(&e->hosts, best, true);
	}
}

/* Keeps the fullest hosts that have a movable domain, and the emptiest ones. */
static void narrow(struct even *e)
{
	struct sched_hosts sources = {0}, others = e->hosts;

	for (size_t i = 0; i < e->n; i++)
		sched_hosts_put(&sources, e->domains[i].home, true);
	e->hosts = (struct sched_hosts){0};
	choose_hosts(e, &others, -1);
	sources = sched_hosts_without(sources, &e->hosts);
	choose_hosts(e, &sources, 1);
	/* Domains that have moved for a rule keep their new host among those compared. */
	for (size_t i = 0; i < e->n; i++)
		if (e->domains[i].at != e->domains[i].home)
			sched_hosts_put(&e->hosts, e->domains[i].at, true);
	e->n_hosts = (double)sched_hosts_count(&e->hosts);
	add_up(e);
	find_movable(e);
}

double balance__score(struct balance *b)
{
	struct even e = {.b = b};

	measure_hosts(&e);
	return e.score;
}

int balance__even(struct balance *b)
{
	struct even e = {.b = b, .domains = calloc(b->s->c->n_domains + 1, sizeof(*e.domains))};

	if (!e.domains)
		return -ENOMEM;
	measure_hosts(&e);
	find_movable(&e);
	if (balance__is_partial(b))
		narrow(&e);
	do {
		while (move_one(&e))
			;
	} while (exchange(&e));
	list_moved(&e);
	free(e.domains);
	return 0;
}
