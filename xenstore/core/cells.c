#include "xenstore/core/cells.h"

#include "lib/buf.h"

#include <assert.h>
#include <stdlib.h>

/* The sanitizer sees through this allocator only if it is told what is free. */
#ifdef __SANITIZE_ADDRESS__
void __asan_poison_memory_region(const volatile void *address, size_t size);
void __asan_unpoison_memory_region(const volatile void *address, size_t size);
#define FORBID(address, size) __asan_poison_memory_region(address, size)
#define ALLOW(address, size) __asan_unpoison_memory_region(address, size)
#else
#define FORBID(address, size) ((void)0)
#define ALLOW(address, size) ((void)0)
#endif

enum { WORD = sizeof(uint32_t), CHUNK_WORDS = 1 << CELLS_CHUNK_BITS, EXACT_WORDS = 32 };

/* Small cells fit exactly. Larger ones grow by a quarter from class to class: with few classes, a guest that changes
 * the sizes of its values leaves few free cells behind. */
static unsigned class_of(size_t size, uint32_t *words)
{
	unsigned class = EXACT_WORDS;

	assert(size && size <= CELLS_SIZE_MAX);
	*words = (uint32_t)(size + WORD - 1) / WORD;
	if (*words <= EXACT_WORDS)
		return *words;
	for (*words = EXACT_WORDS; *words * WORD < size; *words += *words / 4)
		class += 1;
	return class;
}

static void add_chunk(struct cells *cells)
{
	assert(cells->n_chunks < (1u << (32 - CELLS_CHUNK_BITS)));
	cells->chunks = mem_realloc(cells->chunks, mem_room(cells->n_chunks + 1) * sizeof(*cells->chunks));
	cells->chunks[cells->n_chunks] = mem_realloc(NULL, CHUNK_WORDS * WORD);
	FORBID(cells->chunks[cells->n_chunks], CHUNK_WORDS * WORD);
	cells->next = cells->n_chunks++ ? 0 : 1;
}

uint32_t cells_take(struct cells *cells, size_t size)
{
	uint32_t words, *list = &cells->free[class_of(size, &words)], handle = *list;

	cells->used += size;
	if (handle) {
		ALLOW(cells_at(cells, handle), words * WORD);
		*list = *(uint32_t *)cells_at(cells, handle);
		return handle;
	}
	if (!cells->n_chunks || cells->next + words > CHUNK_WORDS)
		add_chunk(cells);
	handle = (uint32_t)(cells->n_chunks - 1) << CELLS_CHUNK_BITS | cells->next;
	cells->next += words;
	ALLOW(cells_at(cells, handle), words * WORD);
	return handle;
}

void cells_give(struct cells *cells, uint32_t handle, size_t size)
{
	uint32_t words, *list = &cells->free[class_of(size, &words)];

	cells->used -= size;
	*(uint32_t *)cells_at(cells, handle) = *list;
	*list = handle;
	FORBID(cells_at(cells, handle), words * WORD);
}

void cells_free(struct cells *cells)
{
	for (size_t i = 0; i < cells->n_chunks; i++)
		free(cells->chunks[i]);
	free(cells->chunks);
	*cells = (struct cells){0};
}
