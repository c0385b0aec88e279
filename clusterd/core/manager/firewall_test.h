/* `fw test`: whether the rules allow a connection, and why. It sends nothing, and does not know whether the networks
 * have a route. Pure. */
#pragma once

#include "clusterd/core/model/model.h"

/* Finds the firewall's verdict on a connection. -ENOENT: a side is neither a domain nor an address; -EINVAL: the
 * service is invalid, or the connection does not pass the firewall. Owner of *ret: caller. */
int firewall_test_connection(const struct model *m, const Gantry__CtlFirewallTest *test,
			     Gantry__CtlFirewallTested **ret, struct err *err);
