/* Checks a network on this host (NetworkCheck): which other hosts are in the same segment as its bridge, whether long
 * frames pass, who has the addresses of its domains, and what keeps a gateway from forwarding. The other hosts are
 * checked at the same time. The check changes nothing. */
#pragma once

#include "agent/daemon/domain/client.h"

/* Answers after 2 s with NetworkFacts. One check for each client: -EBUSY. -EINVAL: the request has no mark; -ENOENT:
 * the network is unknown. */
int network_task_probe_network(struct client *c, const Gantry__NetworkCheck *check, struct err *err);
