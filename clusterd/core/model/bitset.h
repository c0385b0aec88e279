/* A set of positions in a list, one bit each. It grows as needed. {0} is the empty set. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct marks {
	uint64_t *bits;
	size_t n_blocks;
	size_t count; /* of the marked positions */
};

void bitset_free(struct marks *set);
/* Marks the positions below n, and no others. */
void bitset_set_first_n(struct marks *set, size_t n);
void bitset_clear_all(struct marks *set);
void bitset_set(struct marks *set, size_t at);
void bitset_unset(struct marks *set, size_t at);
bool bitset_test(const struct marks *set, size_t at);
/* Returns the first marked position from this one on, or SIZE_MAX. */
size_t bitset_next_set_bit(const struct marks *set, size_t from);
/* Follows a list that has got a new item at this position, and marks that. */
void bitset_insert_and_shift(struct marks *set, size_t at);
/* Follows a list that has lost the item at this position. */
void bitset_delete_and_shift(struct marks *set, size_t at);
