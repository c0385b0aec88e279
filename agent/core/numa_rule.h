/* Which NUMA nodes of its host a domain uses: pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/cpu_mask.h"

#define NUMA_NODES_MAX 64

struct numa_node {
	uint64_t memory_bytes; /* memory available to domains */
	uint64_t used_bytes;   /* memory of the domains that were placed there */
	struct cpu_mask cpus;  /* processors that are online */
};

/* Returns a bit mask of nodes: the fewest nodes with enough free memory and, among the processors that the domain may
 * use (NULL: all), one for each vCPU; of equal sets the one with the most free memory. 0: the domain may use any node,
 * because there is only one, or because no set is sufficient. */
uint64_t numa_choose_nodes(const struct numa_node *nodes, size_t n, uint64_t memory_bytes, unsigned vcpus,
			   const struct cpu_mask *allowed);
