/* Names of chunks, and sets of them. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/hash_table.h"

#define REPO_NAME_BYTES 32

/* The name of a chunk. All zeros: a chunk that has only zeros, which is never stored. */
struct chunk_name {
	uint8_t bytes[REPO_NAME_BYTES];
};

/* {0} is empty. */
struct name_set {
	struct chunk_name *names; /* in the order of their addition; never all zeros */
	size_t n;
	struct hash_table positions;
};

/* Returns whether the name is new. */
bool name_set_add_chunk(struct name_set *s, const struct chunk_name *name);
bool name_set_has_chunk(const struct name_set *s, const struct chunk_name *name);
void name_set_free(struct name_set *s);
bool chunk_name_is_zero(const struct chunk_name *name);
