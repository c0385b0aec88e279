/* Releases a DHCP lease on behalf of a NIC that was removed (RFC 2131, DHCPRELEASE). */
#pragma once

#include "lib/base/err.h"

/* Sends a DHCPRELEASE for a lease. ifname: the bridge on which this host's dnsmasq listens; server: its address there.
 * There is no answer. -EINVAL: an address is invalid; otherwise the errno of socket(2), setsockopt(2) or sendto(2). */
int dhcp_release(const char *ifname, const char *server, const char *mac, const char *ip, struct err *err);
