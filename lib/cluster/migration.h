/* What the model and the agents share about migrations: defaults and limits (MigrationOptions), and attempts. The
 * defaults that users can change are in lib/cluster/settings.c. */
#pragma once

#include "proto/task.pb-c.h"

#define MIGRATION_DOWNTIME_MS_DEFAULT 100
#define MIGRATION_PAUSE_MS_DEFAULT 2000 /* if throttling is not enough, and the user has limited no downtime */
#define MIGRATION_DOWNTIME_MS_MAX 600000
#define MIGRATION_DEADLINE_MS_MAX 604800000 /* a week */
#define MIGRATION_PAUSE_MS_MAX 86400000
#define MIGRATION_RETRIES_MAX 3
#define MIGRATION_CONCURRENT_DEFAULT 2	   /* per host */
#define MIGRATION_DRAIN_MAX 8		   /* while a host is drained, unless a limit is set: manager_pace.c */
#define MIGRATION_BANDWIDTH_MIN (1u << 20) /* with less, even the last pages of an idle guest take too long */

/* A migration that loses its connection is retried within its task, so users wait for one task only. For the agents
 * each attempt is a migration of its own, with an ID from the counter of the tasks: nothing that is left of an earlier
 * attempt, such as a QEMU, a connection or a report, can be taken for the present one. */

/* Returns the ID by which the agents know the present attempt. That of the first one is the task's. */
static inline uint64_t migration_attempt_id(const Gantry__Task *task)
{
	return task->retry_id ?: task->id;
}
