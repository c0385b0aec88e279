/* Lists of corosync's node ids, in any order. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Returns whether `id` is among the n ids. `ids` may be NULL if n is 0. */
static inline bool node_ids_contain(const uint32_t *ids, size_t n, uint32_t id)
{
	/* Most clusters have the nodes 1 to n. */
	if (id - 1 < n && ids[id - 1] == id)
		return true;
	for (size_t i = 0; i < n; i++)
		if (ids[i] == id)
			return true;
	return false;
}
