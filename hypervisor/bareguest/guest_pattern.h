/* What the checked pages of the self-test's guest and of the lab's guests hold.
 *
 * It follows from a page's number, its version and how often it was touched, so that a page that was lost, stale,
 * swapped with another or damaged by a migration is found out whenever it is read. To a compressor it is noise.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define PAGE_BYTES 4096u
#define PAGE_QWORDS (PAGE_BYTES / sizeof(uint64_t))
#define TOUCHED_QWORD (PAGE_QWORDS - 1)
#define PAGES_PER_MB 256u

static inline uint64_t guest_page_seed(uint64_t page, uint64_t version)
{
	uint64_t x = (version << 32 | (uint32_t)page) + 0x9e3779b97f4a7c15u;

	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
	return x ^ x >> 27;
}

static inline uint64_t guest_pattern_next(uint64_t *state)
{
	*state = *state * 6364136223846793005u + 1442695040888963407u;
	return *state ^ *state >> 33;
}

static inline void guest_page_write(uint64_t *qwords, uint64_t page, uint64_t version, uint64_t touches)
{
	uint64_t state = guest_page_seed(page, version);

	qwords[0] = page;
	qwords[1] = version;
	for (size_t i = 2; i < TOUCHED_QWORD; i++)
		qwords[i] = guest_pattern_next(&state);
	qwords[TOUCHED_QWORD] = touches;
}

static inline bool guest_page_is_good(const volatile uint64_t *qwords, uint64_t page, uint64_t version,
				      uint64_t touches)
{
	uint64_t state = guest_page_seed(page, version);

	if (qwords[0] != page || qwords[1] != version)
		return false;
	for (size_t i = 2; i < TOUCHED_QWORD; i++)
		if (qwords[i] != guest_pattern_next(&state))
			return false;
	return qwords[TOUCHED_QWORD] == touches;
}
