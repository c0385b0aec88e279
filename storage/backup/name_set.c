#include "storage/backup/name_set.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

#define SLOTS_MIN 64

bool chunk_name_is_zero(const struct chunk_name *name)
{
	static const struct chunk_name zero;

	return memcmp(name, &zero, sizeof(zero)) == 0;
}

/* Names are keyed hashes: any of their bytes are as good as a hash of them. */
static struct chunk_name *slot_of(const struct name_set *s, const struct chunk_name *name)
{
	size_t at;

	memcpy(&at, name->bytes, sizeof(at));
	for (;; at++) {
		struct chunk_name *slot = &s->slots[at & (s->cap - 1)];

		if (chunk_name_is_zero(slot) || memcmp(slot, name, sizeof(*name)) == 0)
			return slot;
	}
}

static void grow(struct name_set *s)
{
	struct name_set larger = {.n = s->n, .cap = s->cap ? 2 * s->cap : SLOTS_MIN};

	larger.slots = mem_alloc(larger.cap * sizeof(*larger.slots));
	for (size_t i = 0; i < s->cap; i++)
		if (!chunk_name_is_zero(&s->slots[i]))
			*slot_of(&larger, &s->slots[i]) = s->slots[i];
	free(s->slots);
	*s = larger;
}

bool name_set_add(struct name_set *s, const struct chunk_name *name)
{
	struct chunk_name *slot;

	if (4 * (s->n + 1) > 3 * s->cap)
		grow(s);
	slot = slot_of(s, name);
	if (chunk_name_is_zero(name) || !chunk_name_is_zero(slot))
		return false;
	*slot = *name;
	s->n++;
	return true;
}

bool name_set_has(const struct name_set *s, const struct chunk_name *name)
{
	return s->n > 0 && !chunk_name_is_zero(slot_of(s, name));
}

void name_set_free(struct name_set *s)
{
	free(s->slots);
	*s = (struct name_set){0};
}
