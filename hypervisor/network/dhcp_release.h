/* Releases a DHCP lease on behalf of a NIC that was removed (RFC 2131, DHCPRELEASE). */
#pragma once

#include "lib/base/err.h"

/* ifname: the bridge on which this host's dnsmasq listens; server: its address there. There is no answer. */
int dhcp_release(const char *ifname, const char *server, const char *mac, const char *ip, struct err *err);
