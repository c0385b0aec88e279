/* The state of the planner in arrays: which domain holds room on which host. */
#include "clusterd/core/sched/sched_internal.h"

#include <stdlib.h>
#include <string.h>

static void count(struct sched *s, uint32_t d, int h, int sign)
{
	const struct sched_domain *domain = &s->c->domains[d];
	struct sched__use *use = &s->use[h];

	use->memory[domain->pages] += (uint64_t)sign * domain->memory_bytes;
	use->vcpus += (uint32_t)sign * domain->vcpus;
	use->load += sign * domain->load_10m;
	use->load_1m += sign * domain->load_1m;
	for (size_t i = 0; i < domain->n_devices; i++)
		use->devices[domain->devices[i]] = (uint16_t)(use->devices[domain->devices[i]] + sign);
	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		struct sched__rule *r = &s->rules[s->rules_of[i]];

		r->held[h] = (uint16_t)(r->held[h] + sign);
		r->on = r->held[h] ? r->on | SCHED_BIT(h) : r->on & ~SCHED_BIT(h);
	}
}

void sched__hold(struct sched *s, uint32_t d, int h)
{
	count(s, d, h, 1);
}

void sched__release(struct sched *s, uint32_t d, int h)
{
	count(s, d, h, -1);
}

void sched__bind(struct sched *s, uint32_t d, int from, int to)
{
	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		struct sched__rule *r = &s->rules[s->rules_of[i]];

		if (from >= 0)
			r->bound[from]--;
		if (to >= 0)
			r->bound[to]++;
		r->n_bound += (uint32_t)(to >= 0) - (uint32_t)(from >= 0);
	}
}

void sched__shift(struct sched *s, uint32_t d, int to)
{
	if (s->at[d] >= 0)
		sched__release(s, d, s->at[d]);
	if (to >= 0)
		sched__hold(s, d, to);
	sched__bind(s, d, s->at[d], to);
	s->at[d] = (int8_t)to;
}

uint32_t sched__next_mate(const struct sched *s, uint32_t d, uint32_t after)
{
	for (uint32_t m = s->mate[after]; m != d; m = s->mate[m])
		if (s->at[m] == s->at[d] && s->to[m] < 0 && (s->at[d] >= 0 || s->c->domains[m].wanted))
			return m;
	return d;
}

size_t sched__gather(struct sched *s, uint32_t d)
{
	uint32_t m = d;
	size_t n = 0;

	do {
		s->group[n++] = m;
		m = sched__next_mate(s, d, m);
	} while (m != d);
	return n;
}

/* Load of other processes stays on the host, whatever moves. */
static void count_other_load(struct sched *s)
{
	for (size_t h = 0; h < s->c->n_hosts; h++) {
		double other = s->c->hosts[h].load_10m - s->use[h].load;
		double other_1m = s->c->hosts[h].load_1m - s->use[h].load_1m;

		s->use[h].load += other > 0 ? other : 0;
		s->use[h].load_1m += other_1m > 0 ? other_1m : 0;
	}
}

static void reset_hosts(struct sched *s)
{
	s->open = s->leaving = s->lost = 0;
	for (size_t h = 0; h < s->c->n_hosts; h++) {
		enum sched_mode mode = s->c->hosts[h].mode;

		s->open |= mode == SCHED_ACTIVE ? SCHED_BIT(h) : 0;
		s->leaving |= mode == SCHED_MAINTENANCE ? SCHED_BIT(h) : 0;
		s->lost |= mode == SCHED_LOST ? SCHED_BIT(h) : 0;
	}
}

/* Takes the domain's state from the snapshot. */
static void take(struct sched *s, uint32_t d)
{
	const struct sched_domain *domain = &s->c->domains[d];

	s->at[d] = (int8_t)(sched__in(s->lost, domain->host) ? SCHED_NOWHERE : domain->host);
	s->to[d] = (int8_t)(sched__in(s->lost, domain->moving_to) ? SCHED_NOWHERE : domain->moving_to);
	s->waits[d] = domain->ha && domain->wanted && s->at[d] < 0;
	s->trial[d] = SCHED_NOWHERE;
	s->due[d] = false;
	if (s->at[d] >= 0)
		sched__hold(s, d, s->at[d]);
	if (s->to[d] >= 0)
		sched__hold(s, d, s->to[d]);
	sched__bind(s, d, SCHED_NOWHERE, sched__bound(s, d));
}

void sched_follow(struct sched *s, size_t domain)
{
	uint32_t d = (uint32_t)domain;

	if (s->at[d] >= 0)
		sched__release(s, d, s->at[d]);
	if (s->to[d] >= 0)
		sched__release(s, d, s->to[d]);
	sched__bind(s, d, sched__bound(s, d), SCHED_NOWHERE);
	take(s, d);
}

void sched__reset(struct sched *s)
{
	memset(s->use, 0, sizeof(s->use));
	reset_hosts(s);
	for (size_t r = 0; r < s->c->n_rules; r++) {
		memset(s->rules[r].held, 0, sizeof(s->rules[r].held));
		memset(s->rules[r].bound, 0, sizeof(s->rules[r].bound));
		s->rules[r].on = s->rules[r].n_bound = 0;
	}
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		take(s, d);
	count_other_load(s);
}

struct by_size {
	uint64_t memory_bytes;
	uint32_t domain;
};

static int compare_size(const void *a, const void *b)
{
	const struct by_size *x = a, *y = b;

	if (x->memory_bytes != y->memory_bytes)
		return x->memory_bytes < y->memory_bytes ? 1 : -1;
	return x->domain < y->domain ? -1 : 1;
}

static int sort_by_size(struct sched *s)
{
	struct by_size *sizes = calloc(s->c->n_domains + 1, sizeof(*sizes));

	if (!sizes)
		return -1;
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		sizes[d] = (struct by_size){s->c->domains[d].memory_bytes, d};
	qsort(sizes, s->c->n_domains, sizeof(*sizes), compare_size);
	for (size_t i = 0; i < s->c->n_domains; i++)
		s->by_size[i] = sizes[i].domain;
	free(sizes);
	return 0;
}

static bool allocate(struct sched *s)
{
	size_t n = s->c->n_domains + 1;

	s->rules = calloc(s->c->n_rules + 1, sizeof(*s->rules));
	s->rules_first = calloc(n, sizeof(*s->rules_first));
	s->mate = calloc(n, sizeof(*s->mate));
	s->by_size = calloc(n, sizeof(*s->by_size));
	s->scratch = calloc(n, sizeof(*s->scratch));
	s->near = calloc(n, sizeof(*s->near));
	s->group = calloc(n, sizeof(*s->group));
	s->at = calloc(n, sizeof(*s->at));
	s->to = calloc(n, sizeof(*s->to));
	s->trial = calloc(n, sizeof(*s->trial));
	s->waits = calloc(n, sizeof(*s->waits));
	s->due = calloc(n, sizeof(*s->due));
	s->named = calloc(n, sizeof(*s->named));
	return s->rules && s->rules_first && s->mate && s->by_size && s->scratch && s->near && s->group && s->at &&
	       s->to && s->trial && s->waits && s->due && s->named;
}

struct sched *sched_new(const struct sched_cluster *cluster)
{
	struct sched *s;

	if (cluster->n_hosts > SCHED_HOSTS_MAX || cluster->reserve_hosts > SCHED_RESERVE_MAX)
		return NULL;
	s = calloc(1, sizeof(*s));
	if (!s)
		return NULL;
	s->c = cluster;
	if (!allocate(s) || sched__compile_rules(s) || sort_by_size(s))
		return sched_free(s);
	sched__reset(s);
	return s;
}

struct sched *sched_free(struct sched *s)
{
	if (!s)
		return NULL;
	for (size_t r = 0; s->rules && r < s->c->n_rules; r++)
		free(s->rules[r].members);
	free(s->rules);
	free(s->rules_first);
	free(s->rules_of);
	free(s->mate);
	free(s->by_size);
	free(s->scratch);
	free(s->near);
	free(s->group);
	free(s->at);
	free(s->to);
	free(s->trial);
	free(s->waits);
	free(s->due);
	free(s->named);
	free(s);
	return NULL;
}
