/* Memory for the nodes of the tree. A cell has a 32-bit handle and no header, which makes a typical node half as large
 * as with malloc() and pointers. Cells never move.
 *
 * A small cell that is free is used again only for the same size. Large ones come from malloc(), which joins free
 * memory: otherwise a guest could leave megabytes behind for each size of its values. */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
	CELLS_SMALL_UNITS = 32,
	CELLS_CHUNK_BITS = 14, /* a chunk has 2^14 words */
};

#define CELLS_LARGE (1u << 31) /* in a handle: the rest is an index of cells.large */

/* Starts as zeros. The handle 0 is no cell. */
struct cells {
	uint32_t **chunks;
	size_t n_chunks;
	uint32_t next;			      /* first word of the last chunk that was never used */
	uint32_t free[CELLS_SMALL_UNITS + 1]; /* lists of handles, by words */
	union cells_slot {
		void *cell;
		uint32_t next_free;
	} * large;
	uint32_t n_large, free_large;
	size_t used; /* bytes asked for and not given back */
};

static inline void *cells_handle_to_pointer(const struct cells *cells, uint32_t handle)
{
	if (__builtin_expect(handle & CELLS_LARGE, 0))
		return cells->large[handle & ~CELLS_LARGE].cell;
	return cells->chunks[handle >> CELLS_CHUNK_BITS] + (handle & ((1u << CELLS_CHUNK_BITS) - 1));
}

/* Returns a cell of at least size bytes, aligned to 4, with any contents. */
uint32_t cells_alloc_memory(struct cells *cells, size_t size);
/* Frees a cell; size is the one it was taken with. */
void cells_free_memory(struct cells *cells, uint32_t handle, size_t size);
/* Frees the rest, after all cells were given back. */
void cells_destroy_allocator(struct cells *cells);
