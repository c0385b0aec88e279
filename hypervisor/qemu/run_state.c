#include "hypervisor/qemu/run_state.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"

/* QEMU 7.2 and 10 have the same states. test_qemu_process.c compares the table with the installed QEMU. */
const struct run_state_row run_state_table[] = {
	{"running", RUN_RULE_RUNS},
	{"paused", RUN_RULE_PAUSED},
	{"prelaunch", RUN_RULE_PAUSED},	  /* started with -S, or reset while it was stopped */
	{"postmigrate", RUN_RULE_PAUSED}, /* it has sent its memory */
	{"inmigrate", RUN_RULE_BUSY},
	{"finish-migrate", RUN_RULE_BUSY},
	{"save-vm", RUN_RULE_BUSY},
	{"restore-vm", RUN_RULE_BUSY},
	{"io-error", RUN_RULE_IO_ERROR},
	{"suspended", RUN_RULE_SUSPENDED},
	{"shutdown", RUN_RULE_SHUTDOWN},
	{"watchdog", RUN_RULE_WATCHDOG},
	{"guest-panicked", RUN_RULE_PANICKED},
	{"internal-error", RUN_RULE_FAILED},
	{"debug", RUN_RULE_FOREIGN},
	{"colo", RUN_RULE_FOREIGN},
};
const size_t run_state_table_size = ARRAY_SIZE(run_state_table);

struct run_state run_state_from_status(const json_t *status)
{
	const char *name = json_string_value(json_object_get(status, "status")) ?: "unknown";
	bool runs = json_is_true(json_object_get(status, "running"));
	struct run_state state = {.rule = runs ? RUN_RULE_RUNS : RUN_RULE_FOREIGN};

	snprintf(state.name, sizeof(state.name), "%s", name);
	for (size_t i = 0; i < run_state_table_size; i++)
		if (strcmp(run_state_table[i].name, name) == 0)
			state.rule = run_state_table[i].rule;
	return state;
}

bool run_rule_allows_cont(enum run_rule rule)
{
	return rule == RUN_RULE_RUNS || rule == RUN_RULE_PAUSED || rule == RUN_RULE_IO_ERROR;
}
