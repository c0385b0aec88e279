/* Goals and heartbeats from clusterd: they are checked, and then in force until newer ones arrive. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Checks the goals, and puts them in force. Goals for another host or without a cluster (-EINVAL), and older ones
 * (-ESTALE), are refused as a whole, with the reason. A domain with an invalid goal (agent/core/goals_check.h) is named
 * in the reports, and the others are applied. -EBUSY: an unmanaged QEMU runs (domain_adopt.h). */
int agent_goals_apply(struct agent *a, Gantry__AgentGoals *goals, struct err *err);
void agent_goals_on_quorum_heartbeat(struct agent *a, const Gantry__AgentQuorum *quorum);
