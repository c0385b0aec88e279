#include "hypervisor/xenstore/core/cells.h"

#include "lib/base/buf.h"

#include <assert.h>
#include <stdlib.h>

/* The sanitizer sees through this allocator only if it is told what is free. */
#ifdef __SANITIZE_ADDRESS__
void __asan_poison_memory_region(const volatile void *address, size_t size);
void __asan_unpoison_memory_region(const volatile void *address, size_t size);
#define POISON(address, size) __asan_poison_memory_region(address, size)
#define UNPOISON(address, size) __asan_unpoison_memory_region(address, size)
#else
#define POISON(address, size) ((void)0)
#define UNPOISON(address, size) ((void)0)
#endif

enum { UNIT = sizeof(uint32_t), CHUNK_UNITS = 1 << CELLS_CHUNK_BITS };

static void grow_cell_allocator(struct cells *cells)
{
	assert(cells->n_chunks < CELLS_LARGE >> CELLS_CHUNK_BITS);
	cells->chunks =
		mem_realloc(cells->chunks, mem_round_up_array_capacity(cells->n_chunks + 1) * sizeof(*cells->chunks));
	cells->chunks[cells->n_chunks] = mem_realloc(NULL, CHUNK_UNITS * UNIT);
	POISON(cells->chunks[cells->n_chunks], CHUNK_UNITS * UNIT);
	cells->next = cells->n_chunks++ ? 0 : 1;
}

static uint32_t alloc_large_memory_cell(struct cells *cells, size_t size)
{
	uint32_t handle = cells->free_large;

	if (handle) {
		cells->free_large = cells->large[handle & ~CELLS_LARGE].next_free;
	} else {
		cells->large = mem_realloc(cells->large,
					   mem_round_up_array_capacity(cells->n_large + 1) * sizeof(*cells->large));
		handle = CELLS_LARGE | cells->n_large++;
	}
	cells->large[handle & ~CELLS_LARGE].cell = mem_realloc(NULL, size);
	return handle;
}

static uint32_t bytes_to_allocator_units(size_t size)
{
	return (uint32_t)(size + UNIT - 1) / UNIT;
}

uint32_t cells_alloc_memory(struct cells *cells, size_t size)
{
	uint32_t units = bytes_to_allocator_units(size), handle;

	cells->used += size;
	if (units > CELLS_SMALL_UNITS)
		return alloc_large_memory_cell(cells, size);
	handle = cells->free[units];
	if (handle) {
		UNPOISON(cells_handle_to_pointer(cells, handle), units * UNIT);
		cells->free[units] = *(uint32_t *)cells_handle_to_pointer(cells, handle);
		return handle;
	}
	if (!cells->n_chunks || cells->next + units > CHUNK_UNITS)
		grow_cell_allocator(cells);
	handle = (uint32_t)(cells->n_chunks - 1) << CELLS_CHUNK_BITS | cells->next;
	cells->next += units;
	UNPOISON(cells_handle_to_pointer(cells, handle), units * UNIT);
	return handle;
}

void cells_free_memory(struct cells *cells, uint32_t handle, size_t size)
{
	uint32_t units = bytes_to_allocator_units(size);

	cells->used -= size;
	if (handle & CELLS_LARGE) {
		free(cells_handle_to_pointer(cells, handle));
		cells->large[handle & ~CELLS_LARGE].next_free = cells->free_large;
		cells->free_large = handle;
		return;
	}
	*(uint32_t *)cells_handle_to_pointer(cells, handle) = cells->free[units];
	cells->free[units] = handle;
	POISON(cells_handle_to_pointer(cells, handle), units * UNIT);
}

void cells_destroy_allocator(struct cells *cells)
{
	assert(!cells->used);
	for (size_t i = 0; i < cells->n_chunks; i++)
		free(cells->chunks[i]);
	free(cells->chunks);
	free(cells->large);
	*cells = (struct cells){0};
}
