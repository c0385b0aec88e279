/* The default bridge of domains, and the NIC behind it, as configured in host.yaml. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* At the start of the agent: adds the uplink to the bridge, as the first domain would do. */
void host_bridge_init(struct agent *a);
/* Checks regularly what is behind the bridge. */
void host_bridge_check_uplink(struct agent *a);
void host_bridge_report_no_uplink(const struct agent *a, Gantry__AgentReport *report);
