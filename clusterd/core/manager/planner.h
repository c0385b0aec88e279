/* The planner (clusterd/core/sched) over the model. All code that chooses a host uses it. A planner is a snapshot for
 * the questions of one moment. After a change of the model it must be freed, or follow it (planner_sync_with_model()).
 * Pure.
 *
 * Decisions that are not in the model yet are allocated in the planner, so that it does not assign the same capacity
 * twice.
 */
#pragma once

#include "clusterd/core/model/model.h"
#include "clusterd/core/sched/sched_balance.h"
#include "lib/base/buf.h"
#include "proto/ctl.pb-c.h"

#define PLANNER_REASONS_MAX 8 /* reasons that are listed if no host has capacity */

struct planner;
struct sched;

/* What hosts measured about themselves and their domains. Hosts that have sent nothing are missing. */
struct planner_loads {
	const Gantry__HostSoft *const *hosts;
	size_t n;
};

struct planner_request {
	const char *host;   /* only this one; NULL or "": any */
	const char *prefer; /* this one if possible; with the reason */
	const char *prefer_why;
	const char *exclude[2]; /* not these; with the reasons; NULL or "": none */
	const char *exclude_why[2];
	const Gantry__SavedImage *image; /* the image from which the domain starts; NULL: it boots */
	bool disks_only;      /* only work on disks: no QEMU starts, so it needs no capacity and no rule applies */
	bool roomless;	      /* as if every host had capacity */
	bool to_cordoned;     /* a user wants it there although the host is cordoned */
	bool live;	      /* a migration: the guest keeps running */
	bool replicas_follow; /* a migration: the secondary replicas of its volumes may go to another host first */
	bool keeps_reserve;   /* prefer a host that leaves the reserve intact */
	bool with_group;      /* a migration: the host must also take the rest of planner_affinity_group() */
	/* Returns another reason against a host for the domain or one of its group, for the user and possibly in buf;
	 * or NULL. */
	const char *(*constraint)(const void *data, const struct model *m, const Gantry__Domain *d,
				  const Gantry__Host *h, char *buf, size_t size);
	const void *constraint_data;
};

struct planner *planner_new(const struct model *m);
/* The same with these hosts, by position, in maintenance. */
struct planner *planner_new_without_hosts(const struct model *m, const struct sched_hosts *maintained);
/* The same with a domain that is not in the model yet. */
struct planner *planner_new_with_domain(const struct model *m, const Gantry__Domain *newcomer);
struct planner *planner_free(struct planner *p);
/* The same with the measured loads and the times since each domain was moved (wall_ms: now). absent (or NULL): hosts,
 * by position in the model, that are missing although the model has them online. */
struct planner *planner_new_with_loads(const struct model *m, const struct sched_hosts *absent,
				       const struct planner_loads *loads, uint64_t wall_ms);
/* Plans by this balancing policy instead of the cluster's. */
void planner_set_policy(struct planner *p, Gantry__BalancePolicy policy);
/* Returns what planner_get_scheduler() plans with. Borrowed. */
const struct sched_cluster *planner_get_snapshot(struct planner *p);
size_t planner_count_allocations(const struct planner *p);
/* Takes the allocations back, except the first `keep`. */
void planner_undo_allocations(struct planner *p, size_t keep);
/* Takes all allocations back. */
void planner_forget_allocations(struct planner *p);
/* Takes all allocations back and applies the changes of the domains in MODEL_SET_NEW_TO_PLANNER, which costs far less
 * than a new planner. The loads and the times since moves stay as they were measured. Returns false if more has
 * changed: the planner must be freed then. */
bool planner_sync_with_model(struct planner *p, const struct model *m);
/* Returns whether the two have the same hosts and domains, and the same capacity for them. For tests. */
bool planner_equals(const struct planner *a, const struct planner *b);
/* Returns NULL if the host has sent nothing. */
const Gantry__HostSoft *planner_host_load(const struct planner_loads *loads, const Gantry__Host *h);
/* Returns whether every host has measured long enough to compare them. */
bool planner_has_load_data(const struct model *m, const struct planner_loads *loads);
/* Returns the cluster's balancing policy. */
struct sched_balance planner_balance_policy(const struct model *m);
/* Returns how many rules, hard and soft, are broken now. */
size_t planner_count_rule_violations(const struct planner *p);

/* Returns the best host for a domain of the model, other than its present one, or NULL. ret_reason: why this host, or
 * why none; NULL: no text, which is much faster. */
const Gantry__Host *planner_choose_host(struct planner *p, const Gantry__Domain *d,
					const struct planner_request *request, struct buf *ret_reason);
/* The same for a migration. The host of the domain's secondary replicas is preferred; to another one they go first. */
const Gantry__Host *planner_choose_migration_host(struct planner *p, const Gantry__Domain *d,
						  struct planner_request request, struct buf *ret_reason);
/* Chooses hosts for several running domains by the packing of a failover, and allocates nothing. Domains may be NULL.
 * request: only its constraint. ret_hosts: a host or NULL for each. */
void planner_pack_migrations(struct planner *p, const Gantry__Domain *const *domains, size_t n,
			     struct planner_request request, const Gantry__Host **ret_hosts);
/* Like planner_choose_migration_host(), without a named destination. */
const Gantry__Host *planner_migration_destination(struct planner *p, const Gantry__Domain *d, struct buf *ret_reason);
/* Fills in the destination that the command leaves open, and the reason. Returns false if there is none; ret_refusal:
 * why, for the user. */
bool planner_fill_migration_target(struct planner *p, const Gantry__Domain *d, Gantry__CmdMigrateStart *c,
				   struct buf *ret_refusal);
/* Returns whether nothing except missing capacity keeps the domain from this host. */
bool planner_host_lacks_only_capacity(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h,
				      const struct planner_request *request);
/* Returns whether the cluster has a reserve and would lose it if this domain, or newcomer, started on the host (NULL:
 * on any). ret_refusal: which domain could not restart after which loss. */
bool planner_breaks_failover_reserve(struct planner *p, const Gantry__Domain *d, const char *host,
				     struct buf *ret_refusal);
/* The same if a domain had the size of `grown`, a changed copy of it. Without a host it starts, on `host` unless that
 * is empty. The planner keeps the copy's size. */
bool planner_growth_breaks_reserve(struct planner *p, const Gantry__Domain *grown, const char *host,
				   struct buf *ret_refusal);
/* Returns whether a hard rule keeps the domain from this host; ret_why: the rule. */
bool planner_rule_forbids_host(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h, struct buf *ret_why);
/* Returns whether a rule, new or existing, can hold together with the others. ret_refusal: the conflicting rule and the
 * domain. */
bool planner_is_rule_satisfiable(const struct model *m, const Gantry__PlacementRule *rule, struct buf *ret_refusal);
/* Treats these hosts, by position, as being drained. Returns those that were not, for planner_restore_host_modes(). */
struct sched_hosts planner_assume_drained(struct planner *p, const struct sched_hosts *hosts);
/* Gives these hosts their modes in the model again. */
void planner_restore_host_modes(struct planner *p, const struct sched_hosts *hosts);
/* Treats these hosts, by position, as on and active (on), or as off. */
void planner_simulate_host_power(struct planner *p, const struct sched_hosts *hosts, bool on);
/* Counts the HA domains that could not restart after a loss if these hosts were switched like that. */
size_t planner_count_no_failover_vms(struct planner *p, const struct sched_hosts *hosts, bool on);
/* Returns the planner for the questions of sched.h about several domains, with the constraints of all of them. Hosts,
 * domains and rules have the positions of the model. It is valid as long as p. */
struct sched *planner_get_scheduler(struct planner *p);
/* Reserves capacity for the domain on the host. */
void planner_allocate_domain(struct planner *p, const Gantry__Domain *d, const Gantry__Host *h);
/* Returns the domain and the others on its host that a hard rule keeps with it, except those that are moving already.
 * The array ends with NULL. Owner: caller. */
const Gantry__Domain **planner_affinity_group(struct planner *p, const Gantry__Domain *d);
/* Returns whether the domain is migrating, or has capacity reserved for that. */
bool planner_is_domain_moving(const struct planner *p, const Gantry__Domain *d);
/* Returns the memory of this page size and the vCPUs that are left on a host for a domain. */
void planner_remaining_capacity(const struct planner *p, const Gantry__Host *h, Gantry__HugePages pages,
				uint64_t *ret_memory, uint32_t *ret_vcpus);
