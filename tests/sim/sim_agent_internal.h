/* The inside of a simulated host's agent, shared by these files:
 *
 *   sim_agent.c    the process: goals in, the pass, reports out, self-fence       (agent/host)
 *   sim_domain.c   one domain: does what agent/core/domain_life.c asks for        (agent/domain)
 *   sim_migrate.c  one side of a migration                                       (agent/migration, migrate/)
 *   sim_channel.c  the connection between the two
 *   sim_post_copy.c   memory that is fetched after the guest has moved (post-copy)
 *   sim_qemu.c     the processes and what they answer
 *   sim_backup.c   backups
 *   sim_save.c     saves and restores
 *   sim_store.c    the pool; leases over the shipped storage/lease.c             (storage_leases)
 *   sim_check_domains.c  the checkers
 *
 * What decides is agent/core, as it is shipped; here is only what the daemon does about it. Identities are numbers,
 * never pointers: an event looks up what it is for, and finds nothing if that has ended. Owner of all: the agent of the
 * host. */
#pragma once

#include <string.h>

#include "agent/core/domain_life.h"
#include "agent/core/domain_reported_state.h"
#include "agent/core/goals_check.h"
#include "agent/core/goals_order.h"
#include "agent/core/heartbeat_log.h"
#include "agent/core/migration_rule.h"
#include "agent/core/reconcile.h"
#include "agent/core/selffence.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"
#include "tests/sim/sim.h"

#define MS 1000ull
#define SECOND 1000000ull
#define SIM_DOMAIN_VOLUMES 4 /* writable volumes of a simulated domain */
#define SIM_TEXT 160
#define NEVER UINT64_MAX

#define SIM_HOST(a) ((a)->host)
#define STATE(x) GANTRY__DOMAIN_STATE__DOMAIN_STATE_##x
#define GOAL(x) GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_##x
#define STAGE(x) GANTRY__MIGRATION_STAGE__STAGE_##x

struct sim_volume;
struct sim_domain;
struct sim_migration;

/* ---- what a domain is made of: of its specification only what the simulation needs */
struct sim_shape {
	char uuid[37], name[32];
	uint64_t key; /* of the uuid: compared first */
	uint64_t memory_bytes;
	struct sim_volume *volumes[SIM_DOMAIN_VOLUMES];
	size_t n_volumes;
	struct sim_replicated *replicated; /* a volume that is on two hosts, or NULL */
	struct sim_async *async;	   /* a local volume, or NULL */
};
uint64_t sim_uuid_key(const char *uuid);
void sim_summarize_spec(struct sim *s, const Gantry__DomainSpec *spec, struct sim_shape *ret);

/* ---- QEMU (sim_qemu.c) */
/* Where the stream of an outgoing migration is: ACTIVE the guest runs on, PRESWITCH it is paused, DEVICE the images are
 * given up, SENT all bytes are out and confirmed; SERVING in post-copy: the destination can run, and some memory is
 * still here. */
enum vm_stream { STREAM_NONE, STREAM_ACTIVE, STREAM_PRESWITCH, STREAM_DEVICE, STREAM_SENT, STREAM_SERVING };
struct sim_vm {
	struct sim_qemu q; /* first */
	struct sim_rng rng;
	bool locks_up; /* it accepts no QMP session while it waits for a page */
	struct sim_shape shape;
	bool incoming;	    /* began with -incoming */
	bool image_whole;   /* a destination QEMU that can run: it has all bytes, but for memory that is */
	bool missing;	    /* still on its source */
	bool post_copy;	    /* a source that is to do so */
	uint64_t left_us;   /* how long what is missing takes */
	bool activated;	    /* a destination QEMU whose COMMIT was carried out */
	bool open_rw;	    /* has the volumes open for writing */
	bool paused_before; /* the guest was paused when its migration began */
	bool dying;	    /* a signal or a quit is on its way */
	enum vm_stream stream;
	uint64_t stream_no;	  /* which migration of this process */
	uint64_t replies_from_us; /* hung until then */
	uint64_t booted_us;	  /* when the first QEMU of its guest was started */
	uint64_t copy_left_us;	  /* of the stream before the switchover */
	uint64_t save_task;	  /* the last one that began */
	bool has_run;
};
/* What an agent asks by QMP. The name says also what the agent wants to know it for: the answer comes to
 * domain_replied(). */
enum vm_command {
	VM_NONE,
	VM_CONT,
	VM_STOP,
	VM_RESTOP,
	VM_POWERDOWN,
	VM_STATUS,
	VM_FOUND,
	VM_QUIT,
	VM_MIGRATE,
	VM_POST_COPY,
	VM_CONTINUE,
	VM_CANCEL,
	VM_RESCUE,
	VM_INCOMING,
	VM_VERIFY,
	VM_FETCHED,
};
enum vm_event {
	EVENT_STOP,
	EVENT_RESUME,
	EVENT_SHUTDOWN,
	EVENT_PANIC,
	EVENT_PRESWITCH,
	EVENT_SENT,
	EVENT_MIGRATION_FAILED
};
struct sim_vm *vm_from_qemu(const struct sim_qemu *q);
struct sim_vm *vm_find(const struct sim_host *h, uint64_t serial);
/* The process is made; domain_vm_ready() when QMP answers, domain_vm_exited() when it has died. Returns its serial. */
uint64_t vm_start(struct sim *s, struct sim_host *h, const struct sim_shape *shape, uint64_t generation, bool incoming,
		  uint64_t task_id);
void vm_kill(struct sim *s, struct sim_vm *vm);
/* The same by a fault. */
void vm_crash(struct sim *s, struct sim_vm *vm);
void vm_adopt(struct sim *s, struct sim_vm *vm);
void vm_send_command(struct sim *s, struct sim_host *h, uint64_t serial, enum vm_command command);
/* The destination QEMU is complete, verified and noted. / COMMIT was carried out, the guest is to stay paused. */
void vm_mark_complete(struct sim *s, struct sim_vm *vm);
void vm_mark_activated(struct sim *s, struct sim_vm *vm);
/* The agent that fed a destination QEMU has gone: what is not whole ends by itself. */
void vm_abort_incoming(struct sim *s, struct sim_host *h);
void vm_all_lost(struct sim *s, struct sim_host *h);

/* ---- what is asked of the pool (sim_store.c) */
enum store_what { STORE_CHECK, STORE_ACQUIRE, STORE_HAND_OVER, STORE_TAKE_BACK, STORE_RELEASE };
/* The answer, on the agent. pending_store counts it down before. text "" if all is well. */
typedef void (*store_done)(struct sim *s, struct sim_domain *d, int rc, const char *text);

/* ---- a domain (sim_domain.c, sim_domain_run.c) */
struct sim_leases {
	uint64_t no, generation;
	uint64_t seen[SIM_DOMAIN_VOLUMES]; /* version of each volume's records after our last look: nothing new, nothing
					      to do */
	bool held;
};
/* What is kept in the run directory, beside QEMU's sockets: survives the agent, not the power. */
struct sim_note {
	struct sim_note *next;
	struct sim_shape shape;
	uint64_t generation, task_id, vm;
	enum record_stage stage;
	bool ha, left, has_run, post_copy;
};
/* Likewise: how a generation ended. */
struct sim_ended {
	struct sim_ended *next;
	struct sim_shape shape;
	uint64_t generation;
	Gantry__DomainState state;
	char reason[SIM_TEXT];
	bool guest_shutdown;
};
struct sim_domain {
	struct sim_domain *next;
	struct sim_agent *agent;
	uint64_t no; /* of this struct */
	struct sim_shape shape;
	bool dirty;
	bool held_back; /* no QEMU may start until its replicas are ready, and the start order admits it */
	/* its goal; the strings of `goal` are ours */
	bool has_goal;
	uint64_t goal_seen;
	Gantry__DomainGoal goal;
	Gantry__HaPolicy policy; /* of the goal */
	char lease_from[32], lease_confirmation[SIM_TEXT];

	struct domain_life life; /* agent/core: what is true of it here */
	uint64_t vm;		 /* serial, 0 none */
	bool qmp_ready, vm_dead;
	unsigned pending_qmp; /* of life.pending */
	struct sim_leases *leases;
	uint64_t ready_at, check_ms; /* 0 none */
	uint64_t backup_task;	     /* of the goal; 0 none */
	uint64_t backup_job;	     /* the task whose backup QEMU still works on; 0 none */
	bool backup_ended;
	struct {
		Gantry__SavedImage save, restore; /* of the goal */
		uint64_t task, no;		  /* of the transfer; task 0: there is none */
		uint64_t done_us, moved_us;
		bool restores, done, failed;
	} image;
};
struct sim_domain *domain_find(const struct sim_agent *a, const char *uuid, uint64_t key);
struct sim_domain *domain_by_no(const struct sim_agent *a, uint64_t no);
struct sim_domain *domain_of_vm(const struct sim_agent *a, uint64_t vm);
struct sim_domain *domain_get(struct sim *s, struct sim_agent *a, const struct sim_shape *shape);
void domain_free(struct sim_domain *d);
void domain_reconcile(struct sim *s, struct sim_domain *d);
/* Something of it is otherwise: the pass looks at it, a report goes out. */
void domain_changed(struct sim *s, struct sim_domain *d);
/* Something has happened to it: what follows is done at once. */
void domain_handle_event(struct sim *s, struct sim_domain *d, struct life_event e);
void domain_clear_exit_record(struct sim_domain *d);
void domain_adopt_all(struct sim *s, struct sim_agent *a);
struct sim_vm *domain_vm(const struct sim_domain *d); /* NULL: none that lives */
void domain_schedule_poll(struct sim *s, struct sim_domain *d, uint64_t us);
void domain_send_vm_command(struct sim *s, struct sim_domain *d, enum vm_command command);
/* From QEMU, on the agent. */
void domain_vm_ready(struct sim *s, struct sim_domain *d);
void domain_vm_exited(struct sim *s, struct sim_domain *d);
void domain_vm_event(struct sim *s, struct sim_domain *d, enum vm_event event);
void domain_replied(struct sim *s, struct sim_domain *d, enum vm_command command, int rc, bool running);

/* ---- backups (sim_backup.c); task: of the goal, or NULL */
void backup_apply_goal(struct sim *s, struct sim_domain *d, const Gantry__Task *task);
void backup_pass(struct sim *s, struct sim_domain *d, const Gantry__MigrationGoal *migration);
void check_no_backup(struct sim *s, const struct sim_domain *d, enum job_kind begins);
void backup_report(const struct sim *s, const struct sim_domain *d, Gantry__DomainReport *r);
/* Volumes that are filled from backups while their domains run. */
void live_restore_apply_goal(struct sim_agent *a, const Gantry__AgentGoals *goals);
void live_restore_report(struct sim *s, const struct sim_agent *a, Gantry__AgentReport *report);

/* ---- saves and restores (sim_save.c) */
void images_apply_goal(struct sim_domain *d, const Gantry__DomainGoal *g);
/* goals NULL: the process ends. */
void images_take_goals(struct sim_agent *a, const Gantry__AgentGoals *goals);
void images_pass(struct sim *s, struct sim_domain *d);
void images_report(const struct sim_agent *a, Gantry__AgentReport *report);
void restore_begin(struct sim *s, struct sim_domain *d);

/* ---- the agent (sim_agent.c) */
struct sim_agent_event {
	sim_fn fn;
	uint64_t arg;
	void *p;
	void (*drop)(void *);
};
struct sim_task { /* a volume to make or delete */
	struct sim_task *next, *newer;
	uint64_t no, goal_seen, task_id, size_bytes;
	char pool[64], name[64], stands_on[64];
	bool deleting, done;
	int rc;
};
struct sim_agent {
	struct sim_host *host;
	struct sim_vm *vms; /* processes of the host */
	struct sim_note *notes;
	struct sim_ended *ended;
	struct selffence_record selffence_record; /* in /run */
	Gantry__SelfFenceGoal *self_fence_goal;	  /* so is this */
	uint64_t heard_record_ms;		  /* and this */
	struct pool_heartbeat pool_heartbeat;	  /* its file in the shared pool */
	char disk_cluster[64];			  /* on the disk: survives the power */
	uint64_t disk_epoch, disk_index;
	uint64_t made[16]; /* tasks whose volume this host made */
	size_t n_made;
	uint64_t starts_fail_until;
	Gantry__AgentGoals *past; /* some that were obeyed: offered again when newer ones were */
	uint64_t past_us;

	/* the process */
	bool running, hung, connected;
	struct sim_agent_event *parked; /* while it hangs */
	size_t n_parked, cap_parked;
	bool has_goals, goals_of_earlier_boot;
	char cluster[64];
	uint64_t epoch, index, goals_no;
	struct selffence selffence;
	bool fenced, expelled;
	struct heartbeat_log heard;
	uint64_t heartbeat_due_us, missing_until_us[SIM_HOSTS_MAX + 1];
	struct sim_domain *domains, **domains_end;
	struct sim_migration *migrations;
	struct sim_task *tasks;
	bool pass_soon, report_now;
	uint64_t reported_us;
	char pool[32]; /* of the goals; one is enough */
	bool pool_lost, disarmed;
	uint64_t pool_checked_us;
	uint64_t maintaining, maintained; /* MaintenanceGoal.id: begun, ended */
	struct {
		char pool[32], name[64];
		uint64_t task;
	} fills[8]; /* AgentGoals.fills */
	size_t n_fills;
	Gantry__SavedImage *removed_image; /* the first of AgentGoals.images_to_remove */
};
void agent_wake(struct sim *s, struct sim_agent *a);
void heartbeats_update(struct sim *s, struct sim_agent *a);
/* An event of the agent's process. Handlers begin with AGENT_EVENT: an agent that hangs does it later. */
void agent_schedule(struct sim *s, struct sim_agent *a, uint64_t us, sim_fn fn, uint64_t arg, void *p);
bool agent_defer_if_hung(struct sim_agent *a, sim_fn fn, uint64_t arg, void *p, void (*drop)(void *));
#define AGENT_EVENT(fn)                                                                                                \
	do {                                                                                                           \
		if (agent_defer_if_hung(h->agent, fn, arg, p, free))                                                   \
			return;                                                                                        \
	} while (0)

/* ---- migrations (sim_migrate.c) */
enum side_state {
	SIDE_GREETING,
	SIDE_RESERVING,
	SIDE_PREPARING,
	SIDE_COPYING,
	SIDE_HANDING_OVER,
	SIDE_SWITCHING,
	SIDE_VERIFYING,
	SIDE_COMPLETE,
	SIDE_FAILED,
	SIDE_SETTLING,
	SIDE_SETTLED,
	SIDE_SERVING,
	SIDE_FETCHING, /* after a COMMIT in post-copy: source, destination (sim_post_copy.c) */
};
struct sim_migration {
	struct sim_migration *next;
	struct sim_agent *agent;
	uint64_t no, goal_seen;
	bool listed; /* in the goals in force */
	struct sim_shape shape;
	Gantry__MigrationGoal goal; /* goal.task is &task; no strings, no specification */
	Gantry__Task task;
	bool incoming;
	struct sim_host *peer;
	char peer_name[32];
	bool tried, engine, decided, committed, settled, aborting, reserve_wanted, hand_over_wanted;
	int settle_rc;
	enum side_state state;
	uint64_t peer_no; /* the other side, 0: not connected */
	unsigned link;	  /* the cluster link of the connection */
	unsigned letters_out, letters_in;
	uint64_t moved_us, silent_us; /* since when nothing has moved; since when the peer is silent, 0: it is not */
	/* the report */
	Gantry__MigrationStage stage;
	bool ready, failed, connection_lost, reported_settled, running;
	bool post_copy, fetched, lost;
	uint64_t silent_ms; /* the QEMU that was found has not spoken for so long, 0: it has */
	char reason[SIM_TEXT], source_lost[SIM_TEXT]; /* the latter: of the goal */
};
struct sim_migration *migration_listed(const struct sim_agent *a, const struct sim_domain *d);
void migration_apply_goal(struct sim *s, struct sim_agent *a, const Gantry__MigrationGoal *goal);
void migrations_update(struct sim *s, struct sim_agent *a);
bool migrations_active(const struct sim_agent *a);
void migrations_report(const struct sim_agent *a, Gantry__AgentReport *report);
void migrations_free(struct sim_agent *a);
void migration_reserved(struct sim *s, struct sim_domain *d, int rc, const char *reason);
void migration_activated(struct sim *s, struct sim_domain *d);
void migration_vm_event(struct sim *s, struct sim_domain *d, enum vm_event event);
void migration_on_vm_reply(struct sim *s, struct sim_domain *d, enum vm_command command, int rc);
void migration_vm_died(struct sim *s, struct sim_domain *d);
void migration_drop_vm(struct sim_domain *d);
/* ABORT: domain_settled() is called when the guest is free to run. False: it cannot be done. */
void migration_abort_source(struct sim *s, struct sim_domain *d);
/* Between sim_migrate.c and sim_channel.c: */
enum letter_what {
	LETTER_HELLO,
	LETTER_WELCOME,
	LETTER_RESERVE,
	LETTER_RESERVED,
	LETTER_STOPPED,
	LETTER_END,
	LETTER_COMPLETE,
	LETTER_FAILED
};
struct sim_migration *migration_by_task(const struct sim_agent *a, uint64_t task_id);
struct sim_migration *migration_by_no(const struct sim_agent *a, uint64_t no);
void migration_fail(struct sim *s, struct sim_migration *m, const char *reason);
void migration_receive(struct sim *s, struct sim_migration *m, enum letter_what what);
void channel_open(struct sim *s, struct sim_migration *m);
void channel_post(struct sim *s, struct sim_migration *m, enum letter_what what);
const struct sim_migration *channel_peer(const struct sim_migration *m); /* the side that this one is connected with */
/* Do the bytes of this QEMU's stream reach the other QEMU? ret: the destination QEMU, NULL if there is none. */
bool migration_stream_is_flowing(struct sim *s, const struct sim_vm *source, struct sim_vm **ret_destination);

/* Some bytes of the stream have arrived, so the deadlines of both sides begin again. */
void migration_note_progress(struct sim *s, const struct sim_vm *source);

/* ---- memory after the guest has moved (sim_post_copy.c) */
/* The destination QEMU that a page of this source would reach now; NULL: none. */
struct sim_vm *post_copy_destination(struct sim *s, const struct sim_vm *source);
bool post_copy_is_receiving(struct sim *s, const struct sim_vm *destination);
/* The source, as long as migration_rule_commit_or_abort() says MIGRATION_SERVES. */
void post_copy_serve(struct sim *s, struct sim_migration *m);
/* The destination, whose agent has found the QEMU d: until it speaks. */
void post_copy_watch_silent_vm(struct sim *s, struct sim_migration *m, const struct sim_domain *d);
/* The destination: its guest goes on. / Whether its QEMU has all memory now. */
void post_copy_fetch(struct sim *s, struct sim_migration *m);
void post_copy_on_fetched(struct sim *s, struct sim_migration *m, bool all);

/* ---- the pool (sim_store.c) */
struct sim_volume *store_volume(struct sim *s, const char *pool, const char *name);
const char *store_volume_name(const struct sim_volume *v);
/* For the leases of the domain's own generation; next: the destination of a hand-over. */
void store_request(struct sim *s, struct sim_domain *d, enum store_what what, const char *next_host,
		   uint64_t next_generation, store_done done);
/* Begins (again) the renewal of what the domain holds. */
void store_renewal_begin(struct sim *s, struct sim_domain *d);
/* Makes or deletes a volume; 0 or a negative errno. */
int store_create_volume(struct sim *s, struct sim_host *h, const char *pool, const char *name, const char *stands_on);
int store_delete(struct sim *s, struct sim_host *h, const char *pool, const char *name);
/* Is the newest live record of the volume that of this host and generation, held? For the checkers. */
bool store_is_held_by(struct sim_volume *v, const char *host, uint64_t generation);

/* ---- volumes that are on two hosts (sim_replicas.c) */
struct sim_replicated *replicas_of(struct sim *s, const Gantry__DomainSpec *spec);
/* Makes or deletes the replica of this host; 0 or a negative errno. */
int replicas_make(struct sim *s, const struct sim_host *h, const char *name, bool deleting);
void replicas_guest_runs(struct sim *s, const struct sim_vm *vm);
void replicas_take_goals(struct sim *s, struct sim_host *h, const Gantry__AgentGoals *goals);
/* Gives each gantry-replica of the host its order. */
void replicas_update(struct sim *s, struct sim_host *h);
void replicas_report(struct sim *s, const struct sim_host *h, Gantry__AgentReport *report);
/* Returns whether a QEMU of the domain may be started, and why that fails (or NULL). */
bool replicas_block_writes(const struct sim_domain *d);
bool replicas_are_ready(const struct sim_domain *d);
const char *replicas_launch_error(const struct sim_domain *d);

/* ---- the same for local volumes and their asynchronous replicas (sim_async_replicas.c) */
struct sim_async *async_replicas_of(struct sim *s, const Gantry__DomainSpec *spec);
int async_replicas_make(struct sim *s, const struct sim_host *h, const char *name, bool deleting);
void async_replicas_guest_runs(struct sim *s, const struct sim_vm *vm);
void async_replicas_take_goals(struct sim *s, struct sim_host *h, const Gantry__AgentGoals *goals);
void async_replicas_update(struct sim *s, struct sim_host *h);
void async_replicas_report(struct sim *s, const struct sim_host *h, Gantry__AgentReport *report);
void async_replicas_report_domain(const struct sim_domain *d, Gantry__DomainReport *r);
bool async_replicas_are_ready(const struct sim_domain *d);
const char *async_replicas_launch_error(const struct sim_domain *d);

/* ---- checkers (sim_check_domains.c) */
void check_goals_obeyed(struct sim *s, const struct sim_host *h, const Gantry__AgentGoals *goals);
void check_lease_taken(struct sim *s, const struct sim_host *h, const char *volume, const char *uuid,
		       uint64_t generation);
/* At each look of the agent at its clock; at each word of a quorum that counts. */
void check_selffence(struct sim *s, const struct sim_host *h);
void check_quorum_heard(struct sim *s, const struct sim_host *h);
/* A source QEMU is ended because "it is another host's". */
void check_source_given_up(struct sim *s, const struct sim_vm *vm);
/* Returns whether the guest would end with this QEMU: it has run there or was committed to it, and has not left. */
bool vm_has_guest(struct sim *s, const struct sim_vm *vm);
/* sim_harm.c: the agent ends the QEMU or its guest. how: "killed". */
void check_guest_stop_harm(struct sim *s, const struct sim_vm *vm, const char *how);
void check_destination_complete(struct sim *s, const struct sim_vm *vm);
bool check_fence_requested(struct sim *s, const struct sim_host *target); /* true: it was healthy for long */
void check_fenced(struct sim *s, const struct sim_host *by, const struct sim_host *target, bool was_healthy);
