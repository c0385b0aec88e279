/* Sets of positions, compared with an array of flags. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "clusterd/core/model/bitset.h"

#define MOST 300 /* several words */

static size_t draw(uint64_t *seed, size_t below)
{
	*seed = *seed * 6364136223846793005u + 1442695040888963407u;
	return (size_t)(*seed >> 33) % below;
}

static void assert_same(const struct marks *set, const bool *flags, size_t n)
{
	size_t next = SIZE_MAX, count = 0;

	assert_int_equal(bitset_next_set_bit(set, n), SIZE_MAX);
	for (size_t i = n; i-- > 0;) {
		next = flags[i] ? i : next;
		count += flags[i];
		assert_int_equal(bitset_test(set, i), flags[i]);
		assert_int_equal(bitset_next_set_bit(set, i), next);
	}
	assert_int_equal(set->count, count);
}

static void test_index_set_shifts_with_array_inserts_and_deletes(void **state)
{
	for (uint64_t seed = 0, round = 0; round < 40; round++) {
		size_t n = round < 4 ? 64 * round : draw(&seed, MOST);
		struct marks set = {0};
		bool flags[MOST + 1];

		memset(flags, round % 5 != 4, sizeof(flags));
		if (flags[0])
			bitset_set_first_n(&set, n);
		for (int i = 0; i < 200; i++) {
			size_t at = draw(&seed, n + 1), what = at == n ? 0 : draw(&seed, 4);

			if (what == 0 && n < MOST) {
				memmove(flags + at + 1, flags + at, n++ - at);
				flags[at] = true;
				bitset_insert_and_shift(&set, at);
			} else if (what == 1) {
				memmove(flags + at, flags + at + 1, --n - at);
				bitset_delete_and_shift(&set, at);
			} else if (what > 1) {
				flags[at] = what == 2;
				(what == 2 ? bitset_set : bitset_unset)(&set, at);
			}
			assert_same(&set, flags, n);
		}
		bitset_clear_all(&set);
		assert_int_equal(bitset_next_set_bit(&set, 0), SIZE_MAX);
		bitset_free(&set);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_index_set_shifts_with_array_inserts_and_deletes)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
