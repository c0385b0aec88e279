/* The simulated world: a clock, hosts that lose power, freeze and thaw, cables, corosync's group, disks that forget
 * what was not synced, agents with their QEMUs, one shared pool with its leases, fence devices, users; and checkers
 * that look on at every step. All of it follows from one seed. What runs in it is the shipped code of both cores:
 * clusterd/core (the whole member: log, model, manager) and agent/core; simulated is only what stands behind their
 * actions.
 *
 *   sim_clock.c    clock, events, chance, trace
 *   sim_world.c    the run
 *   sim_group.c    corosync: rings, configurations, total order, cables
 *   sim_disk.c     the disk under a log
 *   sim_host.c     a host and its clusterd: events in, actions out
 *   sim_worker.c   workers, changes of roles, and their checkers
 *   sim_agent.c    a host's agent: goals in, reports out; agent/core decides
 *   sim_qemu.c     QEMU processes and their guests
 *   sim_migrate.c  the two sides of a migration, with sim_channel.c and sim_post_copy.c
 *   sim_store.c    the shared pool and its leases (the shipped storage/lease.c over a pool in memory, mem_pool.c)
 *   sim_replicas.c   volumes that are on two hosts
 *   sim_async_replicas.c   domains with asynchronous replicas
 *   sim_replica_user.c   the administrator of both
 *   sim_fence.c    power controllers
 *   sim_user.c     users and operators
 *   sim_rules.c    rules that the leader has to mend
 *   sim_faults.c   faults, by profile
 *   sim_scenario.c faults and commands from a script
 *   sim_upgrade.c  a release for another, host by host
 *   sim_disaster.c most hosts are gone for good
 *   sim_harm.c     whether the end of a guest was needed, by the outages that sim_outage.c has seen
 *   sim_check.c    the checkers: docs/internals/simulation.md says what each one proves */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "proto/agent.pb-c.h"
#include "proto/clog.pb-c.h"
#include "proto/model.pb-c.h"

#define SIM_HOSTS_MAX 32
#define SIM_LINKS 2

struct sim;
struct sim_host;
struct sim_agent;  /* sim_agent.c: the agent process, the QEMUs and taps of its host */
struct sim_member; /* sim_host.c: the clusterd process */
struct sim_store;  /* sim_store.c: the pool and the records on it */

/* Things of a host that end: an event that belongs to one is void once it has ended. POWER ends with the host's power,
 * CLUSTERD with its clusterd process, AGENT with its agent process. A QEMU is no such thing: it has an identity of its
 * own. */
enum sim_life { LIFE_POWER, LIFE_CLUSTERD, LIFE_AGENT, LIFE_KINDS };

struct sim_host {
	struct sim *sim;
	uint32_t id;	      /* node id, 1.. */
	char name[16];	      /* "host1" */
	bool powered, frozen; /* frozen: everything of it stops and later goes on */
	bool boots;	      /* it has power, and no processes yet */
	uint64_t life[LIFE_KINDS];
	uint64_t powered_us,
		healthy_us; /* since when it has power; since when nothing is wrong with it (0: something is) */
	uint64_t restarting_until_us; /* its corosync is restarted in an orderly way: no reason to miss the host */
	uint64_t quorum_heard_us;     /* when its agent was last told that there is one */
	uint64_t off_us;	      /* since when it has none, if it has none */
	bool gone;		      /* for good: nothing gives it power (sim_disaster.c) */
	bool given_up;	      /* a person let the others go on without it: it has no place in the cluster any more */
	bool sleeps;	      /* its last fence was to save power */
	bool lied_about;      /* a fence device said "off" although it was on */
	unsigned degraded[2]; /* faults under way, for each of sim_degrading_conditions */
	uint64_t first_degraded_us;	   /* 0: never */
	bool store_cut;			   /* cannot reach the shared pool */
	unsigned nas_outages;		   /* the same, but it reaches the fence devices */
	unsigned unplugged;		   /* faults that separate it from all other hosts */
	unsigned link_failures[SIM_LINKS]; /* of its cable or the switch; 0: it works */
	uint64_t knet_switches_until_us;   /* its corosync has not found the other link yet */
	unsigned disk_failures;		   /* of the disk with its local pools; 0: that works */
	bool worker;			   /* on its disk: it runs no corosync, and its clusterd begins as a worker */
	bool out_of_ring;		   /* the members' corosync.conf does not have it */
	uint64_t memory_bytes;
	double drift; /* of its clocks: 1.0 is true */
	int64_t wall_skew_ms;
	uint32_t max_level;	   /* the feature level of its programs */
	bool put_back;		   /* it had a newer release before */
	struct sim_member *member; /* sim_host.c: its clusterd and disk */
	struct sim_agent *agent;
	struct sim_port *port; /* sim_group.c: its corosync */
};

/* ---- options and results ------------------------------------------------------ */

enum sim_fault {
	FAULT_POWER_LOSS,
	FAULT_ALL_DOWN,
	FAULT_FROZEN_HOST,
	FAULT_PARTITION,
	FAULT_ONE_WAY,
	FAULT_FLAP,
	FAULT_COROSYNC_CRASH,
	FAULT_COROSYNC_RESTART,
	FAULT_CLUSTERD_CRASH,
	FAULT_CLUSTERD_HUNG,
	FAULT_AGENT_CRASH,
	FAULT_AGENT_HUNG,
	FAULT_ROLLING_RESTART,
	FAULT_SLOW_DISK,
	FAULT_FULL_DISK,
	FAULT_LOST_DISK,
	FAULT_CLOCK,
	FAULT_FENCE_SLOW,
	FAULT_FENCE_FAILS,
	FAULT_FENCE_LIES,
	FAULT_QEMU_CRASH,
	FAULT_QEMU_HANG,
	FAULT_QEMU_START_FAILS,
	FAULT_STORE_CUT,
	FAULT_MIGRATION_DEATH,	 /* one of those who take part in a migration dies in the middle of it */
	FAULT_DEAD_LINK,	 /* one of the two cluster links, of a host or of all */
	FAULT_NETWORK_GAP,	 /* of one host */
	FAULT_SWITCH_REBOOT,	 /* of all */
	FAULT_PARTIAL_PARTITION, /* hosts lose each other, and the others reach them */
	FAULT_DIRECT_CUT,	 /* the same for the connections between clusterds alone */
	FAULT_STALLED_DISK,	 /* each sync of the log takes seconds */
	FAULT_NAS_OUTAGE,	 /* for all hosts, which do not notice its end at the same time */
	/* Only with replicas. The first four hit the disk with the host's local pools. */
	FAULT_REPLACED_DISK,
	FAULT_BLANK_IMAGES, /* it is replaced, and somebody creates empty files with the names of the images */
	FAULT_ROLLED_BACK_DISK,
	FAULT_FAILING_DISK,
	FAULT_CLOCK_JUMP,    /* the wall clock is wrong for a while */
	FAULT_REPLICA_CRASH, /* of each gantry-replica of the host */
	FAULT_DEGRADED,	     /* with --conditions: its system disk is nearly full, or its memory is short */
	FAULT_KINDS
};
extern const char *const sim_fault_names[FAULT_KINDS];

struct sim_planned_fault {
	enum sim_fault kind;
	unsigned host;
	uint64_t at_us, for_us; /* whole milliseconds; at_us counts from the end of the set-up */
	uint32_t variant; /* the seed of its details: which cables, which QEMU, under load or not. 0: the plain form */
};

#define SIM_TAIL_LINES 64
/* The last lines of a trace, for a run that is told only if it fails. */
struct sim_tail {
	char lines[SIM_TAIL_LINES][400];
	size_t next;
};

struct sim_options {
	uint64_t seed;
	unsigned hosts, domains, minutes;
	unsigned workers;    /* the last hosts begin as workers */
	bool roles;	     /* hosts are promoted and demoted */
	unsigned post_copy;  /* one migration in so many goes over to it; 0: none */
	bool volumes;	     /* users make and delete volumes all the time */
	bool drains;	     /* one host after the other is maintained */
	bool conditions;     /* hosts are degraded for a while, again and again */
	bool balance;	     /* rules come and go, and the leader mends them */
	bool power;	     /* and hosts that are not needed are switched off */
	bool backups;	     /* a user backs up domains */
	bool replicas;	     /* every second domain has a volume that is on two hosts */
	bool async_replicas; /* every fourth domain has a local disk, and an asynchronous replica */
	bool disaster;	     /* at the end of the faults most hosts are gone for good */
	bool watchdogs;	     /* every second host has one */
	bool defaults;	     /* no watchdog, no post-copy, and nobody changes a setting or an HA policy */
	bool real_timings;   /* boots take minutes, faults are rarer and longer, and some guests are large */
	const struct sim_profile *profile;
	bool extra_draw; /* each corosync draws one more number: tests that the streams are independent */
	bool trace;
	struct sim_tail *tail;		     /* the trace goes here; NULL: to standard output */
	const struct sim_scenario *scenario; /* its faults replace those of the seed; may be NULL */
};

struct sim_result {
	char violation[512]; /* empty: none; the invariant's name, a colon, what was seen */
	uint64_t faults[FAULT_KINDS];
	uint64_t hash, simulated_ms;
	/* what happened: a run in which nothing did proves nothing */
	uint64_t commands, acknowledged, retries, epochs, snapshots, fences, failovers, halves, starts, migrations,
		migrations_done, migrations_aborted, post_copies, recoveries, balanced, evacuated, slept, rounds,
		promotions;
#define SIM_COUNTERS ((sizeof(struct sim_result) - offsetof(struct sim_result, commands)) / sizeof(uint64_t))
};

/* ---- sim_clock.c, sim_world.c ------------------------------------------------- */

typedef void (*sim_fn)(struct sim *s, struct sim_host *h, uint64_t arg, void *p);

struct sim_event;

/* A stream of random numbers. Each component has its own, so that one more draw there changes no other component's. */
struct sim_rng {
	uint64_t state;
};

/* Add new ones at the end: a stream is derived from the seed and this number. */
enum sim_component {
	RNG_FAULTS,
	RNG_USER,
	RNG_ROLES,
	RNG_UPGRADE,
	RNG_DISASTER,
	RNG_HOST,
	RNG_CLUSTERD,
	RNG_RING,
	RNG_COROSYNC,
	RNG_LINK,
	RNG_LINK_FAULT,
	RNG_DISK,
	RNG_AGENT,
	RNG_QEMU,
	RNG_QMP,
	RNG_POOL,
	RNG_REPLICA,
	RNG_BACKUP,
	RNG_FENCE,
	RNG_ASYNC_REPLICA,
	RNG_REPLICA_FAULTS,
	RNG_CONDITION_FAULTS,
	RNG_DEAD_LINKS,
	RNG_GUEST_SIZE,
	RNG_OUTAGES,
	RNG_COMPONENTS
};

struct sim {
	uint64_t disarmed_us; /* when automatic action was switched off last */
	struct sim_options o;
	struct sim_result *r;
	struct sim_rng rng[RNG_COMPONENTS][SIM_HOSTS_MAX + 1];
	uint64_t now_us, seq;
	struct sim_event *heap;
	size_t n_heap, cap_heap;
	struct sim_event *parked; /* of frozen hosts */
	size_t n_parked, cap_parked;
	struct sim_host host[SIM_HOSTS_MAX + 1]; /* [1..o.hosts] */
	struct sim_store *store;
	struct sim_replicas *replicas; /* NULL: there are none */
	struct sim_asyncs *asyncs;     /* likewise */
	uint64_t log_end;	       /* the newest command that anybody has applied */
	uint64_t recovered_at;	       /* the first command that a recovery has lost; 0: there was no recovery */
	bool quiet;		       /* the faults are over */
	unsigned switch_reboots;       /* under way */
	struct buf *unread;	       /* lines of the trace for a scenario's conditions, each with its NUL; or NULL */
	/* each module's own */
	struct sim_group *group;
	struct sim_links *links;
	struct sim_workers *workers;
	struct sim_users *users;
	struct sim_shot *shots; /* commands of bursts without an answer */
	uint64_t last_shot;
	struct sim_faults *faults;
	struct sim_disaster *disaster;
	struct sim_checks *checks;
	struct sim_harm *harm;
	struct sim_outages *outages;
	struct sim_fences *fences;
	struct sim_domain_checks *domain_checks;
	/* sim_rules.c: the two that a hard rule keeps apart, and since when each has been where it is */
	struct {
		char host[32];
		uint64_t since_us;
	} pair[2];
};

/* Only the scenario acts: no random users, upgrades or failures. The seed still chooses all latencies. */
static inline bool sim_is_scripted(const struct sim *s)
{
	return s->o.scenario && !s->o.minutes;
}

/* How long the memory of a guest needs over the network. Without real timings its size does not matter. */
static inline uint64_t sim_copy_us(const struct sim *s, uint64_t memory_bytes)
{
	return s->o.real_timings ? (memory_bytes >> 30) * 400000 : 0;
}

/* Returns the memory of the domain with this number. */
uint64_t sim_domain_bytes(const struct sim *s, unsigned domain);

/* instance: the host's id or the user's number; 0 if the world has only one. */
struct sim_rng sim_rng_derive(uint64_t seed, enum sim_component component, unsigned instance);
struct sim_rng *sim_rng(struct sim *s, enum sim_component component, unsigned instance);
/* Returns a new stream, for one draw from the parent. */
struct sim_rng sim_rng_split(struct sim_rng *parent);
uint64_t sim_random(struct sim_rng *rng, uint64_t below);
uint64_t sim_random_between(struct sim_rng *rng, uint64_t low, uint64_t high); /* both included */
bool sim_chance(struct sim_rng *rng, double p);
/* Only for --trace or a scenario is the text made; cheap otherwise. Everything that happens should be told once, in
 * words. */
#define sim_is_traced(s) ((s)->o.trace || (s)->unread)
#define sim_trace(s, ...) (sim_is_traced(s) ? sim_log(s, __VA_ARGS__) : (void)0)
void sim_log(struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Goes into the hash of the run, by which two runs of a seed are compared. */
void sim_hash(struct sim *s, uint64_t what);
/* The first one ends the run. invariant: a name of docs/internals/simulation.md ("two-writers"). */
void sim_violation(struct sim *s, const char *invariant, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* fn in `us` from now. With a host, the event is void once that life of it has ended (p is then given to drop(), if not
 * NULL), and waits while the host is frozen. h NULL: of the world. */
void sim_run(const struct sim_options *o, struct sim_result *r);
/* Lets the world go on until then (microseconds), or to the first violation. */
void sim_run_until(struct sim *s, uint64_t us);
/* Runs the next event. False: none is due until then, or there was a violation. */
bool sim_run_event(struct sim *s, uint64_t until_us);
void sim_resume_deferred_events(struct sim *s, struct sim_host *h); /* its parked events go on */
void sim_schedule(struct sim *s, uint64_t us, struct sim_host *h, enum sim_life life, sim_fn fn, uint64_t arg, void *p,
		  void (*drop)(void *));
/* Drops all events there are, with their memory. */
void sim_events_drop(struct sim *s);
struct sim_host *sim_host_by_name(struct sim *s, const char *name);
/* The host's own clocks, ms: monotonic (since boot) and wall. */
uint64_t sim_clock_ms(const struct sim *s, const struct sim_host *h);
uint64_t sim_wall_ms(const struct sim *s, const struct sim_host *h);

/* ---- sim_group.c: cables -------------------------------------------------------- */
/* A packet sent now from one to the other arrives (both have power, no cable is cut in that direction), if it takes a
 * link that works. One always does. */
bool net_reaches(const struct sim *s, const struct sim_host *from, const struct sim_host *to);
/* Processes of the two hosts can exchange data now. */
static inline bool sim_hosts_can_talk(const struct sim *s, const struct sim_host *h, const struct sim_host *other)
{
	return other->powered && !other->frozen && net_reaches(s, h, other) && net_reaches(s, other, h);
}
static inline bool sim_link_works(const struct sim_host *a, const struct sim_host *b, unsigned link)
{
	return !a->link_failures[link] && !b->link_failures[link];
}
/* The host and the shared pool (and the fence devices) reach each other. */
bool net_reaches_store(const struct sim *s, const struct sim_host *h);
static inline bool host_reaches_pool(const struct sim *s, const struct sim_host *h)
{
	return !h->nas_outages && net_reaches_store(s, h);
}

/* ---- sim_host.c: what an agent and a power controller ask of a host ---------------- */
/* The agent says what is, on its connection to clusterd. Taken over. */
void host_agent_report(struct sim *s, struct sim_host *h, Gantry__AgentReport *report);
void host_power_off(struct sim *s, struct sim_host *h, const char *why);
void host_power_on(struct sim *s, struct sim_host *h);
/* As its own agent asks for it: soon. */
void host_reboot(struct sim *s, struct sim_host *h);
/* The answer of a fence run that `by`'s clusterd asked for. rc 0: text is the confirmation. */
void host_fence_reply(struct sim *s, struct sim_host *by, const char *target, int rc, const char *text, bool by_time);
/* Every second host has a watchdog, as its second fence device. */
bool host_has_watchdog(const struct sim_host *h);
bool host_has_power_control(const struct sim_host *h); /* one host of some clusters has its watchdog only */
void watchdog_feed(struct sim *s, const struct sim_host *h, bool quorate_once);
void watchdog_disarm(struct sim *s, const struct sim_host *h);

/* ---- sim_agent.c ------------------------------------------------------------------ */
void agent_start(struct sim *s, struct sim_host *h);	  /* the process begins; QEMUs that run are found again */
void agent_stop(struct sim *s, struct sim_host *h);	  /* the process dies; QEMUs go on */
void agent_power_lost(struct sim *s, struct sim_host *h); /* with all QEMUs */
void agent_hang(struct sim *s, struct sim_host *h, bool hung);
void agent_connected(struct sim *s, struct sim_host *h, bool connected); /* its clusterd came or went */
void agent_take_goals(struct sim *s, struct sim_host *h, const Gantry__AgentGoals *goals);
void agent_take_quorum(struct sim *s, struct sim_host *h, bool quorate, uint64_t epoch);
bool agent_is_running(const struct sim_host *h);
/* It would answer a probe now, and say so. */
bool agent_keeps_domains(const struct sim *s, const struct sim_host *h);
/* The reply of a running agent to NODE_ACTION_PROBE_AGENT; NULL: it hangs. Owner: caller. */
Gantry__AgentHello *agent_reply_to_hello(struct sim *s, struct sim_host *h, const struct sim_host *sender,
					 const Gantry__AgentHello *hello);
void agent_free(struct sim *s, struct sim_host *h);

/* ---- sim_qemu.c: for faults, users and checkers ------------------------------------- */
enum qemu_phase { QEMU_STARTING, QEMU_RUNNING, QEMU_PAUSED, QEMU_INCOMING, QEMU_COMPLETE, QEMU_DEAD };
struct sim_qemu {
	struct sim_qemu *next; /* of its host */
	struct sim_host *host;
	uint64_t serial; /* which process: never used again */
	char uuid[37];
	char name[32];
	uint64_t generation; /* that it was started for */
	uint64_t task_id;    /* of an incoming migration */
	enum qemu_phase phase;
	bool hung; /* answers no QMP */
	uint64_t started_us;
};
struct sim_qemu *qemu_first(const struct sim_host *h);
/* How many fault kinds need a victim: crash or hang one that runs somewhere; false if there is none. */
bool qemu_fault_crash(struct sim *s, const struct sim_host *from, uint64_t which);
bool qemu_fault_hang(struct sim *s, const struct sim_host *from, uint64_t which, uint64_t for_us);
void qemu_fault_starts_fail(struct sim *s, struct sim_host *h, uint64_t for_us);
/* A guest of its own accord: shuts down (poweroff) or panics. */
bool qemu_stop_guest(struct sim *s, const char *uuid, bool panic);
void qemu_stop_random_guest(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m);

/* ---- sim_store.c ---------------------------------------------------------------------- */
void log_store_new(struct sim *s);
void store_free(struct sim *s);
/* Returns whether a volume of the domain was deleted before a recovery, which may have lost that command. */
bool store_has_forgotten_deletion(struct sim *s, const Gantry__DomainSpec *spec);

/* ---- sim_replicas.c, sim_async_replicas.c ------------------------------------------------ */
#define SIM_REPLICAS_POOL "vms2" /* after the shared pool by name */
#define SIM_LOCAL_POOL "vms3"
enum disk_damage { DAMAGE_MISSING, DAMAGE_EMPTY, DAMAGE_ROLLED_BACK };

static inline const char *disk_damage_to_string(enum disk_damage damage)
{
	return damage == DAMAGE_MISSING ? "gone" : damage == DAMAGE_EMPTY ? "replaced by an empty one" : "rolled back";
}

static inline bool data_disk_fails(const struct sim_host *h)
{
	return h->disk_failures > 0;
}

void replicas_free(struct sim *s);
void async_replicas_free(struct sim *s);
void replicas_kill_processes(struct sim *s, const struct sim_host *h);
/* Damages the host's images, and kills the processes that have them open. */
void replicas_damage(struct sim *s, struct sim_host *h, enum disk_damage damage, struct sim_rng *rng);
void async_replicas_damage(struct sim *s, struct sim_host *h, enum disk_damage damage);
/* An administrator puts back each damaged image without which a volume cannot recover. */
void replicas_restore_last_images(struct sim *s);
void async_replicas_restore_last_images(struct sim *s);
/* m: the newest state that anybody has. done: the command that led to it; NULL if that was refused. */
void replicas_check_committed(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *done);
void async_replicas_check_committed(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *done);
/* m: the last state. */
void replicas_check_converged(struct sim *s, const Gantry__ClusterModel *m);
void async_replicas_check_converged(struct sim *s, const Gantry__ClusterModel *m);

/* ---- sim_replica_user.c ------------------------------------------------------------------ */
#define USER_OF_REPLICAS 5
/* Beside the volume that has the leases. */
bool sim_domain_has_replicas(const struct sim *s, unsigned domain);
/* Instead of that volume. */
bool sim_domain_has_local_disk(const struct sim *s, unsigned domain);
/* These give the command its body, and return it. */
Gantry__Command *sim_local_pool_command(const char *name, unsigned replicas, Gantry__Command *c);
Gantry__Command *sim_replica_timeout_command(Gantry__Command *c);
Gantry__Command *sim_replication_command(const Gantry__Domain *d, const char *host, Gantry__Command *c);
/* Returns what that user wants next, without its sender; NULL: nothing. */
Gantry__Command *sim_random_replica_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m);

/* ---- sim_migrate.c ---------------------------------------------------------------------- */
/* A task that is between two stages somewhere, 0 if none; its two hosts. For FAULT_MIGRATION_DEATH. */
uint64_t migration_in_progress(struct sim *s, struct sim_host **ret_source, struct sim_host **ret_destination);

/* ---- sim_fence.c -------------------------------------------------------------------------- */
void fences_new(struct sim *s);
void fences_free(struct sim *s);
/* `by`'s clusterd runs the fence devices of target (asked: a person wants it), or asks them whether it is off already
 * (look): answered by host_fence_reply(), unless cancelled. */
/* The way back: its power controller switches it on. */
void fence_switch_on(struct sim *s, struct sim_host *by, const char *target);
void fence_run(struct sim *s, struct sim_host *by, const char *target, bool requested, bool check_only);
void fence_cancel_runs(struct sim *s, struct sim_host *by, const char *target); /* NULL: all */
enum fence_mood { FENCE_WORKS, FENCE_SLOW, FENCE_FAILS, FENCE_LIES };
void fence_set_fault_mode(struct sim *s, struct sim_host *target, enum fence_mood mood);

/* ---- sim_group.c: corosync ------------------------------------------------------------------- */
void group_port_new(struct sim_host *h);
void group_new(struct sim *s);
void group_free(struct sim *s);
/* The corosync process of a host begins or ends; its clusterd joins or leaves the process group. */
void group_set_corosync_running(struct sim *s, struct sim_host *h, bool up);
/* It is ended in an orderly way: the others are told, and wait for no token. False: they were not, as the ring missed a
 * token just then. */
bool group_stop_corosync(struct sim *s, struct sim_host *h);
void group_join(struct sim *s, struct sim_host *h);
void group_leave(struct sim *s, struct sim_host *h);
void group_send(struct sim *s, struct sim_host *h, const uint8_t *data, size_t len);
void group_schedule_delivery(struct sim *s, struct sim_host *h); /* it goes on after a hang or a freeze */
void group_report_ring(struct sim *s, struct sim_host *h);
void group_changed(struct sim *s, uint64_t detect_us); /* something of it changed: looked at after so long; what is lost
							  is noticed when the token is missed */
void group_cut_link(struct sim *s, const struct sim_host *from, const struct sim_host *to, bool cut);
void group_heal_links(struct sim *s);
bool group_is_corosync_running(const struct sim_host *h);
bool group_is_connected(const struct sim_host *h); /* its corosync runs and its clusterd is in the group */
/* A quorum device's vote: for the ring of the lowest node id that it reaches, if the host was told of this ring. */
bool group_has_qdevice_vote(const struct sim *s, const struct sim_host *h);
/* In the same ring now, as corosync sees it. */
bool group_same_ring(const struct sim_host *a, const struct sim_host *b);

/* ---- sim_link.c: connections between clusterds ---------------------------------------------- */
void links_new(struct sim *s);
void links_free(struct sim *s);
void links_poll(struct sim *s, struct sim_host *h); /* h connects to those that it misses; at each tick */
/* kernel_runs: only the process has ended. */
void links_process_ended(struct sim *s, struct sim_host *h, bool kernel_runs);
void link_send(struct sim *s, struct sim_host *from, uint32_t to, const uint8_t *data, size_t len);
/* A firewall stops the connection of two members. */
void link_block(struct sim *s, const struct sim_host *a, const struct sim_host *b, uint64_t for_us);
/* The same between a worker and a member. */
void worker_link_connect(struct sim *s, struct sim_host *worker, const Gantry__Host *known);
void worker_link_close(struct sim *s, struct sim_host *worker, struct sim_host *member);
void worker_link_send(struct sim *s, struct sim_host *from, uint32_t to, const uint8_t *data, size_t len);

/* ---- sim_worker.c ----------------------------------------------------------------------------- */
struct node;
void workers_new(struct sim *s);
void workers_free(struct sim *s);
void workers_begin(struct sim *s);
/* Returns the host as a command names it. The caller owns it. */
Gantry__Host *sim_host_entry(const struct sim_host *h);
void worker_begin(struct sim *s, struct sim_host *h);
/* The host's disk gets the members of its model. */
void worker_save_members(struct sim *s, struct sim_host *h);
/* Returns the host that proposes a user's command that was sent to h: a worker forwards it. NULL: there is none. */
struct sim_host *worker_forward_request(struct sim *s, struct sim_host *h);
void worker_change_role(struct sim *s, struct sim_host *h, bool worker);
/* What the checkers have to know: a clusterd handles an event; a member has got a message of the worker, or has seen
 * its connection closed. */
void worker_record_step(struct sim *s, const struct sim_host *h);
void worker_record_contact(struct sim *s, const struct sim_host *worker);
void worker_record_disconnect(struct sim *s, const struct sim_host *member, const struct sim_host *worker);
/* Returns false if the member was promoted after the worker's last contact, and the network separates the worker from
 * all hosts that it could ask. */
bool worker_can_know_member(const struct sim *s, const struct sim_host *worker, const struct sim_host *member);
/* The worker tells its agent that it has a quorum; gives it goals. */
void check_lease(struct sim *s, const struct sim_host *h);
void check_worker_goals(struct sim *s, const struct sim_host *h);
/* A command that nobody has applied before. of_now: it was decided in the present epoch. */
void check_workers(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Command *cmd, bool of_now);

/* ---- sim_disk.c ------------------------------------------------------------------------------- */
#define SIM_DISK_KEPT 400 /* entries behind a snapshot: few, so that snapshots are sent */
enum disk_mood { DISK_WORKS, DISK_SLOW, DISK_FULL, DISK_STALLED };
struct sim_disk;
struct clog_disk_batch;
struct clog_disk_state;
struct buf;
typedef void (*disk_done_fn)(struct sim *s, struct sim_host *h, bool snapshot, uint64_t serial_or_index, int rc);
struct sim_disk *disk_new(disk_done_fn done);
void disk_free(struct sim_disk *d);
void disk_write(struct sim *s, struct sim_host *h, struct sim_disk *d, const struct clog_disk_batch *b);
void disk_snapshot(struct sim *s, struct sim_host *h, struct sim_disk *d, uint64_t index, uint64_t epoch,
		   const uint8_t *data, size_t len, const uint32_t *voters, size_t n_voters);
/* The process or the power is gone: some of what was under way got there, in order, the rest did not. */
void disk_interrupt_writes(struct sim *s, const struct sim_host *h, struct sim_disk *d);
void disk_lose_log(struct sim_disk *d); /* the file is corrupt: set aside, begun anew, marked as lost */
void disk_set_fault_mode(struct sim_disk *d, enum disk_mood mood);
bool disk_is_stalled(const struct sim_disk *d);
/* Returns whether a write of the present clusterd has found it full. */
bool disk_refuses_writes(const struct sim_disk *d);
/* Why no clusterd would begin with what is there, as it looks at it (check_state() of log_db.c); NULL: it would. */
const char *disk_find_corruption(const struct sim_disk *d);
/* What is there, as copies for clog_new(). False: nothing but an empty log. */
bool disk_load(const struct sim_disk *d, struct clog_disk_state *ret, struct buf *ret_snapshot, bool *ret_forgetful);
void disk_mark_log_incomplete(struct sim_disk *d);
bool disk_is_log_incomplete(const struct sim_disk *d);
bool disk_is_ahead(const struct sim_disk *a, const struct sim_disk *b); /* the log of a ends later */

/* ---- sim_host.c: the rest ------------------------------------------------------------------------ */
void host_new(struct sim *s, struct sim_host *h);
void host_free(struct sim *s, struct sim_host *h);
struct node *host_node(const struct sim_host *h);	    /* NULL: its clusterd does not run */
bool host_clusterd_is_responsive(const struct sim_host *h); /* runs, not hung, not frozen */
struct sim_disk *host_disk(const struct sim_host *h);
void host_clusterd_start(struct sim *s, struct sim_host *h);
void host_clusterd_stop(struct sim *s, struct sim_host *h);
void host_clusterd_hang(struct sim *s, struct sim_host *h, bool hung);
void host_agent_start(struct sim *s, struct sim_host *h);
void host_agent_stop(struct sim *s, struct sim_host *h);
void host_freeze(struct sim *s, struct sim_host *h);
void host_thaw(struct sim *s, struct sim_host *h);
/* For the group: what corosync delivers. */
void host_on_view(struct sim *s, struct sim_host *h, uint64_t id, const uint32_t *members, size_t n);
/* ended: who has left it in an orderly way. */
void host_on_ring(struct sim *s, struct sim_host *h, const uint32_t *nodes, size_t n, const uint32_t *ended,
		  size_t n_ended);
void host_on_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len,
		     const Gantry__ClogMessage *read);
/* For the direct connections. */
void host_on_link(struct sim *s, struct sim_host *h, uint32_t node_id, bool up);
void host_on_direct_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len,
			    const Gantry__ClogMessage *read);
void host_on_worker_link(struct sim *s, struct sim_host *h, uint32_t node_id, bool up, bool closed);
void host_on_worker_message(struct sim *s, struct sim_host *h, uint32_t sender, const uint8_t *data, size_t len);
/* healthy_us is kept up here: called by whatever makes or ends a fault of the host. */
void host_mark_unhealthy(struct sim *s, struct sim_host *h);

/* ---- sim_user.c ------------------------------------------------------------------------------------- */
void users_new(struct sim *s);
void users_free(struct sim *s);
/* Makes the cluster: hosts, fence devices, pool, volumes, domains. False: it did not come up in time. */
bool users_set_up(struct sim *s);
/* Host 1 makes the domains alone, and the others join with its snapshot: of many, this takes much less time. */
static inline bool users_create_before_join(const struct sim *s)
{
	return s->o.domains >= 200;
}
void users_begin(struct sim *s);
/* ---- sim_rules.c: gives the command its body; NULL, and it is freed: none is wanted now. The model has domains. */
Gantry__Command *sim_random_rule_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m,
					 Gantry__Command *c);
/* The same for templates and clones; no: a number that no other wish has. NULL: none now, and c is freed. */
Gantry__Command *sim_random_clone_command(struct sim_rng *rng, const Gantry__ClusterModel *m, unsigned no,
					  Gantry__Command *c);
/* A small domain without disks that may be undefined at any time. */
Gantry__DomainSpec *sim_spare_spec(const char *name, unsigned no);
/* ---- sim_backup.c: what the user of --backups wants next, without its sender */
#define USER_OF_BACKUPS 4
Gantry__Command *sim_random_backup_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m);
Gantry__HaPolicy *sim_random_policy(struct sim_rng *rng, bool leased); /* the caller's */
/* DESIGN's seventh invariant: the leader breaks no rule by what it places or moves. After each command. */
void check_host_standby(struct sim *s, const Gantry__ClusterModel *m, const char *host);
extern const Gantry__ConditionType sim_degrading_conditions[2];
/* Fills in a command that lets the leader evacuate hosts within the short faults. */
Gantry__Command *sim_evacuation_setting_command(Gantry__Command *c);
/* Fills in a command that lets most faults outlast the grace time of a fence. */
Gantry__Command *sim_short_grace_command(Gantry__Command *c);
/* Checks a migration that has just been created. */
void check_migration_health(struct sim *s, const Gantry__ClusterModel *m, const Gantry__Task *task, uint64_t time_ms);
/* How long ago the command was decided: h may apply it much later. */
uint64_t sim_command_age_us(const struct sim *s, const struct sim_host *h, const Gantry__Command *cmd);
void check_rules(struct sim *s, const struct sim_host *h, const Gantry__ClusterModel *m, const Gantry__Command *cmd);
/* Whether this host could take it now; NULL: any. */
bool sim_has_capacity(const Gantry__ClusterModel *model, const Gantry__Domain *d, const char *host);
/* The only hosts that could take it have the one that it must not be with. */
bool rule_blocks_start(const Gantry__ClusterModel *m, const Gantry__Domain *d);
/* ---- sim_user.c */
void users_host_gone(struct sim *s, struct sim_host *h); /* its clusterd died: what was asked there has no answer */
/* What the operator of --drains wants next, without its sender; NULL: nothing. */
Gantry__Command *maintenance_random_command(struct sim *s, struct sim_rng *rng, const Gantry__ClusterModel *m);
void users_stop(struct sim *s);	 /* no new wishes; what is under way is ended */
void users_check(struct sim *s); /* every acknowledged command is in the log, once */

/* ---- sim_scenario.c */
void trace_command(struct sim *s, const Gantry__Command *c, const Gantry__CommandResult *result);

/* ---- sim_burst.c */
void burst_send(struct sim *s, struct sim_rng *rng, struct sim_host *h, unsigned n);
/* Forgets the commands that this host has not answered; NULL: any host. */
void bursts_end(struct sim *s, const struct sim_host *h);

/* ---- sim_faults.c ------------------------------------------------------------------------------------- */
struct sim_profile {
	const char *name;
	double per_s; /* faults a simulated second */
	unsigned weight[FAULT_KINDS];
};
const struct sim_profile *faults_profile(const char *name);
const char *faults_profile_names(void);
void faults_new(struct sim *s);
void faults_free(struct sim *s);
void faults_heal_all(struct sim *s);
/* Returns the number of faults that the seed gives. The caller owns the list. */
size_t faults_plan(const struct sim_options *o, struct sim_planned_fault **ret);
/* The fault begins now. It must stay valid for the whole run. */
void fault_inject(struct sim *s, const struct sim_planned_fault *f);

/* ---- sim_upgrade.c ------------------------------------------------------------------------------------- */
bool upgrade_is_enabled(const struct sim *s);
void upgrades_new(struct sim *s);
void upgrades_end(struct sim *s); /* who has not got the present release yet gets it */
void check_node_stop_allowed(struct sim *s, const struct sim_host *h, const char *why);
void check_level_settled(struct sim *s);

/* ---- sim_disaster.c ------------------------------------------------------------------------------------ */
void disaster_inject(struct sim *s);
/* gone: a bit a host. False: no member would be left, or there was a disaster before. */
bool disaster_inject_on_hosts(struct sim *s, uint64_t gone);
void disaster_free(struct sim *s);

/* ---- sim_check.c: the log -------------------------------------------------------------------------------- */
struct node_action;
void checks_new(struct sim *s);
void checks_free(struct sim *s);
void check_applied(struct sim *s, struct sim_host *h, const struct node_action *a);
void check_goals(struct sim *s, const struct sim_host *h);
/* Returns for how long a command has been committed that the host lacks; 0: it has all. */
uint64_t host_apply_lag_us(const struct sim *s, const struct sim_host *h);
/* A client was told that it is done. */
void check_acknowledged(struct sim *s, const char *client, uint64_t seq, uint64_t log_index);
void check_member_began(struct sim *s, struct sim_host *h); /* a clusterd process: it applies from its snapshot on */
/* A person lets the rest of the cluster go on: where its log parts from what was known, it is the truth from then on.
 */
void checks_recovering(struct sim *s);
/* Returns a number that grows with each step of the rolling maintenance; 0: none is running. */
uint64_t check_roll_progress(const struct sim *s);
/* Returns the number of hosts that are being drained, plus that of their domains. */
size_t count_drain_work_left(const struct sim *s);
size_t count_running_migrations(const struct sim *s); /* with the queued ones */
/* Returns whether a save or a restore makes progress. */
bool images_are_in_transfer(const struct sim *s);
bool is_balancing_under_way(const struct sim *s);
void check_converged(struct sim *s);

/* ---- sim_harm.c ----------------------------------------------------------------------------------------- */
struct model;
void harm_new(struct sim *s);
void harm_free(struct sim *s);
/* A command has succeeded that nobody had applied before. */
void harm_note_command(struct sim *s, const struct model *m, const Gantry__Command *cmd);
enum power_off_cause {
	POWER_OFF_FENCE,
	POWER_OFF_LATE_FENCE, /* a faulty device carries out the order of a host that has lost its power since */
	POWER_OFF_REQUESTED_FENCE,
	POWER_OFF_WATCHDOG,
	POWER_OFF_REBOOT,
};
/* Gantry is about to take the host's power. ordered_us: when it told the fence device to. */
void check_power_off_harm(struct sim *s, const struct sim_host *h, enum power_off_cause cause, uint64_t ordered_us);

/* ---- sim_check_domains.c ------------------------------------------------------------------------------ */
/* A guest's vCPUs begin (or stop) to run; a QEMU opens its volume for writing. Called by sim_qemu.c. */
void check_vcpus_run(struct sim *s, const struct sim_qemu *q);
void check_single_writer(struct sim *s, const struct sim_qemu *q);
/* A QEMU process begins for a generation. */
void check_started(struct sim *s, const struct sim_qemu *q);

/* ---- sim_check_domains.c: invariants 1, 3, 4, 5, 6 as far as domains and power are concerned ------------- */
/* Some member is the first to apply COMMIT, or to see the task of a migration end without one (ABORT, the death of a
 * host, a destroy). Called before any goals follow from it. */
void check_declared_dead(struct sim *s, const struct sim_host *h, const char *confirmation);
/* Some member is the first to apply a placement. */
void check_placed(struct sim *s, const struct sim_host *h, const Gantry__CmdDomainPlace *place, uint64_t age_us);
void check_committed(struct sim *s, uint64_t task_id, const char *uuid, uint64_t generation);
void check_aborted(struct sim *s, uint64_t task_id, const char *uuid, uint64_t generation);
/* A task whose COMMIT came in post-copy has ended. done: as it should. */
void check_post_copy_ended(struct sim *s, uint64_t task_id, bool done);
/* Faults are over and all is still: is everything as the model says? */
void check_domains_settled(struct sim *s, const Gantry__ClusterModel *model);
/* What the log said of migrations from this command on is forgotten (checks_recovering()). */
void check_domains_forget(struct sim *s, uint64_t index);
/* h is gone for good: what it started last may be known to nobody, and only leases of volumes tell of it. */
void check_domains_gone(struct sim *s, const struct sim_host *h);
void check_domains_free(struct sim *s);
