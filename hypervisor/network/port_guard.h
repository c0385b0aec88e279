/* Limits what a guest may send through its port: only with its own addresses, and only so fast. nftables rules for all
 * ports of the host in one table: in the bridge family for ports of the kernel's bridges, and in the netdev family,
 * where a frame is seen before Open vSwitch takes it, for those of its bridges. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

struct port_guard {
	const char *ifname; /* the tap */
	const char *mac;
	const char *ip; /* the allowed addresses, IPv4 and IPv6, separated by blanks; empty: any, and any MAC address */
	uint64_t rate_bytes_per_s; /* 0: no limit */
	uint64_t burst_bytes;
	bool in_subnet; /* of the cluster: an empty `ip` then means that the subnet was full, and allows no address */
};

enum port_guard_family { GUARD_BRIDGE, GUARD_NETDEV };
/* Returns the content of the table; NULL: no port needs a rule. In the netdev family the text changes when a tap was
 * created again, which the old rules do not see. Owner: caller. */
char *port_guard_build_nft_rules(const struct port_guard *ports, size_t n, enum port_guard_family family);
