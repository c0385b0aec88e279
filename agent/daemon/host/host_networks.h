/* The cluster's networks on this host: created, checked and removed as the goals request. If this host is the gateway
 * of a network, it also has that network's address, nftables rules and dnsmasq. */
#pragma once

#include "agent/daemon/host/agent_state.h"
#include "lib/base/buf.h"

/* Returns whether the goals have other networks, leases, peers or bridges than at the last call, or a peer is
 * reached over another link. */
bool host_networks_accept_goals(struct agent *a);
/* Compares the networks with the accepted goals, and repairs them. Without `changed` at most every few seconds. */
void host_networks_update(struct agent *a, bool changed);
/* Restores the gateway's nftables table if somebody has changed it. */
void host_networks_repair_rules(struct agent *a);
/* Appends the errors of all networks, separated by "; ". */
void host_networks_describe_errors(const struct agent *a, struct buf *text);
/* Why this network does not work here; NULL: it does. Valid until the next update. */
const char *host_networks_get_error(const struct agent *a, const Gantry__Network *n);
void host_networks_report(const struct agent *a, Gantry__AgentReport *report);
