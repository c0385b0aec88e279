/* Finds this host's address that the other hosts of a cluster can reach. */
#pragma once

#include <netinet/in.h>

#include "lib/base/err.h"

/* Returns the address of this host that reaches `peer` (an IP or a name). Without a peer it is the only address on an
 * external interface, unlike those of docker and libvirt. -EINVAL: there are several, or none. Owner of *ret: caller.
 */
int host_address_find_local(const char *peer, char **ret, struct err *err);
/* Resolves a peer's name to an IP. -EINVAL: it cannot be resolved, or is link-local; otherwise the errno of
 * connect(2). */
int host_address_resolve(const char *peer, char ret[INET6_ADDRSTRLEN], struct err *err);
/* Returns whether this address (an IP or a name) belongs to this host, for instance because of a line in /etc/hosts. */
bool host_address_is_self(const char *peer);
/* Returns whether the IP is a loopback address: 127.0.0.0/8, ::1. */
bool host_address_is_loopback(const char *ip);
/* Returns whether an interface has an address that others can reach; it would lose it as a port of a bridge. */
bool host_interface_has_address(const char *interface);
/* Returns whether the interface is a NIC or based on one (bridge, bond, VLAN), so that it connects to other
 * machines. */
bool host_interface_has_uplink(const char *interface);
