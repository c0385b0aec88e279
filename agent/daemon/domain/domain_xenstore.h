/* The domains in the host's XenStore (docs/admin/xenstore.md). Each has its tree from the begin of its start until
 * nothing of it is left, also as the destination of a migration. No domain waits for the store: without a daemon
 * nothing happens here, and a new daemon gets everything again. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/xenstore/xs_client.h"

void domain_xenstore_init(struct host *h);
/* Reconciles the domains' nodes in XenStore. Called once per pass, after the domains. */
void domain_xenstore_update(struct host *h);
/* Adds what the cluster has to learn: the domains' own parts, and the changes that were requested. */
void domain_xenstore_report(const struct host *h, Gantry__AgentReport *report);

/* Returns the agent's connection. Never NULL. */
struct xs_client *domain_xenstore_client(const struct host *h);
/* Returns the domain's id, as `clusterctl list` shows it; 0: the goals do not tell. */
uint32_t domain_xenstore_domid(const struct domain *d);
/* Returns whether the tree of d->spec is in the store, or ahead of any request that is made now. The directories of its
 * devices are xen_tree_device_backend_path(). */
bool domain_xenstore_has_tree(const struct domain *d);
/* Returns what control/shutdown has had for some seconds, and empties it; NULL: nothing. Owner: caller. */
char *domain_xenstore_pop_shutdown_request(struct domain *d);
