/* Volumes that exist on two hosts (AgentGoals.replicas): a gantry-replica for each one of which this host has a
 * replica. It writes both replicas, or lets the other host write this one. agent/core/replica_rule.h decides what it is
 * told. It outlives the agent, as QEMU does. */
#pragma once

#include "agent/daemon/host/agent_state.h"

void volume_replicas_update(struct agent *a);
/* Whether QEMU can open all disks of the specification: those of such volumes need a gantry-replica. */
bool volume_replicas_are_ready(const struct agent *a, const Gantry__DomainSpec *spec);
/* Whether writes to one of them wait until the log knows that the other replica is lost. */
bool volume_replicas_block_writes(const struct agent *a, const Gantry__DomainSpec *spec);
/* Checks that this host can read and write a volume, if its pool is replicated. -EAGAIN, without a text: not yet;
 * -ESTALE: it does not have the primary replica. Also fails like host_check_replica_usable(). */
int volume_replicas_check_primary(const struct agent *a, const char *pool, const char *volume, struct err *err);
/* Appends to the report, which owns the messages. */
void volume_replicas_report(const struct agent *a, Gantry__AgentReport *report, bool changing);
