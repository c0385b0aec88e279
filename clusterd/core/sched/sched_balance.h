/* Balancing: the moves that the cluster's policy requires and that are worth their cost. */
#pragma once

#include "clusterd/core/sched/sched.h"

/* With more hosts a complete plan would take the leader seconds or minutes. A plan then concerns only the few hosts
 * that need it most, and the next plan continues. */
#define SCHED_COMPLETE_HOSTS 64

/* The resources by which hosts are compared, each as a share of the host's own. */
enum sched_measure { SCHED_BY_MEMORY, SCHED_BY_VCPUS, SCHED_BY_LOAD, SCHED_MEASURES };

struct sched_balance {
	/* A host is busy if it uses this share of its processors, on the average of both 1 and 10 minutes: short peaks
	 * do not count. SCHED_EVEN moves domains only from busy hosts. */
	double busy;
	double full; /* it is also busy if more than this share of its memory is allocated */
	/* SCHED_EVEN: the minimum gain of a move, as a share of one host's processors. The cost of the move is added:
	 * the domain's load and one processor for copying, for the part of its rest that the copying takes. */
	double gain_min;
	double weights[SCHED_MEASURES];
	double link_bytes_per_s; /* network bandwidth of one migration */
	uint32_t rest_s;	 /* a domain that was moved, or could not be, stays this long */
	uint32_t parallel;	 /* concurrent moves */
	uint32_t moves_max;	 /* per plan, the most useful ones first; 0: no limit */
};
extern const struct sched_balance sched_balance_default;

/* Repairs broken rules with as few moves as possible; then, by cluster->policy, equalizes the load or packs domains.
 * When all steps are done and nothing has changed, the next plan is empty (up to SCHED_COMPLETE_HOSTS).
 * plan: must be empty. Returns 0 or
 * -ENOMEM. */
int sched_balance(struct sched *s, const struct sched_balance *how, struct sched_plan *plan);

/* Why balancing leaves a running domain where it is, whatever the loads are. */
enum sched_hold { SCHED_MOVABLE, SCHED_HOLD_STAYS, SCHED_HOLD_RESTS, SCHED_HOLD_DIRTY, SCHED_HOLDS };
enum sched_hold sched_balance_hold(const struct sched_balance *how, const struct sched_domain *domain);

struct sched_load {
	double cpus, cpus_used;	    /* over 10 minutes */
	double memory, memory_used; /* bytes */
	bool busy;
};
/* Returns the load of a host as balancing sees it. */
struct sched_load sched_balance_host_load(const struct sched *s, const struct sched_balance *how, int host);
/* Returns what a domain of the snapshot adds to memory_used there. */
uint64_t sched_balance_domain_memory(const struct sched *s, const struct sched_domain *domain, int host);
