/* Reads a guest's IP addresses from its agent's list of network interfaces (guest-network-get-interfaces). Pure. The
 * guest may be broken or hostile: only valid addresses are taken, and they are written anew. The protocol: QEMU,
 * qga/qapi-schema.json, GuestNetworkInterface. */
#pragma once

#include <netinet/in.h>
#include <stddef.h>

#include "lib/base/limits.h"
#include "proto/domain.pb-c.h"

struct qga_addresses {
	char text[LIMIT_GUEST_ADDRESSES][INET6_ADDRSTRLEN];
	size_t n;
};

/* line: without its end. Returns false, and leaves *ret unchanged, if it is not such a list. Addresses of the domain's
 * own NICs come first, and IPv4 before IPv6. Loopback, link-local and multicast addresses are left out. */
bool qga_addresses_parse(const char *line, size_t len, const Gantry__DomainSpec *spec, struct qga_addresses *ret);
#define QGA_ADDRESSES_QUERY "{\"execute\":\"guest-network-get-interfaces\"}\n"
