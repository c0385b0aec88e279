#include "lib/base/hash_table.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

#define SLOTS_MIN 16

static struct hash_entry *find_unused_hash_slot(const struct hash_table *t, uint32_t hash)
{
	size_t i = hash_table_first_slot(t, hash);

	while (t->slots[i].used)
		i = (i + 1) & (t->n_slots - 1);
	return &t->slots[i];
}

void hash_table_reserve(struct hash_table *t, size_t n)
{
	struct hash_table larger = {.n = t->n, .n_slots = SLOTS_MIN};

	if (4 * n <= 3 * t->n_slots)
		return;
	while (4 * n > 3 * larger.n_slots)
		larger.n_slots *= 2;
	larger.slots = mem_alloc(larger.n_slots * sizeof(*larger.slots));
	HASH_TABLE_EACH (e, t)
		*find_unused_hash_slot(&larger, e->hash) = *e;
	free(t->slots);
	*t = larger;
}

struct hash_entry *hash_table_add(struct hash_table *t, uint32_t hash)
{
	struct hash_entry *e;

	hash_table_reserve(t, t->n + 1);
	e = find_unused_hash_slot(t, hash);
	*e = (struct hash_entry){.hash = hash, .used = true};
	t->n++;
	return e;
}

/* A search ends at an unused slot, so each entry whose search passes the gap moves into it (backward shift). */
static void remove_hash_entry_at(struct hash_table *t, size_t gap)
{
	const size_t mask = t->n_slots - 1;

	for (size_t i = (gap + 1) & mask; t->slots[i].used; i = (i + 1) & mask)
		if (((i - hash_table_first_slot(t, t->slots[i].hash)) & mask) >= ((i - gap) & mask)) {
			t->slots[gap] = t->slots[i];
			gap = i;
		}
	t->slots[gap] = (struct hash_entry){0};
	t->n--;
}

void hash_table_remove(struct hash_table *t, uint32_t hash, const void *item)
{
	HASH_TABLE_EACH_MATCH (e, t, hash)
		if (e->item == item) {
			remove_hash_entry_at(t, (size_t)(e - t->slots));
			return;
		}
}

struct hash_entry *hash_table_next(const struct hash_table *t, const struct hash_entry *after)
{
	for (size_t i = after ? (size_t)(after - t->slots) + 1 : 0; i < t->n_slots; i++)
		if (t->slots[i].used)
			return &t->slots[i];
	return NULL;
}

void hash_table_free(struct hash_table *t)
{
	free(t->slots);
	*t = (struct hash_table){0};
}

uint32_t hash_string(const char *key)
{
	uint64_t hash = 0xcbf29ce484222325u, name;
	size_t left = strlen(key);

	for (; left; key += name, left -= name) {
		uint64_t part = 0;

		name = left < sizeof(part) ? left : sizeof(part);
		if (name == sizeof(part))
			memcpy(&part, key, sizeof(part));
		for (size_t i = 0; name < sizeof(part) && i < name; i++)
			part = part << 8 | (uint8_t)key[i];
		hash = (hash ^ part) * 0x9e3779b97f4a7c15u;
		hash ^= hash >> 32;
	}
	return (uint32_t)hash;
}
