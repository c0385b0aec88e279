/* Shared by the planner's files: the snapshot in arrays, and functions that move domains in it. Questions try moves on
 * this state; sched__reset() restores the snapshot's.
 *
 * A domain *holds* capacity on one host, or on two during a migration; rules consider these. It is *bound* for one
 * host, where it will be when all moves have ended. Whether a rule is broken depends on that, so that nothing is
 * repaired twice. */
#pragma once

#include "clusterd/core/sched/sched.h"

struct sched__use {
	uint64_t memory[SCHED_PAGES_KINDS];
	uint64_t restart_memory[SCHED_PAGES_KINDS]; /* the sum of sched__most_memory() */
	uint32_t vcpus;
	uint16_t devices[SCHED_DEVICE_KINDS];
	double load, load_1m; /* over 10 minutes and 1, including other processes of the host */
};
/* How many members of a rule hold capacity somewhere, and how many are bound for there. */
struct sched__count {
	uint32_t held, bound;
};
struct sched__place {
	struct sched__count here;
	struct sched__count zone; /* only in the first host of a zone */
	int first;		  /* of its zone: the hosts that count as one for SCHED_ANTI_AFFINITY */
};
struct sched__rule {
	const struct sched_rule *is;
	const struct sched__kind *kind;
	uint32_t *members; /* ascending */
	size_t n;
	uint32_t n_bound;
	uint32_t n_staying;	 /* capacity that members hold on hosts that are not in maintenance */
	struct sched__place *on; /* by host */
};
/* One kind of rule: a row of the table in sched_rules.c. */
struct sched__kind {
	const char *name;
	/* Returns whether the rule excludes this host for the domain while the others stay where they are. */
	bool (*forbids)(const struct sched *s, const struct sched__rule *r, uint32_t d, int h);
	/* Returns how much the domain would break the rule there: how many others are too near or too far. */
	uint32_t (*cost)(const struct sched *s, const struct sched__rule *r, uint32_t d, int h);
};
struct sched {
	const struct sched_cluster *c;
	struct sched__rule *rules;
	uint32_t *rules_first; /* of domain d: rules_of[rules_first[d]] up to rules_first[d + 1] */
	uint32_t *rules_of;
	uint32_t *mate;	   /* the next domain that must be with this one, in a ring; itself: none */
	uint32_t *by_size; /* sched__domains_by_size() */
	bool sorted;
	uint32_t *scratch; /* sched_reserve.c: domains that must restart */
	/* sched_reserve.c: the domains that the loss of host h may affect, as ascending positions in by_size, are
	 * near[near_first[h]] up to near_first[h + 1]. Those that wait follow as if they had host n_hosts. */
	uint32_t *near, *near_first;
	uint32_t *group;	    /* domains that are moved together */
	int16_t *at, *to;	    /* the host of each domain, and its destination */
	int16_t *trial;		    /* sched_reserve.c: where it would restart */
	bool *waits;		    /* an HA domain that should run and does not */
	bool *due, *named;	    /* the same without a host yet; already reported to the caller */
	struct sched__use *use;	    /* by host */
	struct sched_hosts open;    /* hosts that receive domains */
	struct sched_hosts leaving; /* in maintenance: no domain must follow another one there */
	struct sched_hosts lost;    /* their domains and resources do not count */
	struct sched_loss assumed;  /* those of the lost hosts whose domains still hold capacity there */
	bool restarts;		    /* sched_reserve.c is placing the domains of those hosts */
	bool packs_all;		    /* for tests: the reserve is checked without sched__hosts_with_unsure_failover() */
	bool along;		    /* a domain's mates on its host move with it */
};

/* Loops over the hosts of a set. */
#define SCHED_FOR_HOSTS(s, h, set)                                                                                     \
	for (int h = sched__next_host_in_set(s, set, 0); h >= 0; h = sched__next_host_in_set(s, set, h + 1))

/* Returns the lowest host of the set from this one on, or SCHED_NOWHERE. */
static inline int sched__next_host_in_set(const struct sched *s, const struct sched_hosts *set, int from)
{
	while (from < (int)s->c->n_hosts && !sched_hosts_contains(set, from))
		from++;
	return from < (int)s->c->n_hosts ? from : SCHED_NOWHERE;
}
static inline bool sched__has_rules(const struct sched *s, uint32_t d)
{
	return s->rules_first[d] < s->rules_first[d + 1];
}
static inline uint64_t sched__restart_memory(const struct sched_domain *domain)
{
	return domain->restart_bytes > domain->memory_bytes ? domain->restart_bytes : domain->memory_bytes;
}
/* Returns the memory that the domain takes on the host. */
static inline uint64_t sched__memory_on_host(const struct sched *s, uint32_t d, int h)
{
	const struct sched_domain *domain = &s->c->domains[d];

	return (s->restarts ? sched__restart_memory(domain) : domain->memory_bytes) +
	       (s->c->hosts[h].counts_overhead ? domain->overhead_bytes : 0);
}
/* Returns its upper bound, for any host. */
static inline uint64_t sched__most_memory(const struct sched_domain *domain)
{
	return sched__restart_memory(domain) + domain->overhead_bytes;
}
static inline int sched__target_host(const struct sched *s, uint32_t d)
{
	return s->to[d] >= 0 ? s->to[d] : s->at[d];
}

/* ---- sched_state.c */
/* Takes capacity for the domain on the host, or gives it back. */
void sched__allocate_on_host(struct sched *s, uint32_t d, int h);
void sched__release_from_host(struct sched *s, uint32_t d, int h);
/* Changes the host for which the domain is bound; either may be SCHED_NOWHERE. */
void sched__move_rule_target_counts(struct sched *s, uint32_t d, int from, int to);
/* Moves the domain immediately, for finding a goal. */
void sched__move_domain(struct sched *s, uint32_t d, int to);
/* Returns the next domain that must be with this one and runs on the same host or waits, too. The domain itself is the
 * last one. */
uint32_t sched__next_in_affinity_group(const struct sched *s, uint32_t d, uint32_t after);
/* Puts the domain and all its mates into s->group until the next call. Returns their number. */
size_t sched__gather_affinity_group(struct sched *s, uint32_t d);
/* Returns all domains by memory, the largest first. */
const uint32_t *sched__domains_by_size(struct sched *s);
void sched__reset(struct sched *s);

/* ---- sched_rules.c */
/* Builds the tables of the rules. Returns 0, or -1 if memory runs out. */
int sched__compile_rules(struct sched *s);
/* Returns a hard rule that excludes the host for the domain, or NULL. */
const struct sched__rule *sched__find_forbidding_rule(const struct sched *s, uint32_t d, int h);
/* Returns whether a rule excludes the host itself, regardless of other domains. */
bool sched__host_rule_excludes_host(const struct sched *s, uint32_t d, int h);
/* Returns a rule that the domain would break there, hard ones first, or NULL. */
const struct sched__rule *sched__find_violated_rule(const struct sched *s, uint32_t d, int h);
/* Describes the rule: "rule 'db' (apart): 'db2' is on hostA". */
void sched__describe_rule_objection(const struct sched *s, const struct sched__rule *r, uint32_t d, int h, char *why,
				    size_t size);
/* Returns how much the domain would break rules there. */
uint32_t sched__rule_cost(const struct sched *s, uint32_t d, int h, bool soft);

/* ---- sched_filters.c */
/* Returns whether the host can run the domain. */
bool sched__can_run_on_host(const struct sched *s, uint32_t d, int h);
/* The same without the caller's constraints, which cost the most. */
bool sched__fits_on_host(const struct sched *s, uint32_t d, int h);
/* Returns whether the caller's constraints let the domain start on the host. */
bool sched__may_start_on_host(const struct sched *s, uint32_t d, int h);
/* Returns whether no remaining host except `but` could start it even if empty, because its disk is on one host or a
 * rule names hosts. Reserved capacity cannot help, so the reserve does not cover it. */
bool sched__is_pinned_to_host(const struct sched *s, uint32_t d, int but);
/* Returns the name of the filter that excludes the host, and its reason, or NULL. */
const char *sched__filter_host(const struct sched *s, uint32_t d, int h, char *why, size_t size);

/* ---- sched_place.c */
/* Returns the weighted score of host h for domain d. parts: SCHED_PARTS_MAX, or NULL. */
double sched__score_host(const struct sched *s, uint32_t d, int h, double *parts);
/* Returns whether the host can run the domain and the mates that come with it. */
bool sched__can_run_affinity_group(struct sched *s, uint32_t d, int h);
/* Returns the best of these hosts or SCHED_NOWHERE. Cannot fail. */
int sched__best_host(struct sched *s, uint32_t d, const struct sched_hosts *among);

/* ---- sched_reserve_bound.c */
/* Returns hosts so that all HA domains can restart after each loss of `losses` hosts that includes none of them.
 * *ret_all: no loss is certain to be harmless. */
struct sched_hosts sched__hosts_with_unsure_failover(const struct sched *s, uint32_t losses, bool *ret_all);

/* ---- sched_reserve.c */
/* Returns how many domains could not restart, over all losses that the reserve covers. */
size_t sched__failover_shortage(struct sched *s);

/* ---- sched_plan.c */
/* A plan in preparation: its last steps may still be running when the next one starts. */
struct sched__run {
	struct sched_plan *plan;
	size_t ended;
	uint32_t parallel;
	size_t shortage; /* of the reserve before the plan */
	int error;
};
struct sched__run sched__begin_plan(struct sched *s, struct sched_plan *plan, uint32_t parallel);
/* Adds the moves of a domain and of the mates on its host. Returns false if any is impossible. */
bool sched__plan_affinity_group_move(struct sched *s, struct sched__run *run, uint32_t d, int to, const char *reason);
/* Ends all steps so far. */
void sched__end_running_plan_steps(struct sched *s, struct sched__run *run);
/* Removes all steps except the first n. */
void sched__truncate_plan(struct sched *s, struct sched__run *run, size_t n);
