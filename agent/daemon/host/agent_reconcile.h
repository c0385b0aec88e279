/* The pass: what the agent does whenever something has changed, and at every tick. It looks at everything, so that a
 * lost callback or a repeated goal changes nothing; each domain gets at most one operation. */
#pragma once

#include "agent/daemon/host/agent_state.h"

#define AGENT_TICK_MS 100 /* how often throttles, retries and the self-fence are checked */

void agent_reconcile(struct agent *a);
