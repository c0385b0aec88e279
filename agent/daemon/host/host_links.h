/* Keeps the host's side of the guests' networks as it should be. Netlink events say when to look: then the agent reads
 * all interfaces again, and compares bridges, networks and taps with them. It also does so after its start and every
 * few seconds, so no event is needed for correctness. */
#pragma once

#include "agent/daemon/host/agent_state.h"

/* At the start of the agent: subscribes to the events, and sets up the default bridge. */
void host_links_init(struct agent *a);
/* In each pass. */
void host_links_reconcile(struct agent *a);
