/* How a domain's QEMU ends, or has ended, and what follows from that: pure. */
#pragma once

#include "agent/core/reconcile.h"

/* Why the current QEMU ended or is being ended. It decides what is reported after the cleanup. */
enum domain_end {
	END_NONE,
	END_STOPPED,
	END_CRASHED,
	END_FAILED, /* it never ran */
	END_RETRY,  /* the start is not possible yet, and is tried again */
	END_GONE,   /* the domain is not (or no longer) this host's: nothing is reported */
};

/* How far a QEMU had come according to its record: what a restarted agent knows about it. */
enum record_stage {
	RECORD_STARTING,
	RECORD_RUNNING,
	RECORD_INCOMING,
	RECORD_COMPLETE,
	RECORD_OUTGOING,
	RECORD_SERVING
};

struct domain_exit {
	enum actual_state actual; /* before the process exited */
	bool incoming;		  /* it was started as the destination of a migration */
	bool activating;	  /* COMMIT was applied and is being carried out */
	bool has_run;
	bool guest_shutdown, guest_reboot, guest_panicked;
};
/* The reason for a process that exited without being told to. Never END_NONE or END_RETRY. */
enum domain_end domain_outcome_of_exit(const struct domain_exit *x);

struct domain_kill {
	enum domain_end end;
	bool quit; /* QEMU is asked to quit first, so that it writes its caches */
	bool fenced;
};
/* What OP_KILL means, given the same facts. */
struct domain_kill domain_outcome_of_kill(const struct reconcile_input *in);

/* The state in which a restarted agent adopts a QEMU that still runs, until QMP tells more. */
enum actual_state domain_outcome_of_adoption(enum record_stage stage);
/* The reason for a QEMU that ended while no agent was there. */
enum domain_end domain_outcome_of_missed_exit(enum record_stage stage);

/* True if the image that was committed to this host is lost: the cluster must be told, because it cannot be recovered.
 * `ended`: the end of this generation is already on record. */
bool domain_outcome_is_incoming_lost(const struct reconcile_input *in, bool ended);
