/* The rule for aborting QEMU's outgoing stream (docs/internals/decisions/migration-abort.md). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "hypervisor/qemu/qemu_migration.h"
#include "lib/base/cleanup.h"

static void test_ended_migration_needs_no_abort(void **state)
{
	static const char *const ended[] = {NULL, "none", "completed", "failed", "cancelled"};

	for (size_t i = 0; i < ARRAY_SIZE(ended); i++) {
		assert_int_equal(qemu_migration_abort_step(ended[i], false), QEMU_ABORT_DONE);
		assert_int_equal(qemu_migration_abort_step(ended[i], true), QEMU_ABORT_DONE);
	}
}

static void test_migration_is_cancelled_before_switchover(void **state)
{
	assert_int_equal(qemu_migration_abort_step("setup", false), QEMU_ABORT_CANCEL);
	assert_int_equal(qemu_migration_abort_step("active", false), QEMU_ABORT_CANCEL);
	assert_int_equal(qemu_migration_abort_step("pre-switchover", false), QEMU_ABORT_CANCEL);
}

static void test_migration_is_not_cancelled_during_switchover(void **state)
{
	assert_int_equal(qemu_migration_abort_step("pre-switchover", true), QEMU_ABORT_CONTINUE);
	assert_int_equal(qemu_migration_abort_step("device", true), QEMU_ABORT_CUT);
	assert_int_equal(qemu_migration_abort_step("device", false), QEMU_ABORT_CUT); /* after a restart of the agent */
}

static void test_cancelling_migration_is_woken(void **state)
{
	assert_int_equal(qemu_migration_abort_step("cancelling", false), QEMU_ABORT_CONTINUE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_ended_migration_needs_no_abort),
		cmocka_unit_test(test_migration_is_cancelled_before_switchover),
		cmocka_unit_test(test_migration_is_not_cancelled_during_switchover),
		cmocka_unit_test(test_cancelling_migration_is_woken),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
