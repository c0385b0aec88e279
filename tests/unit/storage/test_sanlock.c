/* Reading sanlock's status, and when it is asked. tests/lab/vm/test_vm_sanlock.py runs the real daemon. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/run_command.h"
#include "storage/drivers/sanlock.h"

/* As sanlock 3.8.5 prints it, with fewer lines. */
#define PRINTED(watchdog)                                                                                              \
	"daemon 99b18f17.hostB\n    use_watchdog=" watchdog "\n    high_priority=0\n"                                  \
	"p 159 lvmlockd\n    ci=2\n"                                                                                   \
	"s lvm_san2:2:/dev/mapper/san2-lvmlock:0\n    list=add\n    host_generation=0\n    space_dead=0\n"             \
	"s lvm_san:2:/dev/mapper/san-lvmlock:0\n    list=spaces\n    host_generation=7\n    space_dead=0\n"            \
	"s lvm_old:2:/dev/mapper/old-lvmlock:0\n    list=spaces\n    host_generation=3\n    space_dead=1\n"            \
	"r lvm_sa:qyhbsS:/dev/mapper/sa-lvmlock:70254592:3 p 159\n    list=held\n"

static void test_sanlock_status_is_parsed_per_lockspace(void **state)
{
	const struct {
		const char *group;
		int space;
		uint64_t generation;
	} rows[] = {
		{"san", SANLOCK_JOINED, 7},
		{"san2", SANLOCK_CHANGING, 0},
		{"old", SANLOCK_EXPIRED, 3},
		{"sa", SANLOCK_OUTSIDE, 0},
	};
	struct sanlock_status s;

	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		sanlock_parse_status(PRINTED("1"), rows[i].group, &s);
		assert_true(s.watchdog);
		assert_int_equal(s.space, rows[i].space);
		assert_int_equal(s.generation, rows[i].generation);
	}
}

static void test_sanlock_watchdog_counts_as_off_unless_status_shows_it(void **state)
{
	const char *const texts[] = {PRINTED("0"), "", "s lvm_san:"};
	struct sanlock_status s;

	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
		sanlock_parse_status(texts[i], "san", &s);
		assert_false(s.watchdog);
	}
}

static unsigned commands;

/* The linker puts this in the place of command_run_blocking(). */
typeof(command_run_blocking) __wrap_command_run_blocking;
int __wrap_command_run_blocking(const struct subprocess_options *options, subprocess_cb cb, void *data, struct err *err)
{
	commands++;
	return 0;
}

static void test_sanlock_leases_are_queried_only_while_host_is_dead(void **state)
{
	Gantry__AgentGoals goals = GANTRY__AGENT_GOALS__INIT;

	sanlock_set_own_and_dead_hosts(&goals);
	sanlock_release_dead_hosts("san");
	assert_int_equal(commands, 0);
	goals.dead_nodes = (uint32_t[]){2};
	goals.n_dead_nodes = 1;
	sanlock_set_own_and_dead_hosts(&goals);
	sanlock_release_dead_hosts("san");
	assert_int_equal(commands, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sanlock_status_is_parsed_per_lockspace),
		cmocka_unit_test(test_sanlock_watchdog_counts_as_off_unless_status_shows_it),
		cmocka_unit_test(test_sanlock_leases_are_queried_only_while_host_is_dead),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
