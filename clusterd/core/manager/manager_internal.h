/* Shared by the manager*.c files:
 *   manager.c          the step, which calls the files that decide
 *   manager_propose.c, manager_liveness.c, manager_planner.c: what those have in common
 *   manager_hosts.c    lost and returning hosts
 *   manager_fencing.c  fencing lost hosts
 *   manager_power.c    hosts that are switched off to save power, and on again
 *   manager_volumes.c  unfinished volume work of dead hosts
 *   planner.c          the best host for a domain, by the planner (sched)
 *   manager_domains.c  which domains to start, and which ones must free capacity or leave a host
 *   manager_order.c    the start order
 *   manager_backups.c  runs of backup plans
 *   manager_objectives.c recovery objectives and their restore tests
 *   manager_balance.c  moves by the cluster's policy
 *   manager_drain.c    draining hosts, and bringing their domains back
 *   manager_drain_stop.c domains that a drain saves or shuts down
 *   manager_health.c   the hosts' clocks, networks and probation; evacuating degraded hosts
 *   manager_pace.c     how many concurrent migrations drain a host fastest
 *   manager_roll.c     rolling maintenance */
#pragma once

#include "clusterd/core/manager/fence_sequence.h"
#include "clusterd/core/manager/manager.h"
#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/images/images_internal.h"
#include "clusterd/core/model/migrations/migrations_internal.h"
#include "clusterd/core/model/volumes/volumes_internal.h"
#include "lib/base/hash_table.h"

/* A decision in progress, and the state for which it was made. Each decider needs its own kind and name: two that share
 * them with different states end each other's pause. A refusal shortens all pauses, except those of the kinds
 * "retry..." and "note...". */
struct pending {
	const char *kind; /* a literal */
	char *name;
	uint32_t host; /* for a start or a replica: the node id of the host */
	uint64_t state;
	uint64_t again_ms;
	uint64_t since_ms; /* manager__state_entered_at_ms() */
};

/* Chooses whose turn it is among the domains of a backup plan or a recovery objective. First come those that were not
 * tried for this moment, so that domains which are refused keep none waiting. Then the one whose last run is the
 * oldest, so that none is always left out when the time is short. */
struct turn {
	const char *kind;     /* as in struct pending */
	const char *schedule; /* identifies the plan or objective */
	uint64_t moment;      /* for which the runs are due (wall clock, ms) */
	/* The best so far: */
	const Gantry__Domain *domain;
	const struct pending *pending;
	uint64_t again_ms, last_run_ms;
};

#define NOTE_AGAIN_MS 3600000 /* after which an event about a lasting obstacle is repeated */

#define HOST_ABSENT_MS 2000 /* for a shorter time a host that is lost or about to join can look absent */

struct fence_state {
	char host[LIMIT_NAME_CHARS + 1];
	uint32_t node_id; /* a replacement has the same name, and counts its incarnations anew */
	uint64_t incarnation;
	struct fence_sequence sequence;
	uint64_t lost_ms; /* since when this leader seeks a confirmation; 0: it does not */
	bool confirmed;
	bool switched_off; /* with `confirmed`: it was on until this leader had it switched off */
	bool came_back;	   /* the host was seen alive during the run, so a watchdog's time confirms nothing */
	bool inherited;	   /* from the epoch before, until the first look at its host */
	unsigned wakes;	   /* how often it was switched on again since it went to sleep or was fenced */
	bool powered_on;   /* the last of these has succeeded */
	char text[256];	   /* the confirmation or the last error */
	Gantry__FenceMethod confirmed_by;
};

struct manager {
	uint64_t now_ms, wall_ms, deaf_ms, epoch;
	utc_offset_fn zone;				       /* as in the event */
	uint32_t *members, *synced, *nodes, *answering, *seen; /* sorted */
	size_t n_members, n_synced, n_nodes, n_answering, n_seen;
	uint64_t began_ms; /* its first step */
	uint64_t patience_until_ms, boot_until_ms, formed_ms;
	uint64_t rest_until_ms; /* until then commands cause no decisions about domains */
	bool postponed;		/* a command has arrived during that rest */
	struct manager_returning *returning;
	size_t n_returning;
	struct hash_table pending;  /* owns its items: struct pending, by kind and name */
	uint64_t prune_ms;	    /* when expired ones are removed next */
	struct fence_state *fences; /* sorted by host */
	size_t n_fences;
	struct planner_loads loads; /* the newest ones; owned */
	/* Valid while model_layout_version() and the members stay the same. */
	uint64_t layout;
	const Gantry__Host **watched; /* all hosts except the active members that are online and reach all pools */
	size_t n_watched;
	struct planner *planner; /* NULL: not needed yet */
	/* for the current step */
	struct manager_action *actions;
	size_t n_actions;
	Gantry__Command **commands;
	char **texts;
	size_t n_commands, n_texts;
	bool planner_is_current;
	struct planner *plain_planner; /* of the model alone, without allocations; NULL: not needed yet */
	enum { STORM_UNKNOWN, STORM_NO, STORM_YES } storm;
	struct preemptible {
		const Gantry__Domain *domain;
		size_t next;	   /* on the same host: a position + 1; 0: none */
	} * preemptibles;	   /* NULL: not determined yet */
	size_t *first_preemptible; /* by host, like `next` */
	size_t n_preemptibles;
	uint8_t *first; /* by position: 1 no domain waits for it, 2 some do; 0 and NULL: not determined yet */
	struct {
		uint32_t order;
		const Gantry__Domain *first; /* the domain for which those of this order wait, or NULL */
	} awaited[16];
	size_t n_awaited;
};

/* ---- manager.c */
/* Returns the entry and creates it if necessary. PENDING_NONE is a state that never occurs. */
#define PENDING_NONE UINT64_MAX

/* Returns whether automatic action is off. */
static inline bool manager__is_ha_disarmed(const struct model *m)
{
	return model_is_ha_disarmed(m) && !MUTANT(disarmed_acts);
}

/* Returns whether the cluster has so many waiting domains that their reasons should not name hosts or other domains.
 * Such reasons change often, and each change is a command. */
static inline bool manager__has_many_waiting_domains(const struct model *m)
{
	return m->state->n_hosts > PLANNER_REASONS_MAX;
}

/* Returns whether the cluster has too many hosts to examine all of them for each domain of a roll. */
static inline bool manager__is_huge_cluster(const struct model *m)
{
	return m->state->n_hosts > LIMIT_MEMBERS;
}

static inline bool manager__is_started_by_user(const struct model *m, const Gantry__Domain *d)
{
	return model_task_starts_domain(model_domain_task(m, d));
}

/* Returns whether it is an HA domain that was saved or shut down with its host. */
static inline bool manager__waits_for_its_host(const struct model *m, const Gantry__Domain *d)
{
	return d->ended_by_host && d->ha && d->state == DOM(STOPPED) && !model_domain_task(m, d) &&
	       model_str_empty(d->half_reverted);
}

/* ---- manager_hosts.c */
void manager__decide_host_states(struct manager *mgr, const struct model *m);

/* ---- manager_fencing.c */
void manager__cancel_fencing_of_returned_hosts(struct manager *mgr, const struct model *m);
/* Asks the devices of an online host that is missing. Returns whether they have reported that it is off. */
bool manager__is_awaited_host_off(struct manager *mgr, const struct model *m, const Gantry__Host *h);
/* Handle a host in the states LOST and FENCING. back: it is a synced member. */
void manager__fence_lost_host(struct manager *mgr, const struct model *m, const Gantry__Host *h);
void manager__continue_fencing(struct manager *mgr, const struct model *m, const Gantry__Host *h, bool back);
void manager__on_fence_result(struct manager *mgr, const struct model *m, const struct manager_event *event);

/* ---- manager_power.c */
/* Decides which hosts to switch on or off. loads: new loads have arrived. Hosts are switched off only then. */
void manager__decide_host_power(struct manager *mgr, const struct model *m, bool loads);
/* Returns whether the host could take the domain if it were on, its agent connected and its QEMU probed. */
bool manager__would_fit_once_ready(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				   const Gantry__Host *h);
/* Wakes a host on which the domain would fit, unless one is waking already. Returns false if there is none. */
bool manager__wake_any_host_for_domain(struct manager *mgr, const struct model *m, const Gantry__Domain *d);
/* Handles a host that is asleep but still online. */
void manager__put_host_in_standby(struct manager *mgr, const struct model *m, const Gantry__Host *h);
/* Switches a sleeping host on if it is needed, and handles the result. */
void manager__wake_host(struct manager *mgr, const Gantry__Host *h);
/* Switches a dead host on for which that is due. */
void manager__power_on_fenced_host(struct manager *mgr, const Gantry__Host *h);
/* Returns whether the host was drained to reboot and had to be fenced meanwhile, because half of the voters cannot
 * continue without a fence confirmation. */
bool manager__was_fenced_in_reboot(const Gantry__Host *h);
void manager__on_power_on_result(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				 struct fence_state *f, int rc, const char *text);

/* ---- manager_volumes.c */
void manager__assign_volume_hosts(struct manager *mgr, const struct model *m);
/* Migrates domains away from failed replicas, and begins verifications that are due. */
void manager__maintain_replicas(struct manager *mgr, const struct model *m);

/* ---- manager_backups.c */
void manager__decide_backups(struct manager *mgr, const struct model *m);

/* ---- manager_objectives.c */
void manager__decide_backup_objectives(struct manager *mgr, const struct model *m);

/* ---- manager_networks.c */
void manager__assign_gateways(struct manager *mgr, const struct model *m);

/* ---- manager_domains.c */
void manager__place_waiting_domains(struct manager *mgr, const struct model *m);

/* ---- manager_order.c */
/* Returns a domain of a lower order for which this one has to wait, or NULL. */
const Gantry__Domain *manager__find_start_blocker(struct manager *mgr, const struct model *m, const Gantry__Domain *d);
/* Returns whether there is none; otherwise it proposes the reason for the wait. */
bool manager__passes_start_order(struct manager *mgr, const struct model *m, const Gantry__Domain *d);
/* No domain waits for one that finds no capacity. state: its generation; PENDING_NONE: it has found some. */
struct pending *manager__set_lacks_capacity(struct manager *mgr, const Gantry__Domain *d, uint64_t state);
/* Lets hosts that have rebooted start their domains again, each in its turn. */
void manager__admit_held_domains(struct manager *mgr, const struct model *m);

/* ---- manager_balance.c */
void manager__decide_balance(struct manager *mgr, const struct model *m);
/* Returns whether nothing is in progress and this step has decided nothing. */
bool manager__is_cluster_idle(const struct manager *mgr, const struct model *m);

/* ---- manager_drain.c */
void manager__decide_drains(struct manager *mgr, const struct model *m);
/* Returns whether the drain has moved all domains that can move. ret_who: the others, and why they stay. */
bool manager__only_unmovable_vms_left(struct manager *mgr, const struct model *m, const Gantry__Host *h,
				      struct buf *ret_who);
/* Returns why Domain.home cannot take the running domain any more, whatever its capacity is, in buf; or NULL. */
const char *manager__return_incompatibility(const struct model *m, const Gantry__Domain *d, char *buf, size_t size);

/* ---- manager_drain_stop.c */
/* Saves or shuts down the next domains of a host from which none can migrate. */
void manager__stop_drained_domains(struct manager *mgr, const struct model *m, const Gantry__Host *h);
/* Adds these steps for the domains that have none yet. */
void manager__predict_drain_stops(const struct model *m, struct planner *planner, const struct planner_loads *loads,
				  const Gantry__Host *h, Gantry__CtlPlanned *planned);
void manager__add_plan_step(Gantry__CtlPlanned *planned, const char *action, const Gantry__Domain *d, const char *to,
			    size_t after, const char *why);
bool manager__has_plan_step(const Gantry__CtlPlanned *planned, const Gantry__Domain *d);
/* Returns whether the domain has to wait for work on another one of its group. A host that is going down cannot. */
bool manager__is_group_busy(struct manager *mgr, const struct model *m, const Gantry__Domain *d);
/* Returns whether a drain is shutting the domain down to start it elsewhere, and decides how long that may take. */
bool manager__is_drain_evicting(const struct model *m, const Gantry__Domain *d);

/* ---- manager_health.c. All have to be called once a second. */
void manager__compare_clocks(struct manager *mgr, const struct model *m);
void manager__judge_silent_networks(struct manager *mgr, const struct model *m);
void manager__end_probations(struct manager *mgr, const struct model *m);
void manager__evacuate_degraded_hosts(struct manager *mgr, const struct model *m);

/* ---- manager_pace.c */
/* Returns how many migrations should run concurrently with this host as source or destination. */
unsigned manager__migration_concurrency(const struct manager *mgr, const struct model *m, const char *host);

/* ---- manager_roll.c */
void manager__advance_rolling_maint(struct manager *mgr, const struct model *m);

/* ---- manager_propose.c */
/* Returns since when (monotonic) this leader has seen the object in this state. It must be called in each step;
 * otherwise the time starts again. */
uint64_t manager__state_entered_at_ms(struct manager *mgr, const char *kind, const char *name, uint64_t state);
/* Returns for how long the domain's present generation has been waiting for `what`. */
uint64_t manager__domain_waited_ms(struct manager *mgr, const Gantry__Domain *d, const char *what);
struct pending *manager__get_pending_decision(struct manager *mgr, const char *kind, const char *name);
/* Returns false if an offer would change nothing, so that the caller can save expensive checks. */
bool manager__may_win_turn(const struct turn *turn, uint64_t last_run_ms);
/* Adds a domain that is due to the candidates. last_run_ms: of its last attempt (wall clock); 0: never. */
void manager__offer_turn(struct manager *mgr, struct turn *turn, const Gantry__Domain *d, uint64_t last_run_ms);
/* Returns the chosen domain, which is then no candidate for pause_ms; or NULL. */
const Gantry__Domain *manager__take_turn(struct manager *mgr, const struct turn *turn, uint64_t pause_ms);
/* Returns true if this has not been proposed for this state of the object, or only long ago. */
bool manager__may_propose(struct manager *mgr, const char *kind, const char *name, uint64_t state);
/* The same with a different time until it may be proposed again; UINT64_MAX: never. */
bool manager__may_repeat_decision(struct manager *mgr, const char *kind, const char *name, uint64_t state,
				  uint64_t pause_ms);
/* Proposes a command of this epoch with a reason. The caller fills in its body. */
Gantry__Command *manager__propose(struct manager *mgr, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Records an event "SUBJECT NAME". */
void manager__log_event(struct manager *mgr, Gantry__EventSeverity severity, const char *subject, const char *name,
			const char *kind, const char *text);
struct manager_action *manager__queue_output_action(struct manager *mgr, enum manager_action_type type,
						    const char *reason);
/* Proposes why a waiting or held domain does not start. held: a host has capacity for it. */
void manager__propose_wait_reason(struct manager *mgr, const Gantry__Domain *d, const char *reason, bool held);
/* Proposes to end the domain on its host; it starts again where it can. lost_pool: the reason, or NULL. */
void manager__evict_domain(struct manager *mgr, const Gantry__Domain *d, const char *reason, const char *lost_pool,
			   bool shutdown);

/* ---- manager_liveness.c */
/* Returns whether id is among the sorted ids. */
bool manager__contains_node_id(const uint32_t *ids, size_t n, uint32_t id);
/* Returns whether the host's clusterd is in the group now. A host that lost its power together with the quorum is still
 * online in the model. */
bool manager__is_host_in_membership(const struct manager *mgr, const Gantry__Host *h);
/* Returns whether the host's agent can receive work. */
bool manager__is_host_ready(const struct manager *mgr, const Gantry__Host *h);
/* Compares two node ids for qsort(): -1, 0 or 1. */
int manager__compare_node_ids(const void *a, const void *b);
/* Returns whether neither the clusterd nor the agent of a worker answers. */
bool manager__is_worker_silent(const struct manager *mgr, const Gantry__Host *h);
/* Returns whether the host has been present since the quorum formed. */
bool manager__was_host_seen(const struct manager *mgr, const Gantry__Host *h);
const char *manager__host_loss_reason(const Gantry__Host *h);
/* Returns false if this has been proposed recently. */
bool manager__propose_host_state(struct manager *mgr, const Gantry__Host *h, Gantry__HostState to, const char *reason,
				 const char *confirmation);
/* Proposes a CmdFencePowerOn. */
void manager__propose_fence_power_on(struct manager *mgr, const Gantry__Host *h, bool done, const char *failure);
/* Returns the state to which a result of the fence devices of the host with this name applies, or NULL if the host has
 * been deleted, replaced or has joined again meanwhile. ended: it is the run's last result. */
struct fence_state *manager__fence_state_of_result(struct manager *mgr, const struct model *m, const char *host,
						   bool ended);
/* Returns what is known about fencing the host since it last joined. */
struct fence_state *manager__get_fence_state(struct manager *mgr, const Gantry__Host *h);
/* Returns whether the host's clusterd is in the group, or its corosync in the ring or about to return. If only clusterd
 * crashed or is being upgraded, the host's domains keep running and nothing is decided about them. */
bool manager__is_host_alive(const struct manager *mgr, const Gantry__Host *h);
/* Returns whether the host left the membership in maintenance and no domain runs there or waits for it. It may boot or
 * stay off for any time. */
bool manager__is_down_for_maintenance(const struct model *m, const Gantry__Host *h);
/* Returns NULL unless the host is awaited outside of the ring. */
const struct manager_returning *manager__find_returning_host(const struct manager *mgr, const Gantry__Host *h);
bool manager__is_idle_in_maintenance(const struct model *m, const Gantry__Host *h);

/* ---- manager_planner.c */
/* Proposes the migration of a domain; the planner reserves the capacity. how: the command without domain and
 * destination. attempt: the same one is not proposed again soon. */
void manager__propose_migration(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				const Gantry__Host *to, const Gantry__CmdMigrateStart *how, uint8_t attempt,
				const char *why);
/* The same for each domain of planner_affinity_group(). Returns their number. */
unsigned manager__propose_group_migration(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
					  const Gantry__Host *to, const Gantry__CmdMigrateStart *how, uint8_t attempt,
					  const char *why);
/* Returns whether the domain uses a file or device outside of all pools. Only its last host may have it. */
bool manager__domain_uses_local_files(const Gantry__DomainSpec *spec);
/* Returns whether the domain runs and no other work keeps it from migrating now. */
bool manager__can_request_migration(const struct model *m, const Gantry__Domain *d);
enum obstacle_flags {
	OBSTACLE_FORCED = 1,	/* as with --force */
	OBSTACLE_ONCE_IDLE = 2, /* after the present work on the domain and its volumes */
};
/* Returns why the model would refuse the migration, in buf; or NULL. */
const char *manager__migration_obstacle(const struct model *m, const Gantry__Domain *d, const Gantry__Host *to,
					enum obstacle_flags flags, char *buf, size_t size);
/* Counts the migrations from and to the host that a new one of the leader would follow. 0: it has none at all. */
unsigned manager__count_host_migrations(const struct model *m, const char *host);
/* Returns the planner of this step. */
struct planner *manager__get_planner(struct manager *mgr, const struct model *m);
struct planner *manager__new_planner(const struct manager *mgr, const struct model *m);
void manager__update_planner(struct manager *mgr, const struct model *m);
/* Returns the host of a proposed start that is not applied yet, or NULL. */
const Gantry__Host *manager__proposed_start_host(struct manager *mgr, const struct model *m, const Gantry__Domain *d);
/* Reserves the capacity for it. */
void manager__reserve_start_capacity(struct manager *mgr, const struct model *m, const Gantry__Domain *d,
				     const Gantry__Host *h);
