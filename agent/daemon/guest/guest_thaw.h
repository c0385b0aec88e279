/* Thaws the file systems of a guest if this agent dies while they are frozen: a process of its own waits for that. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"

struct guest_thaw;
/* Starts the process that thaws the guest's file systems. socket: the guest agent's port. Fails like
 * subprocess_run(). */
int guest_thaw_arm_failsafe(uv_loop_t *loop, const char *socket, struct guest_thaw **ret, struct err *err);
/* The guest has said that they are thawed. */
void guest_thaw_disarm_failsafe(struct guest_thaw *guard);
/* What that process does (gantry-agent --thaw SOCKET). Returns its exit status: EXIT_FAILURE if the guest could not be
 * thawed. */
int guest_thaw_helper_main(const char *socket);
