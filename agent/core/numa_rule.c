#include "agent/core/numa_rule.h"

static unsigned count_usable_numa_cpus(const struct numa_node *node, const struct cpu_mask *allowed)
{
	unsigned count = 0;

	for (unsigned cpu = 0; cpu < LIMIT_HOST_CPUS; cpu++)
		count += cpu_mask_has(&node->cpus, cpu) && (!allowed || cpu_mask_has(allowed, cpu));
	return count;
}

static uint64_t numa_node_free_memory(const struct numa_node *node)
{
	return node->memory_bytes > node->used_bytes ? node->memory_bytes - node->used_bytes : 0;
}

/* Returns the node that has everything by itself; -1: none. */
static int find_single_fitting_numa_node(const struct numa_node *nodes, const unsigned *cpus, size_t n,
					 uint64_t memory_bytes, unsigned vcpus)
{
	int best = -1;

	for (size_t i = 0; i < n; i++)
		if (cpus[i] >= vcpus && numa_node_free_memory(&nodes[i]) >= memory_bytes &&
		    (best < 0 || numa_node_free_memory(&nodes[i]) > numa_node_free_memory(&nodes[best])))
			best = (int)i;
	return best;
}

/* Returns the node that helps the set most: the one with the most memory, or with the most processors once the memory
 * is sufficient. */
static int pick_next_numa_node(const struct numa_node *nodes, const unsigned *cpus, size_t n, uint64_t taken,
			       bool memory)
{
	int best = -1;

	for (size_t i = 0; i < n; i++) {
		if (cpus[i] == 0 || taken >> i & 1)
			continue;
		if (best < 0 || (memory ? numa_node_free_memory(&nodes[i]) > numa_node_free_memory(&nodes[best])
					: cpus[i] > cpus[best]))
			best = (int)i;
	}
	return best;
}

uint64_t numa_choose_nodes(const struct numa_node *nodes, size_t n, uint64_t memory_bytes, unsigned vcpus,
			   const struct cpu_mask *allowed)
{
	unsigned cpus[NUMA_NODES_MAX], count = 0;
	uint64_t chosen = 0, memory = 0;
	int node;

	if (n < 2 || n > NUMA_NODES_MAX)
		return 0;
	for (size_t i = 0; i < n; i++)
		cpus[i] = count_usable_numa_cpus(&nodes[i], allowed);
	node = find_single_fitting_numa_node(nodes, cpus, n, memory_bytes, vcpus);
	if (node >= 0)
		return UINT64_C(1) << node;
	while (memory < memory_bytes || count < vcpus) {
		node = pick_next_numa_node(nodes, cpus, n, chosen, memory < memory_bytes);
		if (node < 0)
			return 0;
		chosen |= UINT64_C(1) << node;
		memory += numa_node_free_memory(&nodes[node]);
		count += cpus[node];
	}
	return chosen;
}
