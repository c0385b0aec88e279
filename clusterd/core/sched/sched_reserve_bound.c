/* Finds the hosts whose loss may leave an HA domain without capacity, so that sched_reserve.c need not pack the domains
 * of all the others. A large cluster usually has so much capacity that a sum proves it.
 *
 * Let the lost domains need at most `demand` of a resource. A host that has `need` + `spare` of it free refuses a
 * domain with that need only after the packing has given it more than `spare`: more than the share spare / demand. The
 * shares of all hosts that are filled like this add up to less than 1 for each resource. So if the hosts that can take
 * the domain have larger shares in all, it finds one, in whatever order the packing proceeds. */
#include "clusterd/core/sched/sched_internal.h"

#define VCPUS SCHED_PAGES_KINDS /* the resources are the memory of each page size, and vCPUs */
#define RESOURCES (VCPUS + 1)
#define ROUNDING 0.001
#define KNOWN 256

struct amount {
	uint64_t of[RESOURCES];
};
/* The answer for a domain without rules. It holds for those that are alike and have the same size. */
struct cached_fit {
	const struct sched_domain *domain;
	bool sure;
};
struct failover_bound {
	const struct sched *s;
	uint32_t losses;
	struct amount demand;
	struct cached_fit known[KNOWN];
};

static void add_resource_amounts(struct amount *sum, const struct sched_domain *domain)
{
	sum->of[domain->pages] += sched__most_memory(domain);
	sum->of[VCPUS] += domain->vcpus;
}

static uint64_t host_used_resources(const struct sched *s, int h, int resource)
{
	return resource == VCPUS ? s->use[h].vcpus : s->use[h].memory[resource];
}

static uint64_t host_capacity(const struct sched *s, int h, int resource)
{
	return resource == VCPUS ? s->c->hosts[h].vcpus_max : s->c->hosts[h].memory_bytes[resource];
}

/* Returns the most that the domains of lost hosts and the waiting ones can need. */
static struct amount max_failover_demand(const struct sched *s, uint32_t losses)
{
	struct amount demand = {0};

	for (int h = 0; h < (int)s->c->n_hosts; h++)
		for (int r = 0; r < RESOURCES; r++) {
			uint64_t most = losses * (r == VCPUS ? s->use[h].vcpus : s->use[h].restart_memory[r]);

			demand.of[r] = most > demand.of[r] ? most : demand.of[r];
		}
	for (uint32_t d = 0; d < s->c->n_domains; d++)
		if (s->waits[d])
			add_resource_amounts(&demand, &s->c->domains[d]);
	return demand;
}

/* Returns 0 to 1: the smallest share over the resources that are needed. */
static double min_resource_share(const struct failover_bound *x, const struct amount *need, int h)
{
	double share = 1;

	for (int r = 0; r < RESOURCES; r++) {
		uint64_t all = host_capacity(x->s, h, r), taken = host_used_resources(x->s, h, r) + need->of[r];

		if (taken > all)
			return 0;
		if (need->of[r] && (double)(all - taken) < share * (double)x->demand.of[r])
			share = (double)(all - taken) / (double)x->demand.of[r];
	}
	return share;
}

/* Returns whether the domain and its mates may start on the host if there is capacity. Only the first host of a zone
 * counts, so that a domain that must be apart from this one excludes at most one counted host. */
static bool is_failover_candidate_host(const struct sched *s, uint32_t d, int h)
{
	uint32_t m = d;

	do {
		for (uint32_t i = s->rules_first[m]; i < s->rules_first[m + 1]; i++) {
			const struct sched__rule *r = &s->rules[s->rules_of[i]];

			if (!r->is->soft && r->is->kind != SCHED_AFFINITY &&
			    (r->on[h].first != h || r->kind->forbids(s, r, m, h)))
				return false;
		}
		if (!sched__may_start_on_host(s, m, h))
			return false;
		m = s->mate[m];
	} while (m != d);
	return true;
}

/* Adds what the domain and its mates need, and how many hosts the domains that must be apart can take from them.
 * Returns false if sums say nothing about them: they need devices, or are mates that may not be lost together. */
static bool add_affinity_group_demand(const struct sched *s, uint32_t d, struct amount *need, size_t *taken)
{
	uint32_t m = d;

	do {
		if (s->c->domains[m].n_devices || (s->mate[d] != d && (s->at[m] != s->at[d] || s->to[m] >= 0)))
			return false;
		for (uint32_t i = s->rules_first[m]; i < s->rules_first[m + 1]; i++) {
			const struct sched__rule *r = &s->rules[s->rules_of[i]];

			if (r->is->soft || r->is->kind != SCHED_ANTI_AFFINITY)
				continue;
			if (s->mate[d] != d)
				return false;
			*taken += r->n - 1;
		}
		add_resource_amounts(need, &s->c->domains[m]);
		m = s->mate[m];
	} while (m != d);
	return true;
}

static bool is_failover_sure_to_fit(const struct failover_bound *x, uint32_t d)
{
	const struct sched *s = x->s;
	size_t taken = x->losses + 1; /* hosts that drop out: the lost ones, and the other side of a migration */
	double enough = ROUNDING, sum = 0, largest = 0;
	struct amount need = {0};

	if (!add_affinity_group_demand(s, d, &need, &taken))
		return false;
	for (int r = 0; r < RESOURCES; r++)
		enough += need.of[r] > 0;
	SCHED_FOR_HOSTS (s, h, &s->open) {
		double share = min_resource_share(x, &need, h);

		if (share <= 0 || !is_failover_candidate_host(s, d, h))
			continue;
		sum += share;
		largest = share > largest ? share : largest;
		if (sum - (double)taken * largest > enough)
			return true;
	}
	return false;
}

/* Returns whether it can only run where it is. The reserve does not cover such a domain. */
static bool is_pinned_to_host(const struct sched *s, uint32_t d)
{
	return s->at[d] >= 0 && s->to[d] < 0 && s->mate[d] == d && sched__is_pinned_to_host(s, d, s->at[d]);
}

static bool is_failover_sure_or_pinned(struct failover_bound *x, uint32_t d)
{
	const struct sched *s = x->s;
	const struct sched_domain *domain = &s->c->domains[d];
	struct cached_fit *k =
		&x->known[(domain->alike + 7 * domain->vcpus + 31 * (domain->memory_bytes >> 28)) % KNOWN];

	if (!domain->alike || domain->n_devices || sched__has_rules(s, d))
		return is_failover_sure_to_fit(x, d) || is_pinned_to_host(s, d);
	if (!k->domain || k->domain->alike != domain->alike ||
	    sched__most_memory(k->domain) != sched__most_memory(domain) || k->domain->pages != domain->pages ||
	    k->domain->vcpus != domain->vcpus)
		*k = (struct cached_fit){domain, is_failover_sure_to_fit(x, d)};
	return k->sure || is_pinned_to_host(s, d);
}

struct sched_hosts sched__hosts_with_unsure_failover(const struct sched *s, uint32_t losses, bool *ret_all)
{
	struct failover_bound x = {.s = s, .losses = losses, .demand = max_failover_demand(s, losses)};
	struct sched_hosts doubtful = {0};

	*ret_all = false;
	for (uint32_t d = 0; d < s->c->n_domains && !*ret_all; d++) {
		int at = s->at[d], to = s->to[d];

		if (!s->c->domains[d].ha || (at < 0 && to < 0 && !s->waits[d]) ||
		    (to < 0 && sched_hosts_contains(&doubtful, at)) || is_failover_sure_or_pinned(&x, d))
			continue;
		*ret_all = at < 0 && s->waits[d];
		if (at >= 0)
			sched_hosts_add_or_remove(&doubtful, at, true);
		if (to >= 0)
			sched_hosts_add_or_remove(&doubtful, to, true);
	}
	return doubtful;
}
