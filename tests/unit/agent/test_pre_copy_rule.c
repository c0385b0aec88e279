/* When the pre-copy of a snapshot pauses the guest, and when it gives up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/core/pre_copy_rule.h"

/* mib: the size of each round, ended by 0. Only the last one may end the pre-copy; returns what it does. */
static enum pre_copy_action run_rounds(const uint64_t *mib)
{
	struct pre_copy_sample s = {.total_bytes = *mib << 20};
	struct pre_copy p = {0};

	for (;; mib++) {
		s.round++;
		s.remaining_bytes = *mib << 20;
		if (!mib[1])
			return pre_copy_decide(&p, &s);
		assert_int_equal(pre_copy_decide(&p, &s), PRE_COPY_CONTINUE);
		s.remaining_bytes -= 4096; /* later in the same round */
		assert_int_equal(pre_copy_decide(&p, &s), PRE_COPY_CONTINUE);
		s.transferred_bytes += *mib << 20;
	}
}
#define ROUNDS(...) run_rounds((const uint64_t[]){__VA_ARGS__, 0})

static void test_pre_copy_continues_while_rounds_halve(void **state)
{
	assert_int_equal(ROUNDS(4096, 1000, 200, 40, 8), PRE_COPY_CONTINUE);
}

static void test_guest_is_paused_when_its_working_set_fits_the_buffer(void **state)
{
	assert_int_equal(ROUNDS(4096, 256, 256), PRE_COPY_PAUSE);
	assert_int_equal(ROUNDS(4096, 400, 400, 300, 250), PRE_COPY_PAUSE);
	assert_int_equal(ROUNDS(128, 128), PRE_COPY_PAUSE);
}

static void test_pre_copy_gives_up_when_large_rounds_do_not_shrink(void **state)
{
	assert_int_equal(ROUNDS(4096, 257, 257, 257), PRE_COPY_GIVE_UP);
}

static void test_pre_copy_gives_up_before_the_image_grows_too_large(void **state)
{
	assert_int_equal(ROUNDS(4096, 3500, 3000, 2500), PRE_COPY_GIVE_UP);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pre_copy_continues_while_rounds_halve),
		cmocka_unit_test(test_guest_is_paused_when_its_working_set_fits_the_buffer),
		cmocka_unit_test(test_pre_copy_gives_up_when_large_rounds_do_not_shrink),
		cmocka_unit_test(test_pre_copy_gives_up_before_the_image_grows_too_large),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
