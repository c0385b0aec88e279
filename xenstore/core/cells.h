/* Memory for the nodes of the tree. A cell has a 32-bit handle and no header, which makes a typical node half as large
 * as with malloc() and pointers. Cells never move. A free cell is used again for the same class of sizes. */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
	CELLS_SIZE_MAX = 16384,
	CELLS_CHUNK_BITS = 14, /* a chunk has 2^14 words */
	CELLS_CLASSES = 64,
};

/* Starts as zeros. The handle 0 is no cell. */
struct cells {
	uint32_t **chunks;
	size_t n_chunks;
	uint32_t next; /* first word of the last chunk that was never used */
	uint32_t free[CELLS_CLASSES];
	size_t used; /* bytes asked for and not given back */
};

static inline void *cells_at(const struct cells *cells, uint32_t handle)
{
	return cells->chunks[handle >> CELLS_CHUNK_BITS] + (handle & ((1u << CELLS_CHUNK_BITS) - 1));
}

/* Returns a cell of at least size bytes, aligned to 4, with any contents. */
uint32_t cells_take(struct cells *cells, size_t size);
/* Frees a cell; size is the one it was taken with. */
void cells_give(struct cells *cells, uint32_t handle, size_t size);
/* Frees all cells. */
void cells_free(struct cells *cells);
