/* A migration that loses its connection is retried within its task, so users wait for one task only. For the agents
 * each attempt is a migration of its own, with an ID from the counter of the tasks: nothing that is left of an earlier
 * attempt, such as a QEMU, a connection or a report, can be taken for the present one. */
#pragma once

#include "proto/task.pb-c.h"

/* Returns the ID by which the agents know the present attempt. That of the first one is the task's. */
static inline uint64_t migration_attempt_id(const Gantry__Task *task)
{
	return task->retry_id ?: task->id;
}
