/* What this host offers: capacity, versions, accelerator. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Called in each pass: reads the memory and the CPUs once a second. */
void host_info_read_capacity(struct agent *a);
/* Describes the host for the report. Owner: caller. */
Gantry__Host *host_info_to_message(const struct agent *a);
