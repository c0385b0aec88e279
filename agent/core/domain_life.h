/* The life of a domain on one host: pure. Whatever happens is an event; the table in domain_life.c says what follows
 * from it in each state, and which actions are needed. Nothing else changes the state. gantry-agent performs the
 * actions with QEMU and the pools (agent/daemon/host/), gantry-sim with simulated ones, so that every seed tests this
 * very file. */
#pragma once

#include "agent/core/selffence.h"
#include "agent/core/domain_outcome.h"
#include "agent/core/domain_job.h"

enum life_event_kind {
	LIFE_NOTHING,
	/* Requests of the goals (reconcile.h), sent by domain_life_reconcile() only. */
	LIFE_START,
	LIFE_PAUSE,
	LIFE_UNPAUSE,
	LIFE_SHUTDOWN,
	LIFE_CLEAN,
	LIFE_ACTIVATE,
	LIFE_SETTLE,
	LIFE_SERVE,
	/* Results of actions; rc < 0 with a text: the action failed. */
	LIFE_CHECKED, /* DO_CHECK */
	LIFE_LEASED,  /* DO_ACQUIRE_LEASES and DO_RECLAIM_LEASES; replaced by one of the next four */
	LIFE_LEASED_START,
	LIFE_LEASED_ACTIVATE,
	LIFE_LEASES_RECLAIMED,
	LIFE_LEASED_AGAIN,    /* the leases of a QEMU that was found */
	LIFE_LAUNCHED,	      /* DO_LAUNCH: the process was started */
	LIFE_START_FAILED,    /* after that: QEMU never answers, or its image cannot be restored */
	LIFE_RESTORED,	      /* DO_RESTORE: the saved guest is in memory */
	LIFE_RUNS,	      /* DO_CONT */
	LIFE_STOPPED,	      /* DO_STOP */
	LIFE_ROLLED_BACK,     /* DO_UNDO_MIGRATION: the guest may run here again */
	LIFE_RELEASED,	      /* DO_RELEASE_LEASES and DO_DROP_LEASES */
	LIFE_STATUS,	      /* DO_QUERY_STATUS; `runs` */
	LIFE_ADOPTED_STATUS,  /* DO_QUERY_ADOPTED; `runs` */
	LIFE_DISKS_ACTIVATED, /* DO_ACTIVATE_DISKS */
	/* What QEMU reports or does by itself. */
	LIFE_READY, /* QMP answers for the first time */
	LIFE_GUEST_STOPS,
	LIFE_GUEST_RESUMES,
	LIFE_EXITED, /* text: how it exited */
	/* Migrations and images. */
	LIFE_INCOMING_WANTED,	/* reserves capacity for a destination QEMU: generation, task_id */
	LIFE_INCOMING_COMPLETE, /* the destination QEMU is complete and verified: generation is kept; post_copy */
	LIFE_OUTGOING_BEGINS,	/* the migration task_id begins with this domain as its source */
	LIFE_OUTGOING_FAILED,	/* that migration could not begin */
	LIFE_HANDS_OVER,	/* the leases are offered to the destination from now on */
	LIFE_QEMU_REPLACED,	/* a live update is committed and on record: the guest is paused in the successor */
	LIFE_SAVES,		/* the memory is being written into an image */
	LIFE_SAVE_MISSED,	/* the save ended before the guest was stopped for it */
	LIFE_SAVE_OVER,		/* the save is over, and QEMU can continue */
	/* Sent at each pass in which they apply. */
	LIFE_REAP,	     /* the end that is under way continues */
	LIFE_POLICY,	     /* takes over the policy of the goal */
	LIFE_LEASE_AGAIN,    /* a QEMU that was found has no leases yet */
	LIFE_DISKS_INACTIVE, /* the leases are here, and QEMU does not use its disks */
	LIFE_INCOMING_LOST,  /* the migration was committed, but there is no destination QEMU here; text */
	/* Requests to end the domain. */
	LIFE_END,	 /* end, text */
	LIFE_QUIT,	 /* like LIFE_END, but QEMU writes its caches first; end, text */
	LIFE_LEASE_LOST, /* text */
	LIFE_EVENT_KINDS
};

/* Actions, carried out in this order. Those that may answer at once come last. */
enum life_action {
	DO_NOTHING,
	DO_CHECK, /* checks whether the domain can start here: files and volumes. Also for a destination QEMU */
	DO_ACQUIRE_LEASES,
	DO_RECLAIM_LEASES, /* the leases that were offered to a destination */
	DO_RELEASE_LEASES,
	DO_DROP_LEASES, /* the leases now belong to another generation */
	DO_LAUNCH,
	DO_RESTORE,
	DO_PREPARE, /* prepares consoles and passwords before the guest runs for the first time in this QEMU */
	DO_CONT,
	DO_STOP,
	DO_STOP_AGAIN, /* nobody waits for the answer */
	DO_POWERDOWN,
	DO_QUIT,
	DO_KILL,
	DO_QUERY_STATUS,
	DO_QUERY_ADOPTED,  /* as DO_QUERY_STATUS, for a QEMU that this agent has found */
	DO_ACTIVATE_DISKS, /* QEMU opens its disks again, and the guest stays paused */
	DO_ARRIVED,	   /* the guest runs, or is paused as requested: does what could wait until then */
	DO_RECORD,	   /* life->stage */
	DO_RECORD_END,
	DO_DETACH, /* QEMU has ended: clients of its consoles are disconnected */
	DO_REMOVE, /* removes what was created for this QEMU */
	/* Actions for this host's side of the migration: */
	DO_REPORT_RESERVED, /* rc of the event */
	DO_REPORT_ACTIVATING,
	DO_REPORT_ACTIVATED,
	DO_UNDO_MIGRATION,
	DO_DETACH_MIGRATED, /* the domain runs elsewhere, and this QEMU stays because of its memory */
	LIFE_ACTIONS
};
#define LIFE_TODO_MAX 6
struct life_todo {
	enum life_action list[LIFE_TODO_MAX];
	unsigned n;
};

struct life_event {
	enum life_event_kind kind;
	int rc;
	const char *text;    /* borrowed */
	const char *output;  /* LIFE_EXITED: the errors in its log, borrowed; may be NULL */
	uint64_t now_ms;     /* monotonic */
	bool qmp_connected;  /* QMP is connected */
	bool runs;	     /* LIFE_STATUS */
	bool held;	     /* LIFE_UNPAUSE: the guest must not continue now */
	bool disowned;	     /* LIFE_CLEAN: the domain no longer belongs to this host */
	bool post_copy;	     /* LIFE_INCOMING_COMPLETE */
	enum domain_end end; /* LIFE_END */
	uint64_t generation, task_id;
};

enum life_leases {
	LEASES_NONE,
	LEASES_HELD,
	LEASES_OFFERED, /* to the destination, or possibly so: the guest must not run before they are taken back */
};

/* One QEMU process, from the request for it until nothing of it is left. All zero: there is none. */
struct life_run {
	uint64_t task_id; /* migration_attempt_id() of the migration that it takes part in; 0: none */
	bool lives;	  /* whether the process is alive, as far as is known */
	bool killed;	  /* the process should have ended by now */
	bool has_run;	  /* the guest has run */
	bool adopted;	  /* found by this agent, not started by it */
	bool cut_short;	  /* found in the middle of its start */
	bool from_image;  /* it restores a saved guest */
	bool incoming;	  /* it was started as the destination of a migration */
	bool post_copy;	  /* a destination QEMU that may run before all of its memory has arrived */
	bool activating;  /* the migration is committed: leases and `cont` are under way */
	bool settling;	  /* an abort is being carried out */
	bool disks_away;  /* QEMU releases its disks together with its memory, until `cont`. An operation on them would
			     abort it */
	bool memory_sent; /* into an image: QEMU can send the memory again only after the guest has run */
	bool resuming;	  /* `cont` for a paused guest has no answer yet */
	bool resume_refused; /* the last one has failed */
	bool stop_requested, guest_shutdown, guest_reboot, guest_panicked;
	struct job_slot jobs;
	enum life_leases leases;
	enum life_event_kind leases_for; /* the event for the leases that are being taken; LIFE_NOTHING: none */
	enum domain_end end;
	bool hung; /* the QEMU is ended because of that */
	char *end_reason;
	uint64_t powerdown_at_ms, quit_at_ms, cont_at_ms, lease_retry_ms; /* monotonic; 0: none */
	uint64_t host_stop_ms; /* when the host began to shut the guest down, to go down itself; 0: it has not */
};

/* How the newest generation that ended here did so. It is reported until a newer goal comes. */
struct life_ended {
	uint64_t generation;
	Gantry__DomainState state;
	char *reason;
	bool guest_shutdown, guest_reboot, hung;
};

struct domain_life {
	const Gantry__DomainGoal *goal; /* the goal in force, borrowed; NULL: this host does not own the domain */
	enum actual_state actual;
	uint64_t generation; /* generation of the current QEMU, or of the last one */
	struct life_run run;
	unsigned pending; /* calls to QEMU or the storage that have not completed yet */
	enum record_stage stage;
	bool ha, left; /* the QEMU was left running: the self-fence of a host without a watchdog did not end it */
	char *error;   /* for people: why the domain does not match its goal yet; NULL: no reason */
	unsigned tries;
	uint64_t not_before_ms, retry_until_ms; /* monotonic; 0: none */
	struct life_ended ended;
};

/* The only way to change the state. Returns the actions that are needed now, in order. */
struct life_todo domain_life_handle_event(struct domain_life *l, const struct life_event *e);

/* What a host that is going down without the cluster does with a domain, whatever its goal is (shutdown_rule.h). */
enum host_stop { HOST_STOP_NONE, HOST_STOP_LATER, HOST_STOP_SHUTDOWN, HOST_STOP_DESTROY };

/* What the host knows when a pass begins. */
struct life_host {
	uint64_t now_ms;
	const char *name;
	bool knows_goals;	  /* the agent has received goals since its start */
	bool may_start;		  /* the agent knows what works on this host */
	bool fenced, expelled;	  /* as in struct reconcile_input */
	bool qmp_connected, held; /* as in struct life_event */
	enum host_stop stop;
	const Gantry__MigrationGoal *migration;
};
/* After LIFE_REAP: compares goal and state (reconcile.h), and takes one step. */
struct life_todo domain_life_reconcile(struct domain_life *l, const struct life_host *host);
/* Whether the self-fence ends this domain: by its goal, or by its record while the agent has received no goals. Reads
 * only `knows_goals`, `fenced` and `expelled` of the host. */
bool domain_life_is_self_fenced(const struct domain_life *l, const struct life_host *host);
/* Adds the domain to `guests`. Reads as little of the host. blocked: its writes wait for the log. */
void domain_life_count_guest(const struct domain_life *l, const struct life_host *host, bool blocked,
			     struct selffence_guests *guests);
/* When a pass may have something to do even if nothing has happened; UINT64_MAX: never. */
uint64_t domain_life_next_deadline_ms(const struct domain_life *l, uint64_t now_ms);

/* Returns whether the domain has all that such a job needs (job_prerequisites()); job_find_blocking_job() decides about
 * the slot. */
bool domain_life_is_ready_for_job(const struct domain_life *l, enum job_kind job, bool qmp_connected, bool io_error);

/* Adopts what a new agent finds on record. run: filled from the record; lives: the process still exists. */
void domain_life_adopt_running_qemu(struct domain_life *l, enum record_stage stage, bool lives);
void domain_life_free(struct domain_life *l);
