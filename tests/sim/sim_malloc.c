/* Memory for the simulator, which is one thread that takes and gives back hundreds of millions of small blocks: a list
 * of free ones for each size, no headers, nothing ever joined. Large blocks are the C library's, which finds its
 * malloc() and free() replaced by these. With a sanitizer its own are used: it wants to see each block. */
#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) && defined(__GLIBC__)

#define GRAIN 16u		  /* bytes between two sizes, and what blocks are aligned to */
#define SMALL_MAX 1024u		  /* bytes */
#define PAGE (64u << 10)	  /* holds blocks of one size */
#define ARENA_BYTES (32ull << 30) /* of addresses; what is not used costs nothing */

void *__libc_malloc(size_t size);
void *__libc_calloc(size_t n, size_t size);
void *__libc_realloc(void *p, size_t size);
void __libc_free(void *p);

struct block {
	struct block *next;
};

static struct block *unused[SMALL_MAX / GRAIN + 1]; /* by size in grains */
static uint8_t grains[ARENA_BYTES / PAGE];	    /* of the blocks in a page */
static char *arena;
static size_t n_pages;

static bool is_small_block(const void *p)
{
	return arena && (uintptr_t)p - (uintptr_t)arena < ARENA_BYTES;
}

static size_t block_size(const void *p)
{
	return (size_t)grains[((uintptr_t)p - (uintptr_t)arena) / PAGE] * GRAIN;
}

/* A page more of blocks of this size; NULL: there is none. */
static struct block *refill_free_list(size_t n)
{
	struct block *first = NULL;
	char *page;

	if (!arena) {
		void *p = mmap(NULL, ARENA_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE,
			       -1, 0);

		arena = p == MAP_FAILED ? NULL : p;
		/* Large clusters walk through hundreds of MiB. */
		if (arena)
			madvise(arena, ARENA_BYTES, MADV_HUGEPAGE);
	}
	if (!arena || n_pages == ARENA_BYTES / PAGE)
		return NULL;
	page = arena + n_pages * PAGE;
	grains[n_pages++] = (uint8_t)n;
	for (size_t at = PAGE / (n * GRAIN); at-- > 0;) {
		struct block *b = (struct block *)(page + at * n * GRAIN);

		b->next = first;
		first = b;
	}
	return first;
}

/* Not malloc() itself: of that and memset() the compiler would make a calloc() that calls itself. */
static void *alloc_block(size_t size)
{
	size_t n = size ? (size + GRAIN - 1) / GRAIN : 1;
	struct block *b;

	if (size > SMALL_MAX)
		return __libc_malloc(size);
	b = unused[n] ? unused[n] : refill_free_list(n);
	if (!b)
		return __libc_malloc(size);
	unused[n] = b->next;
	__builtin_prefetch(b->next);
	return b;
}

void *malloc(size_t size)
{
	return alloc_block(size);
}

void free(void *p)
{
	struct block *b = p;
	size_t n;

	if (!is_small_block(p)) {
		__libc_free(p);
		return;
	}
	n = block_size(p) / GRAIN;
	b->next = unused[n];
	unused[n] = b;
}

void *calloc(size_t n, size_t size)
{
	size_t bytes;
	void *p;

	if (ckd_mul(&bytes, n, size) || bytes > SMALL_MAX)
		return __libc_calloc(n, size);
	p = alloc_block(bytes);
	return p ? memset(p, 0, bytes) : NULL;
}

void *realloc(void *p, size_t size)
{
	void *moved;

	if (!p)
		return alloc_block(size);
	if (!is_small_block(p))
		return __libc_realloc(p, size);
	if (size && size <= block_size(p))
		return p;
	moved = alloc_block(size);
	if (!moved)
		return NULL;
	memcpy(moved, p, size < block_size(p) ? size : block_size(p));
	free(p);
	return moved;
}
#endif
