/* Ends the guests of a host that is going down without the cluster, on the request of clusterctl (HostShutdown);
 * agent/core/shutdown_rule.h decides. The model still has the domains as running, so they start again after the boot.
 */
#pragma once

#include "agent/daemon/domain/client.h"
#include "agent/daemon/domain/domain.h"

/* Begins or continues the shutdown, and answers. */
void host_shutdown_on_request(struct client *c, const Gantry__HostShutdown *request);
/* Called in each pass, before the domains. */
void host_shutdown_update(struct host *h);
/* Returns what happens to the domain in this pass. Gives its save up if its turn has come. */
enum host_stop host_shutdown_step_domain(struct domain *d);
