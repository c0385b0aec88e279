#include "agent/core/migration_rule.h"

#include <stddef.h>

#include "lib/cluster/migration.h"

enum migration_decision migration_rule_commit_or_abort(const struct migration_facts *f)
{
	bool listed = f->goal && migration_attempt_id(f->goal->task) == f->task_id;
	bool committed = listed && f->goal->task->committed;

	if (listed && !committed && f->goal->task->state == GANTRY__TASK_STATE__TASK_STATE_RUNNING)
		return MIGRATION_UNDECIDED;
	/* A finished task is no longer in the goals: the owner of the domain then shows how it ended. */
	if (f->incoming && committed)
		return MIGRATION_WAITS_FOR_DOMAIN;
	if (f->incoming)
		return f->owner && f->owner->generation > f->source_generation ? MIGRATION_COMMITTED
									       : MIGRATION_ABORTED;
	if (committed && f->goal->task->post_copy)
		return MIGRATION_SERVES;
	if (committed || !f->owner || f->owner->generation > f->source_generation)
		return MIGRATION_COMMITTED;
	return f->domain_here ? MIGRATION_WAITS_FOR_DOMAIN : MIGRATION_ABORTED;
}

bool migration_rule_destination_is_lost(const Gantry__Task *task, Gantry__MigrationStage own)
{
	/* The source sends memory only after the destination has said that it is ready. */
	return own < GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY && task->stage >= GANTRY__MIGRATION_STAGE__STAGE_PRE_COPY;
}

static bool is_post_copy_migration(const Gantry__MigrationGoal *goal)
{
	return goal && goal->task->committed && goal->task->post_copy;
}

bool migration_rule_post_copy_is_lost(const Gantry__MigrationGoal *goal, bool whole, uint64_t silent_ms)
{
	bool source_lost = goal && goal->task->source_lost && goal->task->source_lost[0] != '\0';

	return is_post_copy_migration(goal) && !whole &&
	       (!goal->incoming || source_lost || silent_ms >= MIGRATION_RULE_SILENT_MS);
}

bool migration_rule_post_copy_is_pending(const Gantry__MigrationGoal *goal)
{
	return is_post_copy_migration(goal) && goal->incoming;
}
