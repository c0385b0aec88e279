/* The host that has the periodic copy of a domain (AgentGoals.domain_copies): a gantry-backup receives its rounds. When
 * the copy has become the domain's disks, another one completes them before the domain starts. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Once per pass. */
void copy_receivers_update(struct agent *a);
/* Returns why the domain's disks are not ready for a start, or NULL if they are. Valid until the next pass. */
const char *copy_receivers_hindrance(const struct agent *a, const char *uuid);
