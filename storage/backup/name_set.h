/* Names of chunks, and sets of them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPO_NAME_BYTES 32

/* The name of a chunk. All zeros: a chunk that has only zeros, which is never stored. */
struct chunk_name {
	uint8_t bytes[REPO_NAME_BYTES];
};

/* {0} is empty. */
struct name_set {
	struct chunk_name *slots; /* all zeros: free; a chunk of zeros is never stored */
	size_t n, cap;
};

/* Returns whether the name is new. */
bool name_set_add(struct name_set *s, const struct chunk_name *name);
bool name_set_has(const struct name_set *s, const struct chunk_name *name);
void name_set_free(struct name_set *s);
bool chunk_name_is_zero(const struct chunk_name *name);
