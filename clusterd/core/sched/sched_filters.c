/* The reasons that exclude a host for a domain: a table. A new reason is a function and a row. */
#include "clusterd/core/sched/sched_internal.h"

#include <stdio.h>

#define MIB (1u << 20)

/* Returns true if it excludes the host; why receives the reason. Inner loops pass NULL. */
typedef bool filter_fn(const struct sched *s, uint32_t d, int h, char *why, size_t size);

static inline bool filter_host_by_mode(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	static const char *const mode_names[] = {
		[SCHED_ACTIVE] = "it is being drained",
		[SCHED_CORDONED] = "it is cordoned",
		[SCHED_MAINTENANCE] = "it is in maintenance",
		[SCHED_LOST] = "it is lost",
	};

	(void)d;
	if (sched_hosts_contains(&s->open, h))
		return false;
	if (why)
		snprintf(why, size, "%s",
			 s->c->hosts[h].mode_why && s->c->hosts[h].mode != SCHED_ACTIVE
				 ? s->c->hosts[h].mode_why
				 : mode_names[s->c->hosts[h].mode]);
	return true;
}

static inline bool filter_out_current_domain_host(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	if (s->at[d] != h && s->to[d] != h)
		return false;
	if (why)
		snprintf(why, size, "%s", s->at[d] == h ? "it runs there" : "it is being moved there");
	return true;
}

static inline bool filter_host_by_memory(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	static const char *const kinds[] = {"", " in pages of 2 MiB", " in pages of 1 GiB"};
	const struct sched_domain *domain = &s->c->domains[d];
	uint64_t all = s->c->hosts[h].memory_bytes[domain->pages], used = s->use[h].memory[domain->pages];
	uint64_t needed = sched__memory_on_host(s, d, h);

	if (used <= all && needed <= all - used)
		return false;
	if (why)
		snprintf(why, size, "needs %llu MiB%s, %llu of %llu MiB are free", (unsigned long long)needed / MIB,
			 kinds[domain->pages], (unsigned long long)(used < all ? all - used : 0) / MIB,
			 (unsigned long long)all / MIB);
	return true;
}

static inline bool filter_host_by_vcpus(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	uint32_t all = s->c->hosts[h].vcpus_max, used = s->use[h].vcpus, needed = s->c->domains[d].vcpus;

	if (used <= all && needed <= all - used)
		return false;
	if (why)
		snprintf(why, size, "needs %u vCPUs, %u of %u are free", needed, used < all ? all - used : 0, all);
	return true;
}

static inline bool filter_host_by_devices(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	const struct sched_domain *domain = &s->c->domains[d];

	for (size_t i = 0; i < domain->n_devices; i++) {
		unsigned kind = domain->devices[i], all = s->c->hosts[h].devices[kind], used = s->use[h].devices[kind],
			 needed = 0;

		for (size_t k = 0; k < domain->n_devices; k++)
			needed += domain->devices[k] == kind;
		if (used + needed <= all)
			continue;
		if (why)
			snprintf(why, size, "needs %u of '%s', %u of %u are free", needed, s->c->device_names[kind],
				 used < all ? all - used : 0, all);
		return true;
	}
	return false;
}

/* Constraints of the caller: pools, local ISO images, devices. */
static inline bool filter_host_by_constraints(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	/* A domain whose host is assumed lost would start again. */
	bool runs = s->at[d] >= 0 && !s->due[d];

	return s->c->constraint && s->c->constraint(s->c->constraint_data, d, h, runs, why, size);
}

static inline bool filter_host_by_rules(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	const struct sched__rule *r = sched__has_rules(s, d) ? sched__find_forbidding_rule(s, d, h) : NULL;

	if (r && why)
		sched__describe_rule_objection(s, r, d, h, why, size);
	return r;
}

/* The first match is the reported reason, so those that are hardest to change come first. */
static const struct {
	const char *name;
	filter_fn *forbids;
} filters[] = {
	{"here", filter_out_current_domain_host}, {"mode", filter_host_by_mode},
	{"place", filter_host_by_constraints},	  {"devices", filter_host_by_devices},
	{"memory", filter_host_by_memory},	  {"vcpus", filter_host_by_vcpus},
	{"rules", filter_host_by_rules},
};

#define N_FILTERS (sizeof(filters) / sizeof(filters[0]))

bool sched__is_pinned_to_host(const struct sched *s, uint32_t d, int but)
{
	for (int h = 0; h < (int)s->c->n_hosts; h++)
		if (h != but && !sched_hosts_contains(&s->lost, h) && sched__may_start_on_host(s, d, h) &&
		    !sched__host_rule_excludes_host(s, d, h))
			return false;
	return true;
}

bool sched__may_start_on_host(const struct sched *s, uint32_t d, int h)
{
	return !s->c->constraint || !s->c->constraint(s->c->constraint_data, d, h, false, NULL, 0);
}

bool sched__fits_on_host(const struct sched *s, uint32_t d, int h)
{
#pragma GCC unroll 8 /* so that the calls become direct ones */
	for (size_t i = 0; i < N_FILTERS; i++)
		if (filters[i].forbids != filter_host_by_constraints && filters[i].forbids(s, d, h, NULL, 0))
			return false;
	return true;
}

bool sched__can_run_on_host(const struct sched *s, uint32_t d, int h)
{
	return sched__fits_on_host(s, d, h) && !filter_host_by_constraints(s, d, h, NULL, 0);
}

const char *sched__filter_host(const struct sched *s, uint32_t d, int h, char *why, size_t size)
{
	for (size_t i = 0; i < N_FILTERS; i++)
		if (filters[i].forbids(s, d, h, why, size))
			return filters[i].name;
	return NULL;
}
