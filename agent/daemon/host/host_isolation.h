/* Keeps this host's guests from the infrastructure (docs/internals/isolation.md): collects its addresses for the taps'
 * filter, and maintains the host's own nftables table. What is not enforced is the condition isolation-incomplete. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* Call this in each pass, before the rules of the taps are updated. Without `changed` it observes the host only every
 * few seconds, and when the goals have another infrastructure. */
void host_isolation_update(struct agent *a, bool changed);
/* Restores the nftables table if somebody has changed it. */
void host_isolation_repair_rules(struct agent *a);
/* Adds Host.interface_addresses and Host.servers. */
void host_isolation_report(const struct agent *a, Gantry__AgentReport *report);
