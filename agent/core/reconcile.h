/* The next operation for one domain: pure. goal + actual -> one operation. It is computed again after every change, so
 * a lost message or a restart changes nothing. The whole policy is the table in reconcile.c. */
#pragma once

#include <stdint.h>

#include "proto/agent.pb-c.h"

enum actual_state {
	ACTUAL_ABSENT,	 /* no QEMU, no leases */
	ACTUAL_STARTING, /* an operation is in progress */
	ACTUAL_RUNNING,
	ACTUAL_PAUSED,
	ACTUAL_INCOMING,      /* QEMU of an incoming migration, not complete */
	ACTUAL_COMPLETE,      /* incoming, complete and verified, paused */
	ACTUAL_OUTGOING,      /* source; the guest still runs (or runs again) while its memory is copied */
	ACTUAL_OUTGOING_HELD, /* source, paused at or after pre-switchover: only a decision releases it */
	ACTUAL_SERVING, /* source after a COMMIT in post-copy: it has memory of a guest that belongs to another host. It
			 * never runs again */
	ACTUAL_ENDED,	/* QEMU has exited by itself; not reported or cleaned up yet */
	ACTUAL_STOPPING,
	ACTUAL_SAVING, /* its memory is being written into an image, or has been, and the cluster decides whether the
			* 			  image counts */
};
enum reconcile_op {
	OP_NONE,
	OP_START,
	OP_PAUSE,
	OP_UNPAUSE,
	OP_SHUTDOWN,
	OP_KILL,
	OP_CLEAN,
	OP_ACTIVATE,	 /* COMMIT was applied and this host is the new owner: take the leases, resume */
	OP_SETTLE_ABORT, /* ABORT was applied and this host is the source: take the leases back, resume */
	OP_SERVE, /* COMMIT was applied in post-copy and this host is the source: recorded, and kept until the task is
		     over */
};
struct reconcile_input {
	const Gantry__DomainGoal *goal;		/* NULL: this host does not own the domain */
	const Gantry__MigrationGoal *migration; /* NULL: this host has no part in a migration of the domain */
	enum actual_state actual;
	uint64_t actual_generation;  /* generation of the current QEMU */
	bool fenced;		     /* self-fence: no quorum for too long */
	bool expelled;		     /* and others may start its domains: none can be left running */
	bool failed_this_generation; /* the start of this very generation failed, or it has ended: wait for a new one */
};
/* The self-fence ends HA domains, except those whose policy leaves them running on an isolated host. */
bool reconcile_is_domain_fenced(const struct reconcile_input *in);
/* reason: for people and logs, static. */
struct reconcile_decision {
	enum reconcile_op op;
	const char *reason;
};
struct reconcile_decision reconcile_choose_domain_op(const struct reconcile_input *in);
/* Names for logs: "running", "start". Static. */
const char *reconcile_state_to_string(enum actual_state state);
const char *reconcile_op_to_string(enum reconcile_op op);
