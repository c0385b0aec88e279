/* Finds the domains that have a MAC address, or an IP address in the ip= of a NIC: those for whose frames the firewall
 * takes a frame with that address. Pure. */
#pragma once

#include "lib/cluster/firewall.h"

struct firewall_owner {
	uint8_t address[FIREWALL_IP_BYTES + 1]; /* its length, then its bytes */
	uint32_t domain;			/* Domain.id */
};

/* Sorted by address, then by domain. It stays valid when the state changes. */
struct firewall_owners {
	struct firewall_owner *list;
	size_t n;
};

struct firewall_owners firewall_address_owners_build(const Gantry__ClusterModel *s);
void firewall_address_owners_free(struct firewall_owners *owners);
/* Returns the number of owners of a MAC or IP address, which follow each other from *ret on. 0 also for a text that is
 * no address. */
size_t firewall_address_owners_find(const struct firewall_owners *owners, const char *text,
				    const struct firewall_owner **ret);
