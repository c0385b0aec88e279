/* Measures what this host and its domains use, at the start of each step of the usage history (lib/cluster/usage.h),
 * and sends the samples to clusterd. They wait while no clusterd is connected, up to LIMIT_USAGE_HELD. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Creates the meter, which lives as long as the agent. */
struct usage_meter *usage_meter_new(void);
/* Takes the samples when a step has begun, and sends those that wait. Called in each pass. */
void usage_meter_update(struct agent *a);
