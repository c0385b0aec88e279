/* The cluster's networks on this host: created, checked and removed as the goals request. If this host is the gateway
 * of a network, it also has that network's address, nftables rules and dnsmasq. */
#pragma once

#include "agent/daemon/host/agent_state.h"

void host_networks_update(struct agent *a);
/* Why this network does not work here; NULL: it does. Valid until the next update. */
const char *host_networks_get_error(const struct agent *a, const Gantry__Network *n);
void host_networks_report(const struct agent *a, Gantry__AgentReport *report);
