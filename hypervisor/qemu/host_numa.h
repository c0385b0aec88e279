/* NUMA nodes and huge pages of this host; preferred nodes for memory, and merging of equal pages (KSM). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/cluster/huge_pages.h"
#include "lib/base/cpu_mask.h"

#define HOST_NODES_MAX 64

struct host_node {
	struct cpu_mask cpus;
	uint64_t memory_bytes;		       /* without its huge pages */
	uint64_t huge_bytes[HUGE_PAGES_KINDS]; /* [HugePages]: in pages of that size, used or free */
};

/* sys: /sys, or a test's directory. Fills at most HOST_NODES_MAX. Returns the number of nodes, 0 on a kernel without
 * NUMA.
 */
size_t host_numa_nodes_read(const char *sys, struct host_node *ret);
/* Returns the total size of all huge pages of this kind on the host in bytes; 0 for HUGE_PAGES_NONE. */
uint64_t host_hugepage_bytes(const char *sys, Gantry__HugePages pages);
/* Switches the merging of equal pages (KSM). -ENOENT: the kernel does not have it. */
int host_ksm_set(const char *sys, bool on);
/* Sets the preferred nodes (bit i: node i; 0: none) for the memory of processes that this thread starts. Fails with the
 * errno of set_mempolicy(2). */
int host_numa_set_preferred(uint64_t nodes);
