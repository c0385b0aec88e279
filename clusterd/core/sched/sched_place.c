/* Chooses the best host for one domain: a table of scorers over the hosts that no filter excludes. */
#include "clusterd/core/sched/sched_internal.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

/* Returns 0 to 1 (a penalty: -1 to 0), higher is better, for the host with the domain on it. */
typedef double scorer_fn(const struct sched *s, uint32_t d, int h);

static double ratio_capped_at_one(double part, double all)
{
	return all <= 0 || part >= all ? 1 : part / all;
}

static inline double score_free_memory(const struct sched *s, uint32_t d, int h)
{
	const struct sched_domain *domain = &s->c->domains[d];
	double used = ratio_capped_at_one((double)(s->use[h].memory[domain->pages] + sched__memory_on_host(s, d, h)),
					  (double)s->c->hosts[h].memory_bytes[domain->pages]);

	return s->c->policy == SCHED_PACK ? used : 1 - used;
}

static inline double score_free_vcpus(const struct sched *s, uint32_t d, int h)
{
	double used = ratio_capped_at_one(s->use[h].vcpus + s->c->domains[d].vcpus, s->c->hosts[h].vcpus_max);

	return s->c->policy == SCHED_PACK ? used : 1 - used;
}

/* The load of a domain that has not run yet is unknown: a tenth of its vCPUs is assumed. */
static inline double score_idle_cpu(const struct sched *s, uint32_t d, int h)
{
	const struct sched_domain *domain = &s->c->domains[d];
	double load = domain->load_10m > 0 ? domain->load_10m : domain->vcpus * 0.1;

	return 1 - ratio_capped_at_one(s->use[h].load + load, s->c->hosts[h].cpus);
}

static double score_host_pressure(const struct sched *s, uint32_t d, int h)
{
	(void)d;
	return 1 - ratio_capped_at_one(s->c->hosts[h].pressure, 1);
}

static double score_soft_rules(const struct sched *s, uint32_t d, int h)
{
	return sched__has_rules(s, d) ? 1.0 / (1 + sched__rule_cost(s, d, h, true)) : 1;
}

/* Its weight exceeds the sum of the others, so any host with KVM is better. */
static double score_emulation(const struct sched *s, uint32_t d, int h)
{
	return s->c->hosts[h].emulates && !s->c->domains[d].emulated && !s->c->domains[d].disks_only ? -1 : 0;
}

/* And any healthy host is better than a degraded one. A probation outweighs all but emulation: the scorers before that
 * add up to 7.5, which is 0.47 of this one's weight. */
static double score_health(const struct sched *s, uint32_t d, int h)
{
	if (s->c->hosts[h].degraded && s->c->harms(s->c->constraint_data, d, h))
		return -1;
	return s->c->hosts[h].probation ? -0.48 : 0;
}

static const struct {
	const char *name;
	double weight;
	scorer_fn *part;
} scorers[] = {
	{"memory", 1, score_free_memory},     {"vcpus", 0.5, score_free_vcpus},	    {"load", 1, score_idle_cpu},
	{"pressure", 1, score_host_pressure}, {"preferences", 4, score_soft_rules}, {"emulation", 8, score_emulation},
	{"health", 16, score_health},
};

#define N_SCORERS (sizeof(scorers) / sizeof(scorers[0]))
static_assert(N_SCORERS <= SCHED_PARTS_MAX, "a result has space for all parts");

const char *sched_score_component_name(size_t part)
{
	return part < N_SCORERS ? scorers[part].name : NULL;
}

double sched__score_host(const struct sched *s, uint32_t d, int h, double *parts)
{
	double sum = 0;

#pragma GCC unroll 8 /* so that the calls become direct ones */
	for (size_t i = 0; i < N_SCORERS; i++) {
		double part = scorers[i].weight * scorers[i].part(s, d, h);

		sum += part;
		if (parts)
			parts[i] = part;
	}
	return sum;
}

/* Returns the filter that excludes the host for one of the gathered domains, or NULL. *ret_fit: how many come before.
 */
static const char *filter_host_for_group(struct sched *s, size_t n, int h, size_t *ret_fit, char *why, size_t size)
{
	const char *filter = NULL;
	size_t fit = 0;

	s->along = true;
	while (fit < n && !(filter = sched__filter_host(s, s->group[fit], h, why, size)))
		sched__allocate_on_host(s, s->group[fit++], h);
	for (size_t i = 0; i < fit; i++)
		sched__release_from_host(s, s->group[i], h);
	s->along = false;
	*ret_fit = fit;
	return filter;
}

bool sched__can_run_affinity_group(struct sched *s, uint32_t d, int h)
{
	size_t fit;

	if (s->mate[d] == d)
		return sched__can_run_on_host(s, d, h);
	return !filter_host_for_group(s, sched__gather_affinity_group(s, d), h, &fit, NULL, 0);
}

size_t sched_affinity_group(struct sched *s, size_t domain, const uint32_t **ret)
{
	*ret = s->group;
	return sched__gather_affinity_group(s, (uint32_t)domain);
}

int sched_place_affinity_group(struct sched *s, size_t domain, struct sched_result *results)
{
	size_t n = sched__gather_affinity_group(s, (uint32_t)domain), fit;
	int best = SCHED_NOWHERE;

	for (int h = 0; h < (int)s->c->n_hosts; h++) {
		struct sched_result *r = &results[h];
		char why[SCHED_TEXT_MAX];

		*r = (struct sched_result){.filter = filter_host_for_group(s, n, h, &fit, why, sizeof(why))};
		if (r->filter && fit) {
			r->filter = "group";
			snprintf(r->why, sizeof(r->why), "%.40s has to move with it: %.130s",
				 s->c->domains[s->group[fit]].name, why);
		} else if (r->filter) {
			snprintf(r->why, sizeof(r->why), "%s", why);
		}
		for (size_t i = 0; i < n && !r->filter; i++)
			r->score += sched__score_host(s, s->group[i], h, NULL);
		if (!r->filter && (best < 0 || r->score > results[best].score))
			best = h;
	}
	return best;
}

int sched__best_host(struct sched *s, uint32_t d, const struct sched_hosts *among)
{
	int best = SCHED_NOWHERE;
	double most = 0;

	SCHED_FOR_HOSTS (s, h, among) {
		double score = sched__score_host(s, d, h, NULL);

		if ((best < 0 || score > most) && sched__can_run_affinity_group(s, d, h)) {
			best = h;
			most = score;
		}
	}
	return best;
}

const char *sched_host_rejection_reason(const struct sched *s, size_t domain, int host)
{
	return sched__filter_host(s, (uint32_t)domain, host, NULL, 0);
}

/* Returns whether the host can run the domain. */
static bool evaluate_host_for_domain(const struct sched *s, uint32_t d, int h, struct sched_result *ret)
{
	*ret = (struct sched_result){0};
	ret->filter = sched__filter_host(s, d, h, ret->why, sizeof(ret->why));
	ret->score = ret->filter ? 0 : sched__score_host(s, d, h, ret->parts);
	return !ret->filter;
}

/* Returns the best host, with or without the caller's constraints. */
static int find_best_host(const struct sched *s, uint32_t d, bool constrained)
{
	int best = SCHED_NOWHERE;
	double most = 0;

	for (int h = 0; h < (int)s->c->n_hosts; h++) {
		double score;

		if (!sched__fits_on_host(s, d, h))
			continue;
		score = sched__score_host(s, d, h, NULL);
		if ((best < 0 || score > most) && (!constrained || sched__can_run_on_host(s, d, h))) {
			best = h;
			most = score;
		}
	}
	return best;
}

int sched_place_domain(struct sched *s, size_t domain, struct sched_result *results)
{
	uint32_t d = (uint32_t)domain;
	int best = SCHED_NOWHERE;

	/* The caller's constraints cost the most, and seldom exclude the best host. */
	if (!results) {
		best = find_best_host(s, d, false);
		return best < 0 || sched__can_run_on_host(s, d, best) ? best : find_best_host(s, d, true);
	}
	for (int h = 0; h < (int)s->c->n_hosts; h++)
		if (evaluate_host_for_domain(s, d, h, &results[h]) &&
		    (best < 0 || results[h].score > results[best].score))
			best = h;
	return best;
}

int sched_admit_domain(struct sched *s, size_t domain, bool *ret_reserve)
{
	uint32_t d = (uint32_t)domain;
	size_t shortage = SIZE_MAX; /* without the domain; it is not needed if nothing is short with it */
	struct sched_hosts among = s->open;
	int h;

	*ret_reserve = false;
	while ((h = sched__best_host(s, d, &among)) >= 0) {
		bool waits = s->waits[d];
		int at = s->at[d];
		size_t with;

		s->waits[d] = false;
		sched__move_domain(s, d, h);
		with = sched__failover_shortage(s);
		sched__move_domain(s, d, at);
		s->waits[d] = waits;
		if (with && shortage == SIZE_MAX)
			shortage = sched__failover_shortage(s);
		if (with <= shortage)
			return h;
		*ret_reserve = true;
		sched_hosts_add_or_remove(&among, h, false);
	}
	return SCHED_NOWHERE;
}

/* Returns how many domains find a host if each one takes the best in turn. */
static size_t try_best_hosts(struct sched *s, const uint32_t *domains, size_t n, int *ret_hosts)
{
	size_t placed = 0;

	for (size_t i = 0; i < n; i++) {
		ret_hosts[i] = sched_place_domain(s, domains[i], NULL);
		sched__move_domain(s, domains[i], ret_hosts[i]);
		placed += ret_hosts[i] >= 0;
	}
	for (size_t i = 0; i < n; i++)
		sched__move_domain(s, domains[i], SCHED_NOWHERE);
	return placed;
}

bool sched_pack_waiting_domains(struct sched *s, const uint32_t *domains, size_t n, int *ret_hosts)
{
	_cleanup_free_ int *best = mem_alloc(n * sizeof(*best));
	const size_t placed = try_best_hosts(s, domains, n, best);
	size_t packed = 0;

	if (placed == n)
		return false;
	sched_pack_domains(s, domains, n, ret_hosts);
	for (size_t i = 0; i < n; i++) {
		if (best[i] >= 0 && ret_hosts[i] < 0)
			return false;
		packed += ret_hosts[i] >= 0;
	}
	return packed > placed;
}
