#include "clusterd/core/model/marks.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

static uint64_t bit(size_t at)
{
	return UINT64_C(1) << at % 64;
}

static void make_room(struct marks *set, size_t at)
{
	size_t n = at / 64 + 1;

	if (n <= set->n_words)
		return;
	set->words = mem_realloc(set->words, n * sizeof(*set->words));
	memset(set->words + set->n_words, 0, (n - set->n_words) * sizeof(*set->words));
	set->n_words = n;
}

void marks_free(struct marks *set)
{
	free(set->words);
	*set = (struct marks){0};
}

void marks_fill(struct marks *set, size_t n)
{
	marks_clear(set);
	make_room(set, n);
	memset(set->words, 0xff, n / 64 * sizeof(*set->words));
	set->words[n / 64] = bit(n) - 1;
	set->count = n;
}

void marks_clear(struct marks *set)
{
	if (set->count)
		memset(set->words, 0, set->n_words * sizeof(*set->words));
	set->count = 0;
}

bool marks_has(const struct marks *set, size_t at)
{
	return at / 64 < set->n_words && set->words[at / 64] & bit(at);
}

void marks_add(struct marks *set, size_t at)
{
	if (marks_has(set, at))
		return;
	make_room(set, at);
	set->words[at / 64] |= bit(at);
	set->count++;
}

void marks_remove(struct marks *set, size_t at)
{
	if (!marks_has(set, at))
		return;
	set->words[at / 64] &= ~bit(at);
	set->count--;
}

size_t marks_next(const struct marks *set, size_t from)
{
	size_t i = from / 64;
	uint64_t word;

	if (!set->count || i >= set->n_words)
		return SIZE_MAX;
	word = set->words[i] & -bit(from);
	while (!word && ++i < set->n_words)
		word = set->words[i];
	return word ? i * 64 + (size_t)__builtin_ctzll(word) : SIZE_MAX;
}

void marks_insert(struct marks *set, size_t at)
{
	uint64_t *first;

	make_room(set, at);
	if (set->words[set->n_words - 1] >> 63)
		make_room(set, set->n_words * 64);
	first = set->words + at / 64;
	for (uint64_t *word = set->words + set->n_words - 1; word > first; word--)
		*word = *word << 1 | word[-1] >> 63;
	*first = (*first & (bit(at) - 1)) | bit(at) | (*first & -bit(at)) << 1;
	set->count++;
}

void marks_delete(struct marks *set, size_t at)
{
	uint64_t kept = bit(at) - 1;

	marks_remove(set, at);
	for (size_t i = at / 64; i < set->n_words; i++, kept = 0) {
		uint64_t next = i + 1 < set->n_words ? set->words[i + 1] : 0;

		set->words[i] = (set->words[i] & kept) | (set->words[i] & ~kept) >> 1 | next << 63;
	}
}
