/* The hash table, compared with an array. */
#include <stdlib.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/hash_table.h"

#define ITEMS 180

static void test_empty_hash_table_has_no_entries(void **state)
{
	struct hash_table t = {0};

	assert_null(hash_table_next_match(&t, 0, NULL));
	assert_null(hash_table_next(&t, NULL));
	hash_table_remove(&t, 0, NULL);
	hash_table_free(&t);
}

static void assert_contents(const struct hash_table *t, const bool *present, const uint32_t *hashes)
{
	size_t expected = 0, visited = 0;

	for (size_t i = 0; i < ITEMS; i++) {
		size_t found = 0;

		HASH_TABLE_EACH_MATCH (e, t, hashes[i])
			found += e->item == &present[i];
		assert_int_equal(found, present[i]);
		expected += present[i];
	}
	HASH_TABLE_EACH (e, t)
		visited++;
	assert_int_equal(visited, expected);
	assert_int_equal(t->n, expected);
}

static void test_hash_table_removal_and_growth_lose_no_colliding_entry(void **state)
{
	for (unsigned distinct = 1, seed = 1; distinct < 100000; distinct *= 3) {
		struct hash_table t = {0};
		bool present[ITEMS] = {0};
		uint32_t hashes[ITEMS];

		for (size_t i = 0; i < ITEMS; i++)
			hashes[i] = (uint32_t)rand_r(&seed) % distinct;
		for (int step = 0; step < 1000; step++) {
			int i = rand_r(&seed) % ITEMS;

			hash_table_remove(&t, hashes[i], &present[i]);
			present[i] = !present[i];
			if (present[i])
				hash_table_add(&t, hashes[i])->item = &present[i];
			assert_contents(&t, present, hashes);
		}
		hash_table_free(&t);
	}
}

static void test_preallocated_hash_table_does_not_grow(void **state)
{
	struct hash_table t = {0};

	hash_table_reserve(&t, 1000);
	size_t n_slots = t.n_slots;
	for (uint32_t i = 0; i < 1000; i++)
		hash_table_add(&t, i)->position = i;
	assert_int_equal(t.n_slots, n_slots);
	assert_int_equal(hash_table_next_match(&t, 999, NULL)->position, 999);
	hash_table_free(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_empty_hash_table_has_no_entries),
		cmocka_unit_test(test_hash_table_removal_and_growth_lose_no_colliding_entry),
		cmocka_unit_test(test_preallocated_hash_table_does_not_grow),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
