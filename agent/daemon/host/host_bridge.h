/* The host's bridges and their uplinks: which are missing or lead nowhere (docs/admin/networks.md). A bridge has to
 * have an uplink if host.yaml names one, if it has one on another host, or if this agent has seen one in it. Other
 * bridges are isolated by design. The agent restores only the default bridge, and only if host.yaml names its uplink.
 */
#pragma once

#include "agent/daemon/host/agent_state.h"
#include "hypervisor/network/link_table.h"

/* At the start of the agent: adds the uplink to the default bridge, as the first domain would do. */
void host_bridge_init(struct agent *a);
/* Judges all bridges. May bring host.links_check_ms forward, to see whether a fault lasts. */
void host_bridge_observe(struct agent *a, const struct link_table *links);
/* Sets the conditions for bridges and networks. */
void host_bridge_set_conditions(struct agent *a);
/* Adds Host.bridges, Host.dead_uplinks, and the bridges of Host.lost_networks. */
void host_bridge_report(const struct agent *a, Gantry__AgentReport *report);
