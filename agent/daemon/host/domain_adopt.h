/* Finds the domains of this host after a restart of the agent: every directory of PATH_DOMAINS has a record. Before the
 * first goals arrive only QEMUs that never ran a guest are killed (an interrupted start or incoming migration). */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Called once, at the start of the agent. Returns how many running QEMUs were found. */
unsigned domain_adopt_all(struct agent *a);
/* agent.unmanaged lists the QEMUs whose record could not be read. Removes those that have ended, and sets the
 * condition. Called in each pass. */
void domain_adopt_watch_unmanaged(struct agent *a);
