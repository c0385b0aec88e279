/* The host that has the asynchronous replica of a domain (AgentGoals.replications): a gantry-backup receives its
 * rounds. When the replica has become the domain's disks, another one completes them before the domain starts. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Starts and ends the receivers as the goals require. Once per pass. */
void replica_receivers_update(struct agent *a);
/* Returns why the domain's disks are not ready for a start, or NULL if they are. Valid until the next pass. */
const char *replica_receivers_not_ready_reason(const struct agent *a, const char *uuid);
/* Checks that the volume is no promoted replica that lacks a part of its last round.
 * Errors: -EAGAIN: the round is being written (err is not set); -EIO: that has failed. */
int replica_receivers_check_volume(const struct agent *a, const char *pool, const char *name, struct err *err);
/* Appends to the report, which owns the messages. */
void replica_receivers_report(const struct agent *a, Gantry__AgentReport *report);
