/* A hash table with linear probing. It maps a hash to pointers or to positions in an array. The caller owns the items,
 * hashes their keys, and compares the keys of the candidates:
 *
 *     HASH_TABLE_EACH_MATCH (e, &by_name, str_hash(name))
 *             if (strcmp(hosts[e->position].name, name) == 0)
 *                     return &hosts[e->position];
 *
 * The table is pure and deterministic: the order of its entries depends only on the sequence of calls and their hashes.
 * It has no secret seed, so chosen keys can make it as slow as a list. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* A pointer to an entry is valid until the table changes. */
struct hash_entry {
	uint32_t hash;
	bool used;
	union {
		void *item;
		size_t position;
	};
};

/* {0} is an empty table. */
struct hash_table {
	struct hash_entry *slots;
	size_t n;	/* entries */
	size_t n_slots; /* 0 or a power of two; at least a quarter of the slots is unused */
};

/* Adds an entry, even if others have the same hash. The caller sets its item or position. */
struct hash_entry *hash_table_add(struct hash_table *t, uint32_t hash);
/* Removes the entry with this hash and item, if there is one. */
void hash_table_remove(struct hash_table *t, uint32_t hash, const void *item);
/* Allocates slots for n entries in all, which saves growing step by step. */
void hash_table_reserve(struct hash_table *t, size_t n);
/* Frees the slots, but not the items, and leaves an empty table. */
void hash_table_free(struct hash_table *t);
/* Returns the entry that follows `after` (NULL: the first one), or NULL. */
struct hash_entry *hash_table_next(const struct hash_table *t, const struct hash_entry *after);

/* Returns the slot at which the search for a hash begins. The multiplication spreads hashes that are plain numbers. */
static inline size_t hash_table_first_slot(const struct hash_table *t, uint32_t hash)
{
	return (size_t)(hash * UINT64_C(0x9e3779b97f4a7c15) >> 32) & (t->n_slots - 1);
}

/* As hash_table_next(), among the entries with this hash. */
static inline struct hash_entry *hash_table_next_match(const struct hash_table *t, uint32_t hash,
						       const struct hash_entry *after)
{
	if (!t->n)
		return NULL;
	for (size_t i = after ? (size_t)(after - t->slots) + 1 : hash_table_first_slot(t, hash);; i++) {
		struct hash_entry *e = &t->slots[i & (t->n_slots - 1)];

		if (!e->used)
			return NULL;
		if (e->hash == hash)
			return e;
	}
}

/* A loop must not continue after its body has changed the table. */
#define HASH_TABLE_EACH(e, t) for (struct hash_entry *e = hash_table_next(t, NULL); e; e = hash_table_next(t, e))
#define HASH_TABLE_EACH_MATCH(e, t, key_hash)                                                                          \
	for (struct hash_entry *e = hash_table_next_match(t, key_hash, NULL); e;                                       \
	     e = hash_table_next_match(t, e->hash, e))

/* Hashes eight bytes at a time. The result differs between machines. */
uint32_t hash_string(const char *key);
