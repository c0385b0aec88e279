/* The state of the planner in arrays: which domain holds capacity on which host. */
#include "clusterd/core/sched/sched_internal.h"

#include <stdlib.h>
#include <string.h>

static void account_host_resources(struct sched *s, uint32_t d, int h, int sign)
{
	const struct sched_domain *domain = &s->c->domains[d];
	struct sched__use *use = &s->use[h];

	use->memory[domain->pages] += (uint64_t)sign * sched__memory_on_host(s, d, h);
	use->restart_memory[domain->pages] += (uint64_t)sign * sched__most_memory(domain);
	use->vcpus += (uint32_t)sign * domain->vcpus;
	use->load += sign * domain->load_10m;
	use->load_1m += sign * domain->load_1m;
	for (size_t i = 0; i < domain->n_devices; i++)
		use->devices[domain->devices[i]] = (uint16_t)(use->devices[domain->devices[i]] + sign);
	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		struct sched__rule *r = &s->rules[s->rules_of[i]];

		r->on[h].here.held += (uint32_t)sign;
		r->on[r->on[h].first].zone.held += (uint32_t)sign;
		r->n_staying += sched_hosts_contains(&s->leaving, h) ? 0 : (uint32_t)sign;
	}
}

void sched__allocate_on_host(struct sched *s, uint32_t d, int h)
{
	account_host_resources(s, d, h, 1);
}

void sched__release_from_host(struct sched *s, uint32_t d, int h)
{
	account_host_resources(s, d, h, -1);
}

static void update_rule_domain_counts(struct sched__rule *r, int h, int sign)
{
	if (h < 0)
		return;
	r->on[h].here.bound += (uint32_t)sign;
	r->on[r->on[h].first].zone.bound += (uint32_t)sign;
	r->n_bound += (uint32_t)sign;
}

void sched__move_rule_target_counts(struct sched *s, uint32_t d, int from, int to)
{
	for (uint32_t i = s->rules_first[d]; i < s->rules_first[d + 1]; i++) {
		struct sched__rule *r = &s->rules[s->rules_of[i]];

		update_rule_domain_counts(r, from, -1);
		update_rule_domain_counts(r, to, 1);
	}
}

void sched__move_domain(struct sched *s, uint32_t d, int to)
{
	if (s->at[d] >= 0)
		sched__release_from_host(s, d, s->at[d]);
	if (to >= 0)
		sched__allocate_on_host(s, d, to);
	sched__move_rule_target_counts(s, d, s->at[d], to);
	s->at[d] = (int16_t)to;
}

uint32_t sched__next_in_affinity_group(const struct sched *s, uint32_t d, uint32_t after)
{
	for (uint32_t m = s->mate[after]; m != d; m = s->mate[m])
		if (s->at[m] == s->at[d] && s->to[m] < 0 && (s->at[d] >= 0 || s->c->domains[m].wanted))
			return m;
	return d;
}

size_t sched__gather_affinity_group(struct sched *s, uint32_t d)
{
	uint32_t m = d;
	size_t n = 0;

	do {
		s->group[n++] = m;
		m = sched__next_in_affinity_group(s, d, m);
	} while (m != d);
	return n;
}

/* Load of other processes stays on the host, whatever moves. */
static void compute_non_guest_host_load(struct sched *s)
{
	for (size_t h = 0; h < s->c->n_hosts; h++) {
		double other = s->c->hosts[h].load_10m - s->use[h].load;
		double other_1m = s->c->hosts[h].load_1m - s->use[h].load_1m;

		s->use[h].load += other > 0 ? other : 0;
		s->use[h].load_1m += other_1m > 0 ? other_1m : 0;
	}
}

static void reset_sched_hosts(struct sched *s)
{
	for (int h = 0; h < (int)s->c->n_hosts; h++) {
		enum sched_mode mode = s->c->hosts[h].mode;

		sched_hosts_add_or_remove(&s->open, h, mode == SCHED_ACTIVE);
		sched_hosts_add_or_remove(&s->leaving, h, mode == SCHED_MAINTENANCE);
		sched_hosts_add_or_remove(&s->lost, h, mode == SCHED_LOST);
	}
}

/* Takes the domain's state from the snapshot. */
static void load_sched_domain(struct sched *s, uint32_t d)
{
	const struct sched_domain *domain = &s->c->domains[d];

	s->at[d] = (int16_t)(sched_hosts_contains(&s->lost, domain->host) ? SCHED_NOWHERE : domain->host);
	s->to[d] = (int16_t)(sched_hosts_contains(&s->lost, domain->moving_to) ? SCHED_NOWHERE : domain->moving_to);
	s->waits[d] = domain->ha && domain->wanted && s->at[d] < 0;
	s->trial[d] = SCHED_NOWHERE;
	s->due[d] = false;
	if (s->at[d] >= 0)
		sched__allocate_on_host(s, d, s->at[d]);
	if (s->to[d] >= 0)
		sched__allocate_on_host(s, d, s->to[d]);
	sched__move_rule_target_counts(s, d, SCHED_NOWHERE, sched__target_host(s, d));
}

/* The reverse of load_sched_domain(). */
static void unload_sched_domain(struct sched *s, uint32_t d)
{
	if (s->at[d] >= 0)
		sched__release_from_host(s, d, s->at[d]);
	if (s->to[d] >= 0)
		sched__release_from_host(s, d, s->to[d]);
	sched__move_rule_target_counts(s, d, sched__target_host(s, d), SCHED_NOWHERE);
}

void sched_update_domain(struct sched *s, size_t domain)
{
	unload_sched_domain(s, (uint32_t)domain);
	load_sched_domain(s, (uint32_t)domain);
}

void sched_replace_domain(struct sched *s, struct sched_domain *in_snapshot, const struct sched_domain *now)
{
	uint32_t d = (uint32_t)(in_snapshot - s->c->domains);

	s->sorted = s->sorted && now->memory_bytes == in_snapshot->memory_bytes;
	unload_sched_domain(s, d);
	*in_snapshot = *now;
	load_sched_domain(s, d);
}

void sched_update_hosts(struct sched *s)
{
	sched__reset(s);
}

void sched__reset(struct sched *s)
{
	memset(s->use, 0, s->c->n_hosts * sizeof(*s->use));
	reset_sched_hosts(s);
	for (size_t r = 0; r < s->c->n_rules; r++) {
		for (size_t h = 0; h < s->c->n_hosts; h++)
			s->rules[r].on[h] = (struct sched__place){.first = s->rules[r].on[h].first};
		s->rules[r].n_staying = s->rules[r].n_bound = 0;
	}
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		load_sched_domain(s, d);
	compute_non_guest_host_load(s);
}

bool sched_states_equal(const struct sched *a, const struct sched *b)
{
	bool same = memcmp(&a->open, &b->open, sizeof(a->open)) == 0;

	for (size_t h = 0; same && h < a->c->n_hosts; h++)
		same = a->use[h].vcpus == b->use[h].vcpus &&
		       memcmp(a->use[h].memory, b->use[h].memory, sizeof(a->use->memory)) == 0;
	for (size_t r = 0; same && r < a->c->n_rules; r++)
		same = a->rules[r].n == b->rules[r].n && a->rules[r].n_staying == b->rules[r].n_staying &&
		       memcmp(a->rules[r].on, b->rules[r].on, a->c->n_hosts * sizeof(*a->rules->on)) == 0;
	return same;
}

static int compare_domain_size(const void *a, const void *b, void *domains)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
	const struct sched_domain *all = domains;

	if (all[x].memory_bytes != all[y].memory_bytes)
		return all[x].memory_bytes < all[y].memory_bytes ? 1 : -1;
	return x < y ? -1 : 1;
}

/* Most planners only place a domain, and never need this order. */
const uint32_t *sched__domains_by_size(struct sched *s)
{
	if (s->sorted)
		return s->by_size;
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		s->by_size[d] = d;
	qsort_r(s->by_size, s->c->n_domains, sizeof(*s->by_size), compare_domain_size, (void *)s->c->domains);
	s->sorted = true;
	return s->by_size;
}

static bool allocate_sched_buffers(struct sched *s)
{
	size_t n = s->c->n_domains + 1;

	s->rules = calloc(s->c->n_rules + 1, sizeof(*s->rules));
	s->rules_first = calloc(n, sizeof(*s->rules_first));
	s->mate = calloc(n, sizeof(*s->mate));
	s->by_size = calloc(n, sizeof(*s->by_size));
	s->scratch = calloc(n, sizeof(*s->scratch));
	s->near = calloc(2 * n, sizeof(*s->near));
	s->near_first = calloc(s->c->n_hosts + 3, sizeof(*s->near_first));
	s->use = calloc(s->c->n_hosts + 1, sizeof(*s->use));
	s->group = calloc(n, sizeof(*s->group));
	s->at = calloc(n, sizeof(*s->at));
	s->to = calloc(n, sizeof(*s->to));
	s->trial = calloc(n, sizeof(*s->trial));
	s->waits = calloc(n, sizeof(*s->waits));
	s->due = calloc(n, sizeof(*s->due));
	s->named = calloc(n, sizeof(*s->named));
	return s->rules && s->rules_first && s->mate && s->by_size && s->scratch && s->near && s->near_first &&
	       s->use && s->group && s->at && s->to && s->trial && s->waits && s->due && s->named;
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
	if (!allocate_sched_buffers(s) || sched__compile_rules(s))
		return sched_free(s);
	sched__reset(s);
	return s;
}

struct sched *sched_free(struct sched *s)
{
	if (!s)
		return NULL;
	for (size_t r = 0; s->rules && r < s->c->n_rules; r++) {
		free(s->rules[r].members);
		free(s->rules[r].on);
	}
	free(s->rules);
	free(s->rules_first);
	free(s->rules_of);
	free(s->mate);
	free(s->by_size);
	free(s->scratch);
	free(s->near);
	free(s->near_first);
	free(s->use);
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
