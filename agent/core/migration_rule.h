/* What one side of a migration may do, derived from the goals alone: pure. The log decides who runs the guest; a lost
 * connection, a failed engine or a QEMU that resumes by itself decides nothing. */
#pragma once

#include "agent/core/reconcile.h"

struct migration_facts {
	uint64_t task_id; /* migration_attempt_id() */
	bool incoming;
	uint64_t source_generation;
	bool domain_here;		   /* the destination or source of this very task is on this host */
	const Gantry__MigrationGoal *goal; /* the task of this domain in the goals in force; NULL: none */
	const Gantry__DomainGoal *owner;   /* NULL: this host does not own the domain */
};
enum migration_decision {
	MIGRATION_UNDECIDED,
	/* The decision is passed to the engine elsewhere, after the step that must come first: by the destination when
	 * its guest runs, by the source when it has its leases back (OP_ACTIVATE, OP_SETTLE_ABORT). */
	MIGRATION_WAITS_FOR_DOMAIN,
	/* For the source, after a COMMIT in post-copy: the guest belongs to another host and never runs here again, but
	 * its remaining memory must be available until the task is over; then the decision is MIGRATION_COMMITTED. A
	 * restarted agent reaches the same result and continues to serve. */
	MIGRATION_SERVES,
	MIGRATION_COMMITTED,
	MIGRATION_ABORTED,
};
enum migration_decision migration_rule_commit_or_abort(const struct migration_facts *f);

/* For a destination at stage `own` whose task is further: the guest was received before this host or its
 * agent restarted, and is lost. The source may be complete and wait for a decision; without this rule nobody would ever
 * fail the task. */
bool migration_rule_destination_is_lost(const Gantry__Task *task, Gantry__MigrationStage own);

/* After a COMMIT in post-copy: whether the memory that the destination lacks is lost for good. Reported as `lost`.
 * whole: on the source, its QEMU exists; on the destination, QEMU has reported all memory as received since the source
 * is known to be gone (task->source_lost). An unreachable source is no reason: the destination waits for it. silent_ms:
 * for how long the destination's QEMU has not answered although its source was reachable; 0: it answers. A vCPU that
 * waits for a page may hold the lock that QMP needs, and without QMP nobody can deliver the page (seen with 7.2, after
 * a restart of the agent). */
#define MIGRATION_RULE_SILENT_MS 90000
bool migration_rule_post_copy_is_lost(const Gantry__MigrationGoal *goal, bool whole, uint64_t silent_ms);
/* Whether the guest may be blocked by a page that is still in transit: its silence then does not mean that it has hung.
 * goal NULL: no migration. */
bool migration_rule_post_copy_is_pending(const Gantry__MigrationGoal *goal);
