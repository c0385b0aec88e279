/* The planner decides where domains run. It takes a snapshot of the cluster and returns a plan: ordered steps with
 * their reasons. It is pure and does not know the model; README.md describes how a snapshot is made.
 *
 *     struct sched *s = sched_new(&cluster);
 *     struct sched_plan plan = {0};
 *     sched_balance(s, &how, &plan);
 *     ...
 *     sched_plan_clear(&plan);
 *     sched_free(s);
 *
 * Hosts, domains and rules are identified by their index in the snapshot. Functions do not change the snapshot, so
 * several questions can be asked of one `struct sched`.
 *
 * No step of a plan overfills a host, breaks a hard rule or uses the reserve, neither during the step (a migrating
 * domain uses space on both hosts) nor together with concurrent steps. Rules that were broken before do not block a
 * plan, but no step makes them worse. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "clusterd/core/sched/sched_hosts.h"

#define SCHED_RESERVE_MAX 3    /* lost hosts that the reserve can cover */
#define SCHED_DEVICE_KINDS 64  /* devices of one kind can replace each other */
#define SCHED_TEXT_MAX 200     /* of a reason; longer ones are cut */
#define SCHED_NOWHERE (-1)     /* no host */
#define SCHED_NEVER UINT32_MAX /* seconds since something that has not happened */

/* ---- the snapshot: owned by the caller; must not change while its planner exists */

enum sched_mode {
	SCHED_ACTIVE,	   /* receives domains */
	SCHED_CORDONED,	   /* keeps its domains and receives no new ones */
	SCHED_MAINTENANCE, /* drained or being drained: one of the losses that the reserve covers */
	SCHED_LOST,	   /* does not respond, or is dead */
};
/* Memory of each page size is separate, on hosts and for domains. */
enum sched_pages { SCHED_PAGES_NORMAL, SCHED_PAGES_2M, SCHED_PAGES_1G, SCHED_PAGES_KINDS };

struct sched_host {
	const char *name;
	const char *const *labels; /* "rack=r1" */
	size_t n_labels;
	enum sched_mode mode;
	const char *mode_why; /* why it receives no domains, for the user; NULL: the mode's name is sufficient */
	uint64_t memory_bytes[SCHED_PAGES_KINDS]; /* available to domains */
	bool counts_overhead;			  /* that includes the domains' overhead_bytes */
	uint32_t cpus;
	uint32_t vcpus_max;		      /* that may be allocated to domains */
	uint16_t devices[SCHED_DEVICE_KINDS]; /* available to domains */
	bool emulates;			      /* it has no KVM, and other hosts have: the last choice for a domain */
	bool degraded;			      /* for some domains; `harms` of the cluster says for which */
	bool probation; /* it has failed recently: a late choice for a domain, and none for balancing */
	double load_1m; /* processors in use, by any process; averages over 1 and 10 minutes */
	double load_10m;
	double pressure; /* share of time in which a process waited for a processor (PSI), 0 to 1; 0: unknown */
};
struct sched_domain {
	const char *name;
	const char *const *labels;
	size_t n_labels;
	uint64_t memory_bytes;
	uint64_t restart_bytes; /* what it needs after a failover, if that is more */
	uint64_t overhead_bytes;
	enum sched_pages pages;
	uint32_t vcpus;
	const uint8_t *devices; /* the kind of each one that it needs */
	size_t n_devices;
	double load_1m; /* processors in use */
	double load_10m;
	double dirty_bytes_per_s; /* memory that the guest writes */
	uint64_t resident_bytes;  /* memory that a migration has to copy; 0: not measured */
	int host;		  /* where it runs or is starting; or SCHED_NOWHERE */
	int moving_to;		  /* destination of a migration in progress; or SCHED_NOWHERE */
	uint32_t rested_s;	  /* since its last move or attempt; or SCHED_NEVER */
	uint32_t alike;		  /* domains with the same number have the same constraints for a start; 0: unknown */
	bool ha;		  /* it restarts after the loss of its host: the reserve is for it */
	bool emulated;		  /* it asks for emulation, so a host without KVM is as good as any */
	bool wanted;		  /* it should run, and waits for a host if it has none */
	bool stays;		  /* balancing does not move it (a drain does) */
	bool disks_only;	  /* no QEMU starts for it, so no rule applies */
};
enum sched_rule_kind { SCHED_ANTI_AFFINITY, SCHED_AFFINITY, SCHED_HOSTS, SCHED_NOT_HOSTS };

struct sched_rule {
	const char *name;
	enum sched_rule_kind kind;
	bool soft;		/* a preference: affects the choice but excludes no host */
	const char *const *who; /* domains by name; "@tier=db" by label, "@tier" by a label with any value */
	size_t n_who;
	struct sched_hosts hosts; /* of SCHED_HOSTS, SCHED_NOT_HOSTS */
	const char
		*across; /* SCHED_ANTI_AFFINITY: hosts with the same value of this label count as one; NULL: each
			    separately. Those without the label count as one, too, because they may not be separate */
};
enum sched_policy {
	SCHED_OFF,   /* no moves */
	SCHED_RULES, /* the fewest moves that repair broken rules */
	SCHED_EVEN,  /* also equal load on all hosts */
	SCHED_PACK,  /* also as few hosts as the reserve allows */
};
/* Returns whether something that only the caller knows keeps the domain from the host. runs: the domain would migrate
 * there, not start. why (or NULL) receives the reason: "pool 'fast' is not there". */
typedef bool sched_constraint_fn(void *data, size_t domain, int host, bool runs, char *why, size_t size);

struct sched_cluster {
	const struct sched_host *hosts;
	size_t n_hosts; /* at most SCHED_HOSTS_MAX */
	const struct sched_domain *domains;
	size_t n_domains;
	const struct sched_rule *rules;
	size_t n_rules;
	sched_constraint_fn *constraint; /* NULL: there are none */
	/* Returns whether a degraded host's fault concerns the domain. That host is then its last choice. */
	bool (*harms)(void *data, size_t domain, int host);
	void *constraint_data; /* of both functions */
	const char *device_names[SCHED_DEVICE_KINDS];
	uint32_t reserve_hosts;	  /* losses after which every HA domain must be able to restart; 0: none */
	enum sched_policy policy; /* new domains go to the emptiest host, too; with SCHED_PACK to the fullest */
};

/* Returns NULL without memory, or if there are too many hosts or the reserve is too large. Does not copy the
 * snapshot. */
struct sched *sched_new(const struct sched_cluster *cluster);
struct sched *sched_free(struct sched *s);
/* Replaces a domain of the snapshot; `in_snapshot` points to it. Its name and labels must stay the same. */
void sched_replace_domain(struct sched *s, struct sched_domain *in_snapshot, const struct sched_domain *now);
/* Applies a change of the domain's `host` or `moving_to`, which the caller has made in the snapshot. */
void sched_update_domain(struct sched *s, size_t domain);
/* Applies changes of the hosts' modes. It costs as much as there are domains. */
void sched_update_hosts(struct sched *s);
/* Returns whether two planners with as many hosts, domains and rules count the same capacity and rules. For tests. */
bool sched_states_equal(const struct sched *a, const struct sched *b);

/* ---- one domain */

#define SCHED_PARTS_MAX 8

/* The score of a host, or the first reason that excludes it. */
struct sched_result {
	const char *filter;	       /* the filter that excludes it; NULL: the host can run the domain */
	char why[SCHED_TEXT_MAX];      /* its reason */
	double score;		       /* the sum of the parts; higher is better */
	double parts[SCHED_PARTS_MAX]; /* as sched_score_component_name() names them */
};
/* Returns the name of a part of the score, or NULL after the last one. */
const char *sched_score_component_name(size_t part);
/* Returns the best host for a domain, other than its present one, or SCHED_NOWHERE. results: one per host, or NULL.
 * Ignores the reserve. Cannot fail. */
int sched_place_domain(struct sched *s, size_t domain, struct sched_result *results);
/* Returns the domain and those that a hard rule keeps with it, as far as they run on its host and are not migrating.
 * *ret is borrowed until the next question. */
size_t sched_affinity_group(struct sched *s, size_t domain, const uint32_t **ret);
/* Like sched_place_domain(), for the migration of that whole group. results: one per host. Cannot fail. */
int sched_place_affinity_group(struct sched *s, size_t domain, struct sched_result *results);
/* Returns the name of the filter that excludes the host for the domain, or NULL. */
const char *sched_host_rejection_reason(const struct sched *s, size_t domain, int host);
/* Returns the best host on which the domain can start without using the reserve. SCHED_NOWHERE with *ret_reserve false:
 * no host can run it; true: only the reserve prevents it (sched_check_reserve_with_domain() has the details). Cannot
 * fail. */
int sched_admit_domain(struct sched *s, size_t domain, bool *ret_reserve);

/* ---- the reserve */

/* Packs n domains as the reserve does, but does not move them. They have no host, or one in maintenance. ret_hosts:
 * their new hosts, or SCHED_NOWHERE. */
void sched_pack_domains(struct sched *s, const uint32_t *domains, size_t n, int *ret_hosts);
/* Packs domains without a host as the reserve does. Returns true, with their hosts in ret_hosts, if that starts all
 * that sched_place_domain() would start in this order, and more. Cannot fail. */
bool sched_pack_waiting_domains(struct sched *s, const uint32_t *domains, size_t n, int *ret_hosts);

/* Hosts that are lost at the same time, in ascending order. */
struct sched_loss {
	int hosts[SCHED_RESERVE_MAX];
	uint32_t n;
};
/* A domain that could not restart, and the lost hosts in that case. */
struct sched_gap {
	uint32_t domain;
	struct sched_loss lost;
};
/* Checks whether all HA domains can restart after the loss of any cluster->reserve_hosts hosts, less one for each host
 * in maintenance. All hard rules apply, and the domains of the other hosts stay where they are. ret_gaps (or NULL)
 * receives up to `max` domains, each once. Returns how many cannot restart; 0: the reserve is intact. */
size_t sched_check_failover_reserve(struct sched *s, struct sched_gap *ret_gaps, size_t max);
/* The same as if the domain ran on this host. */
size_t sched_check_reserve_with_domain(struct sched *s, size_t domain, int host, struct sched_gap *ret_gaps,
				       size_t max);

/* ---- plans */

struct sched_step {
	uint32_t domain;
	int from, to;
	uint32_t after; /* the step may start when the first `after` steps of the plan have ended */
	char reason[SCHED_TEXT_MAX];
};
struct sched_plan {
	struct sched_step *steps;
	size_t n_steps;
	struct sched_hosts emptied; /* SCHED_PACK: hosts without domains after the plan */
	double score_before;	    /* SCHED_EVEN: how unequal the hosts are; 0: equal */
	double score_after;
	size_t steps_max;
};
/* Frees the contents of a plan, which can then be used again. */
void sched_plan_clear(struct sched_plan *plan);

/* ---- rules */

/* Returns whether a hard rule excludes the host for the domain, regardless of everything else; why: the rule. */
bool sched_rule_forbids_host(const struct sched *s, size_t domain, int host, char *why, size_t size);
/* Returns whether `who` of a rule includes the domain. */
bool sched_rule_selects_domain(const struct sched_domain *domain, const char *const *who, size_t n);

/* A broken rule. */
struct sched_breach {
	uint32_t rule;
	uint32_t moves; /* domains that must move to repair it */
	char why[SCHED_TEXT_MAX];
};
/* Returns how many rules, hard and soft, are broken. ret (or NULL) receives up to `max`. */
size_t sched_rule_violations(const struct sched *s, struct sched_breach *ret, size_t max);

/* Two hard rules that no placement can satisfy together, even on an empty cluster with all hosts. */
struct sched_conflict {
	uint32_t rule, other; /* the same: the rule conflicts with itself */
	char why[SCHED_TEXT_MAX];
};
/* Returns how many conflicts there are. ret (or NULL) receives up to `max`; the text names the domains. */
size_t sched_find_rule_conflicts(const struct sched *s, struct sched_conflict *ret, size_t max);
