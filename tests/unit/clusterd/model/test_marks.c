/* Sets of positions, compared with an array of flags. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "clusterd/core/model/marks.h"

#define MOST 300 /* several words */

static size_t draw(uint64_t *seed, size_t below)
{
	*seed = *seed * 6364136223846793005u + 1442695040888963407u;
	return (size_t)(*seed >> 33) % below;
}

static void assert_same(const struct marks *set, const bool *flags, size_t n)
{
	size_t next = SIZE_MAX, count = 0;

	assert_int_equal(marks_next(set, n), SIZE_MAX);
	for (size_t i = n; i-- > 0;) {
		next = flags[i] ? i : next;
		count += flags[i];
		assert_int_equal(marks_has(set, i), flags[i]);
		assert_int_equal(marks_next(set, i), next);
	}
	assert_int_equal(set->count, count);
}

static void test_position_set_tracks_list_inserts_and_deletes(void **state)
{
	for (uint64_t seed = 0, round = 0; round < 40; round++) {
		size_t n = round < 4 ? 64 * round : draw(&seed, MOST);
		struct marks set = {0};
		bool flags[MOST + 1];

		memset(flags, round % 5 != 4, sizeof(flags));
		if (flags[0])
			marks_fill(&set, n);
		for (int i = 0; i < 200; i++) {
			size_t at = draw(&seed, n + 1), what = at == n ? 0 : draw(&seed, 4);

			if (what == 0 && n < MOST) {
				memmove(flags + at + 1, flags + at, n++ - at);
				flags[at] = true;
				marks_insert_position(&set, at);
			} else if (what == 1) {
				memmove(flags + at, flags + at + 1, --n - at);
				marks_delete_position(&set, at);
			} else if (what > 1) {
				flags[at] = what == 2;
				(what == 2 ? marks_add : marks_remove)(&set, at);
			}
			assert_same(&set, flags, n);
		}
		marks_clear(&set);
		assert_int_equal(marks_next(&set, 0), SIZE_MAX);
		marks_free(&set);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_position_set_tracks_list_inserts_and_deletes)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
