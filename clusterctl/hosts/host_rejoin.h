/* Lets a host join again that was removed from the cluster while it was away. */
#pragma once

#include "clusterctl/hosts/host_setup.h"

/* Prepares a host whose clusterd reports that the cluster has removed it. Takes missing options from host.yaml, and
 * moves the former files aside. Fails with -EBUSY if a domain still runs here, unless forced, because the cluster does
 * not know it on this host and would stop it. */
int host_rejoin_prepare(struct invocation *inv, struct host_setup *s);
