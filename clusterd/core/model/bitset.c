#include "clusterd/core/model/bitset.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

static uint64_t bit_mask(size_t at)
{
	return UINT64_C(1) << at % 64;
}

static void grow_bitset(struct marks *set, size_t at)
{
	size_t n = at / 64 + 1;

	if (n <= set->n_blocks)
		return;
	set->bits = mem_realloc(set->bits, n * sizeof(*set->bits));
	memset(set->bits + set->n_blocks, 0, (n - set->n_blocks) * sizeof(*set->bits));
	set->n_blocks = n;
}

void bitset_free(struct marks *set)
{
	free(set->bits);
	*set = (struct marks){0};
}

void bitset_set_first_n(struct marks *set, size_t n)
{
	bitset_clear_all(set);
	grow_bitset(set, n);
	memset(set->bits, 0xff, n / 64 * sizeof(*set->bits));
	set->bits[n / 64] = bit_mask(n) - 1;
	set->count = n;
}

void bitset_clear_all(struct marks *set)
{
	if (set->count)
		memset(set->bits, 0, set->n_blocks * sizeof(*set->bits));
	set->count = 0;
}

bool bitset_test(const struct marks *set, size_t at)
{
	return at / 64 < set->n_blocks && set->bits[at / 64] & bit_mask(at);
}

void bitset_set(struct marks *set, size_t at)
{
	if (bitset_test(set, at))
		return;
	grow_bitset(set, at);
	set->bits[at / 64] |= bit_mask(at);
	set->count++;
}

void bitset_unset(struct marks *set, size_t at)
{
	if (!bitset_test(set, at))
		return;
	set->bits[at / 64] &= ~bit_mask(at);
	set->count--;
}

size_t bitset_next_set_bit(const struct marks *set, size_t from)
{
	size_t i = from / 64;
	uint64_t bits;

	if (!set->count || i >= set->n_blocks)
		return SIZE_MAX;
	bits = set->bits[i] & -bit_mask(from);
	while (!bits && ++i < set->n_blocks)
		bits = set->bits[i];
	return bits ? i * 64 + (size_t)__builtin_ctzll(bits) : SIZE_MAX;
}

void bitset_insert_and_shift(struct marks *set, size_t at)
{
	uint64_t *first;

	grow_bitset(set, at);
	if (set->bits[set->n_blocks - 1] >> 63)
		grow_bitset(set, set->n_blocks * 64);
	first = set->bits + at / 64;
	for (uint64_t *bits = set->bits + set->n_blocks - 1; bits > first; bits--)
		*bits = *bits << 1 | bits[-1] >> 63;
	*first = (*first & (bit_mask(at) - 1)) | bit_mask(at) | (*first & -bit_mask(at)) << 1;
	set->count++;
}

void bitset_delete_and_shift(struct marks *set, size_t at)
{
	uint64_t kept = bit_mask(at) - 1;

	bitset_unset(set, at);
	for (size_t i = at / 64; i < set->n_blocks; i++, kept = 0) {
		uint64_t next = i + 1 < set->n_blocks ? set->bits[i + 1] : 0;

		set->bits[i] = (set->bits[i] & kept) | (set->bits[i] & ~kept) >> 1 | next << 63;
	}
}
