#include "storage/backup/name_set.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

bool chunk_name_is_zero(const struct chunk_name *name)
{
	static const struct chunk_name zero;

	return memcmp(name, &zero, sizeof(zero)) == 0;
}

/* Names are keyed hashes: any of their bytes are as good as a hash of them. */
static uint32_t hash_chunk_name(const struct chunk_name *name)
{
	uint32_t hash;

	memcpy(&hash, name->bytes, sizeof(hash));
	return hash;
}

bool name_set_add_chunk(struct name_set *s, const struct chunk_name *name)
{
	if (chunk_name_is_zero(name) || name_set_has_chunk(s, name))
		return false;
	if (!s->names || s->n == mem_round_up_array_capacity(s->n))
		s->names = mem_realloc(s->names, mem_round_up_array_capacity(s->n + 1) * sizeof(*s->names));
	hash_table_add(&s->positions, hash_chunk_name(name))->position = s->n;
	s->names[s->n++] = *name;
	return true;
}

bool name_set_has_chunk(const struct name_set *s, const struct chunk_name *name)
{
	HASH_TABLE_EACH_MATCH (e, &s->positions, hash_chunk_name(name))
		if (memcmp(&s->names[e->position], name, sizeof(*name)) == 0)
			return true;
	return false;
}

void name_set_free(struct name_set *s)
{
	free(s->names);
	hash_table_free(&s->positions);
	*s = (struct name_set){0};
}
