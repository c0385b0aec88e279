/* Sends a command and waits for the task that it starts, with the progress output that the user wants. */
#pragma once

#include <stdint.h>

#include "lib/view/task_view.h"
#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Shows the task's progress until it has ended, with whatever result. *ret is the finished task (owner: caller). Fails
 * like task_watch(). */
int task_follow(struct invocation *inv, uint64_t task_id, Gantry__CtlTask **ret);
/* Waits until the task has ended. Returns 0 if it succeeded; *ret is the finished task (owner: caller). -EREMOTEIO: it
 * has failed or was cancelled, or clusterd does not know it; otherwise the errors of ctl_connect(). A positive result
 * is the exit status: 130 for Ctrl-C, 124 for --timeout; the task then continues, and stderr says so. */
int task_wait(struct invocation *inv, uint64_t task_id, Gantry__CtlTask **ret);
/* Prints the result: `done` as text ("web1 is started"; NULL: derived from the task), or the task for programs. Fails
 * like output_print_object(). */
int task_print_outcome(struct invocation *inv, const Gantry__CtlTask *end, const char *done);
/* Prints the result of a command without waiting: the number of its task, or `done`. Fails like output_print_object().
 */
int task_print_command_result(struct invocation *inv, const Gantry__CommandResult *result, const char *done);
/* The part of task_run() that follows the proposal. Fails like task_run(). */
int task_finish(struct invocation *inv, const Gantry__CommandResult *result, const char *done);
/* Proposes a command (ctl_propose_command()), waits for its task unless --no-wait is given, and prints the result.
 * Fails like ctl_propose_command() or output_print_object(), or like task_wait(), so also with a positive exit status.
 */
int task_run(struct invocation *inv, ProtobufCMessage *body, const char *done);
