/* What a host can observe of the infrastructure (docs/internals/isolation.md). Asks only the kernel and local files. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"

/* IP addresses, subnets, MAC addresses or DNS names. {0} is an empty list. */
struct infra_list {
	char **items;
	size_t n;
};

/* Both append copies. */
void infra_list_add(struct infra_list *list, const char *item);
void infra_list_add_all(struct infra_list *list, char *const *items, size_t n);
/* Sorts the list and removes duplicates. */
void infra_list_sort(struct infra_list *list);
/* list: sorted. */
bool infra_list_has(const struct infra_list *list, const char *item);
/* Sorts `from` and moves it into the list. Returns whether that has changed the list. */
bool infra_list_replace(struct infra_list *list, struct infra_list *from);
void infra_list_free(struct infra_list *list);

/* Appends the host's IP addresses, and the MAC addresses of their interfaces. Those of overlays, taps and containers,
 * which other hosts need not know, go to `local`. Fails with the errno of getifaddrs(3). */
int infra_scan_interfaces(struct infra_list *shared, struct infra_list *local, struct err *err);
/* Appends the servers of the host's mounts, iSCSI and NVMe sessions and quorum device. root: "", except in tests. */
void infra_scan_servers(const char *root, struct infra_list *ret);
/* Appends the MAC addresses that the kernel has learnt for the IP addresses in a sorted list. */
void infra_scan_neighbours(const struct infra_list *addresses, struct infra_list *ret);
