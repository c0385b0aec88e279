/* `fw list` and `fw show`: the rule sets with their domains, and the sums of the hosts' counters. Pure. */
#pragma once

#include "clusterd/core/model/model.h"

/* Returns the sets with all counters at 0. only: the name of one, or "" for all. -ENOENT: there is no such set. Owner
 * of *ret: caller. */
int firewall_status_new(const struct model *m, const char *only, Gantry__CtlFirewallSets **ret, struct err *err);
/* Adds what one host has counted for one domain. The model may have changed meanwhile. */
void firewall_status_add_counters(Gantry__CtlFirewallSets *status, const struct model *m,
				  const Gantry__FirewallSeen *seen);
