/* What this host offers: capacity, versions, accelerator. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Called in each pass: reads the capacity, and tests accelerators until one is known to work. */
void host_info_probe(struct agent *a);
/* Describes the host for the report. Owner: caller. */
Gantry__Host *host_info_to_message(const struct agent *a);
