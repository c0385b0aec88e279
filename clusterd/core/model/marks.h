/* A set of positions in a list, one bit each. It grows as needed. {0} is the empty set. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct marks {
	uint64_t *bits;
	size_t n_blocks;
	size_t count; /* of the marked positions */
};

void marks_free(struct marks *set);
/* Marks the positions below n, and no others. */
void marks_fill(struct marks *set, size_t n);
void marks_clear(struct marks *set);
void marks_add(struct marks *set, size_t at);
void marks_remove(struct marks *set, size_t at);
bool marks_has(const struct marks *set, size_t at);
/* Returns the first marked position from this one on, or SIZE_MAX. */
size_t marks_next(const struct marks *set, size_t from);
/* Follows a list that has got a new item at this position, and marks that. */
void marks_insert_position(struct marks *set, size_t at);
/* Follows a list that has lost the item at this position. */
void marks_delete_position(struct marks *set, size_t at);
