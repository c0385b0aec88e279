/* Searches lists that are sorted by a number. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

typedef uint64_t sorted_key_fn(const void *list, size_t at);

/* Returns the position of the first of n items whose key is not below `key`: where that key is, or belongs. n: all keys
 * are below it. */
static inline size_t sorted_lower_bound(const void *list, size_t n, sorted_key_fn *key_at, uint64_t key)
{
	size_t low = 0, high = n;

	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (key_at(list, mid) < key)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}
