/* The progress of saving and restoring a domain. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/daemon/guest/domain_image.c"
#include "lib/base/cleanup.h"

uint64_t host_now_ms(const struct host *h)
{
	return 1000;
}

static void test_progress_of_save_has_remaining_bytes(void **state)
{
	static const struct {
		uint64_t moved, remaining;
	} rows[] = {{0, 4096}, {1024, 3072}, {5000, 0}};
	Gantry__DomainSpec spec = {.memory_bytes = 4096};
	const struct domain d = {.spec = &spec};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		Gantry__MigrationProgress *p = domain_image_transfer_progress(&d, 1, rows[i].moved, 0, "saving");

		assert_int_equal(p->remaining_bytes, rows[i].remaining);
		gantry__migration_progress__free_unpacked(p, NULL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_progress_of_save_has_remaining_bytes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
