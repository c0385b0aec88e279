/* Runs a task for each of several domains at the same time. One that is refused or fails is reported on stderr, and
 * does not stop the others. */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "clusterctl/command.h"

struct task_batch {
	struct invocation *inv;
	const char *participle; /* "stopped", for "web1 was not stopped" */
	uint64_t *ids;
	size_t n_ids, failed;
};

/* Proposes a command that starts a task. Fails like ctl_propose_command(), unless only this command was refused. */
int task_batch_add(struct task_batch *b, ProtobufCMessage *body);
/* The same for a command that clusterd has proposed. Fails like task_print_command_result(). */
int task_batch_add_result(struct task_batch *b, const Gantry__CommandResult *result);
/* Frees the batch. If rc is 0, it first waits for the tasks (unless --no-wait is given) and prints their results.
 * Returns the exit status: 1 if any has failed. Fails like task_watch(), or with rc. */
int task_batch_finish(struct task_batch *b, int rc);
