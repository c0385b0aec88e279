#include "agent/core/reconcile.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#include "lib/base/mutant.h"

/* What the cluster requests for the domain on this host. */
enum want {
	WANT_NONE = 1 << 0, /* the domain does not belong to this host */
	WANT_RUN = 1 << 1,
	WANT_PAUSE = 1 << 2,
	WANT_SHUTDOWN = 1 << 3, /* stop: the guest is asked to shut down */
	WANT_DESTROY = 1 << 4,	/* stop at once */
};
#define WANT_STOP (WANT_SHUTDOWN | WANT_DESTROY)
#define WANT_GO (WANT_RUN | WANT_PAUSE)
#define WANT_OWN (WANT_GO | WANT_STOP)
#define WANT_ANY (WANT_NONE | WANT_OWN)

/* This host's part in the migration of this domain. */
enum migration_role {
	ROLE_NONE = 1 << 0,
	ROLE_SOURCE = 1 << 1,		/* undecided */
	ROLE_SOURCE_COMMITTED = 1 << 2, /* COMMIT was applied: the domain belongs to the other host */
	ROLE_DESTINATION = 1 << 3,	/* undecided */
	ROLE_DEST_COMMITTED = 1 << 4,	/* COMMIT was applied: the domain belongs to this host */
	ROLE_SOURCE_POST_COPY = 1 << 5, /* COMMIT was applied, and the other host still needs memory from here */
};
#define ROLE_ANY                                                                                                       \
	(ROLE_NONE | ROLE_SOURCE | ROLE_SOURCE_COMMITTED | ROLE_DESTINATION | ROLE_DEST_COMMITTED |                    \
	 ROLE_SOURCE_POST_COPY)

/* The generation of the current QEMU compared with the goal's. SAME if there is no goal. */
enum age { AGE_OLDER = 1 << 0, AGE_SAME = 1 << 1, AGE_NEWER = 1 << 2 };
#define AGE_ANY (AGE_OLDER | AGE_SAME | AGE_NEWER)

/* Whether the domain must not run here although it belongs to this host. */
enum ban { BAN_NONE = 1 << 0, BAN_FENCED = 1 << 1, BAN_FAILED = 1 << 2 };
#define BAN_ANY (BAN_NONE | BAN_FENCED | BAN_FAILED)
#define BAN_UNFENCED (BAN_NONE | BAN_FAILED)

#define IS(state) (1u << ACTUAL_##state)
#define IS_ANY 0xffffffffu
/* A QEMU process exists, or may exist. */
#define IS_PROCESS                                                                                                     \
	(IS(STARTING) | IS(RUNNING) | IS(PAUSED) | IS(INCOMING) | IS(COMPLETE) | IS(OUTGOING) | IS(OUTGOING_HELD) |    \
	 IS(SAVING) | IS(SERVING))
#define IS_DESTINATION (IS(INCOMING) | IS(COMPLETE))
#define IS_SOURCE (IS(OUTGOING) | IS(OUTGOING_HELD))

struct row {
	unsigned want, part, actual, age, ban;
	enum reconcile_op op;
	const char *reason;
};

/* The policy; the first matching row is used. Every row may be applied repeatedly: an operation changes the actual
 * state (or is throttled by the daemon, as SHUTDOWN is), and the row of the new state requests nothing more. */
static const struct row table[] = {
	/* Operations in progress and ended QEMUs come first: they are completed whatever the goal is. */
	{WANT_ANY, ROLE_ANY, IS(STOPPING), AGE_ANY, BAN_ANY, OP_NONE, "it is being stopped"},
	{WANT_ANY, ROLE_ANY, IS(ENDED), AGE_ANY, BAN_ANY, OP_CLEAN, "its QEMU has ended"},

	/* Other hosts may act soon: a fenced domain is ended before anything else is considered. */
	{WANT_OWN, ROLE_ANY, IS_PROCESS, AGE_ANY, BAN_FENCED, OP_KILL, "this host has had no quorum for too long"},
	{WANT_OWN, ROLE_ANY, IS(ABSENT), AGE_ANY, BAN_FENCED, OP_NONE, "this host has no quorum"},

	/* The domain does not belong to this host. An undecided destination QEMU may wait; everything else ends at
	   once. */
	{WANT_NONE, ROLE_DESTINATION, IS_DESTINATION | IS(STARTING) | IS(ABSENT), AGE_ANY, BAN_ANY, OP_NONE,
	 "the migration to this host is not decided"},
	{WANT_NONE, ROLE_ANY, IS(ABSENT), AGE_ANY, BAN_ANY, OP_NONE, "it is not on this host"},
	/* A destination QEMU that runs has changed memory on which the other host relies: it ends, as does everything
	   else here. */
	{WANT_NONE, ROLE_SOURCE_POST_COPY, IS(SERVING), AGE_ANY, BAN_ANY, OP_NONE, "it serves memory to its new host"},
	{WANT_NONE, ROLE_SOURCE_POST_COPY, IS(OUTGOING_HELD) | IS(PAUSED), AGE_ANY, BAN_ANY, OP_SERVE,
	 "its new host still needs its memory"},
	{WANT_NONE, ROLE_SOURCE_COMMITTED, IS_PROCESS, AGE_ANY, BAN_ANY, OP_KILL, "it was migrated to another host"},
	{WANT_NONE, ROLE_ANY, IS_PROCESS, AGE_ANY, BAN_ANY, OP_KILL, "this host does not own it"},

	/* The domain belongs to this host, but the current QEMU has another generation. */
	{WANT_OWN, ROLE_ANY, IS_PROCESS, AGE_OLDER, BAN_ANY, OP_KILL, "it is of an older generation"},
	{WANT_OWN, ROLE_ANY, IS_PROCESS, AGE_NEWER, BAN_ANY, OP_NONE, "the goal is of an older generation"},
	{WANT_OWN, ROLE_ANY, IS(SERVING), AGE_SAME, BAN_ANY, OP_KILL, "its ownership was given to another host"},

	/* The domain belongs to this host: a destination QEMU counts only after the COMMIT of its own migration, and
	 * only if it is complete. */
	{WANT_GO | WANT_SHUTDOWN, ROLE_DEST_COMMITTED, IS(COMPLETE), AGE_SAME, BAN_UNFENCED, OP_ACTIVATE,
	 "the migration was committed"},
	{WANT_OWN, ROLE_ANY, IS_DESTINATION, AGE_SAME, BAN_ANY, OP_KILL,
	 "the destination QEMU belongs to no committed migration"},
	/* The image is lost: a fresh start would hide that the migration lost the guest. */
	{WANT_OWN, ROLE_DEST_COMMITTED, IS(ABSENT), AGE_ANY, BAN_ANY, OP_NONE,
	 "its memory was lost after the switchover of a migration"},

	/* The domain belongs to this host and should stop. */
	{WANT_STOP, ROLE_ANY, IS(ABSENT), AGE_ANY, BAN_ANY, OP_NONE, "it is stopped"},
	{WANT_DESTROY, ROLE_ANY, IS_PROCESS, AGE_SAME, BAN_ANY, OP_KILL, "it is to be destroyed"},
	{WANT_SHUTDOWN, ROLE_ANY, IS(STARTING), AGE_SAME, BAN_ANY, OP_NONE, "an operation is under way"},
	{WANT_GO | WANT_SHUTDOWN, ROLE_ANY, IS(SAVING), AGE_SAME, BAN_ANY, OP_NONE, "it is being saved"},
	{WANT_SHUTDOWN, ROLE_ANY, IS(RUNNING), AGE_SAME, BAN_ANY, OP_SHUTDOWN, "it is to be shut down"},
	{WANT_SHUTDOWN, ROLE_ANY, IS(PAUSED), AGE_SAME, BAN_ANY, OP_UNPAUSE, "a paused guest cannot shut down"},

	/* The domain belongs to this host and is the source of a migration: only the decision releases it. */
	{WANT_OWN, ROLE_SOURCE | ROLE_SOURCE_COMMITTED, IS_SOURCE | IS(PAUSED), AGE_SAME, BAN_ANY, OP_NONE,
	 "the migration is not decided"},
	{WANT_OWN, ROLE_NONE, IS_SOURCE, AGE_SAME, BAN_ANY, OP_SETTLE_ABORT, "the migration was aborted"},

	/* The domain belongs to this host and should run. */
	{WANT_GO, ROLE_ANY, IS(ABSENT), AGE_ANY, BAN_FAILED, OP_NONE, "this generation has failed or ended here"},
	/* The host lost its power during the migration: a COMMIT may still follow. This side reports its failure, and
	 * the ABORT that follows allows the start. */
	{WANT_GO, ROLE_SOURCE, IS(ABSENT), AGE_ANY, BAN_NONE, OP_NONE, "its migration is not decided"},
	{WANT_GO, ROLE_ANY, IS(ABSENT), AGE_ANY, BAN_NONE, OP_START, "it should run here"},
	{WANT_GO, ROLE_ANY, IS(STARTING), AGE_SAME, BAN_ANY, OP_NONE, "an operation is under way"},
	{WANT_RUN, ROLE_ANY, IS(PAUSED), AGE_SAME, BAN_ANY, OP_UNPAUSE, "it should run"},
	{WANT_PAUSE, ROLE_ANY, IS(RUNNING), AGE_SAME, BAN_ANY, OP_PAUSE, "it should be paused"},
	{WANT_ANY, ROLE_ANY, IS_ANY, AGE_ANY, BAN_ANY, OP_NONE, "it matches its goal"},
};

static unsigned desired_domain_state(const Gantry__DomainGoal *goal)
{
	if (!goal)
		return WANT_NONE;
	switch (goal->goal) {
	case GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_RUNNING:
		return WANT_RUN;
	case GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_PAUSED:
		return WANT_PAUSE;
	default:
		return goal->stop_how && strcmp(goal->stop_how, "destroy") == 0 ? WANT_DESTROY : WANT_SHUTDOWN;
	}
}

static unsigned domain_migration_role(const struct reconcile_input *in)
{
	const Gantry__MigrationGoal *migration = in->migration;
	bool serves;

	if (!migration || !migration->task)
		return ROLE_NONE;
	if (migration->task->committed) {
		serves = migration->task->post_copy && in->actual_generation == migration->source_generation &&
			 !MUTANT(memory_killed_at_commit);
		if (migration->incoming)
			return ROLE_DEST_COMMITTED;
		return serves ? ROLE_SOURCE_POST_COPY : ROLE_SOURCE_COMMITTED;
	}
	if (migration->task->state != GANTRY__TASK_STATE__TASK_STATE_RUNNING)
		return ROLE_NONE;
	return migration->incoming ? ROLE_DESTINATION : ROLE_SOURCE;
}

static unsigned compare_domain_generation(const struct reconcile_input *in)
{
	if (MUTANT(generation_not_checked) || !in->goal || in->actual == ACTUAL_ABSENT ||
	    in->actual_generation == in->goal->generation)
		return AGE_SAME;
	return in->actual_generation < in->goal->generation ? AGE_OLDER : AGE_NEWER;
}

bool reconcile_is_domain_fenced(const struct reconcile_input *in)
{
	const Gantry__HaPolicy *policy = in->goal ? in->goal->policy : NULL;

	if (!in->fenced || !in->goal || !in->goal->ha)
		return false;
	/* Guests run on: no other host starts them before this one is fenced. Nothing new starts, because that may have
	 * happened by now. */
	return in->expelled || (policy && policy->isolation == GANTRY__ISOLATION__ISOLATION_STOP) ||
	       in->actual == ACTUAL_ABSENT || MUTANT(isolation_stops_all);
}

static unsigned domain_start_blocked_reason(const struct reconcile_input *in)
{
	if (reconcile_is_domain_fenced(in))
		return BAN_FENCED;
	return in->failed_this_generation && !MUTANT(generation_not_checked) ? BAN_FAILED : BAN_NONE;
}

struct reconcile_decision reconcile_choose_domain_op(const struct reconcile_input *in)
{
	unsigned want = desired_domain_state(in->goal), part = domain_migration_role(in);
	unsigned age = compare_domain_generation(in), ban = domain_start_blocked_reason(in);

	if (MUTANT(destination_before_commit) && part == ROLE_DESTINATION && in->actual == ACTUAL_COMPLETE)
		return (struct reconcile_decision){.op = OP_ACTIVATE, .reason = "mutant"};
	if (MUTANT(source_goes_on) && part == ROLE_SOURCE && in->actual == ACTUAL_OUTGOING_HELD)
		return (struct reconcile_decision){.op = OP_SETTLE_ABORT, .reason = "mutant"};
	if (MUTANT(memory_source_goes_on) && part == ROLE_SOURCE_POST_COPY && in->actual == ACTUAL_SERVING)
		return (struct reconcile_decision){.op = OP_UNPAUSE, .reason = "mutant"};
	if (MUTANT(source_survives_commit) && want == WANT_NONE && (IS_SOURCE & (1u << in->actual)))
		return (struct reconcile_decision){.op = OP_NONE, .reason = "mutant"};
	if (MUTANT(abort_keeps_destination) && part == ROLE_NONE && (IS_DESTINATION & (1u << in->actual)))
		return (struct reconcile_decision){.op = OP_NONE, .reason = "mutant"};
	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
		const struct row *r = &table[i];
		if ((r->want & want) && (r->part & part) && (r->actual & (1u << in->actual)) && (r->age & age) &&
		    (r->ban & ban))
			return (struct reconcile_decision){.op = r->op, .reason = r->reason};
	}
	assert(!"the last row matches everything");
	return (struct reconcile_decision){.op = OP_NONE, .reason = ""};
}

const char *reconcile_state_to_string(enum actual_state state)
{
	static const char *const names[] = {
		[ACTUAL_ABSENT] = "absent",	[ACTUAL_STARTING] = "starting",	 [ACTUAL_RUNNING] = "running",
		[ACTUAL_PAUSED] = "paused",	[ACTUAL_INCOMING] = "incoming",	 [ACTUAL_COMPLETE] = "complete",
		[ACTUAL_OUTGOING] = "outgoing", [ACTUAL_OUTGOING_HELD] = "held", [ACTUAL_ENDED] = "ended",
		[ACTUAL_STOPPING] = "stopping", [ACTUAL_SAVING] = "saving",	 [ACTUAL_SERVING] = "serving",
	};
	assert((size_t)state < sizeof(names) / sizeof(names[0]));
	return names[state];
}

const char *reconcile_op_to_string(enum reconcile_op op)
{
	static const char *const names[] = {
		[OP_NONE] = "nothing",	  [OP_START] = "start",	      [OP_PAUSE] = "pause",
		[OP_UNPAUSE] = "unpause", [OP_SHUTDOWN] = "shutdown", [OP_KILL] = "kill",
		[OP_CLEAN] = "clean",	  [OP_ACTIVATE] = "activate", [OP_SETTLE_ABORT] = "settle the abort",
		[OP_SERVE] = "serve",
	};
	assert((size_t)op < sizeof(names) / sizeof(names[0]));
	return names[op];
}
