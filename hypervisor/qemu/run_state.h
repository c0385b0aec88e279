/* The run states of QEMU (RunState in its QAPI schema), and what each one means for the guest. Pure. */
#pragma once

#include <jansson.h>
#include <stddef.h>

enum run_rule {
	RUN_RULE_RUNS,
	RUN_RULE_PAUSED,    /* `cont` resumes the guest */
	RUN_RULE_BUSY,	    /* QEMU leaves the state by itself: ask again */
	RUN_RULE_IO_ERROR,  /* `cont` repeats the failed requests, once the storage works */
	RUN_RULE_SUSPENDED, /* only `system_wakeup` or a device wakes the guest; QEMU accepts `cont` without effect */
	RUN_RULE_SHUTDOWN,  /* on_poweroff */
	RUN_RULE_WATCHDOG,  /* on_watchdog */
	RUN_RULE_PANICKED,  /* on_crash */
	RUN_RULE_FAILED,    /* on_crash: the accelerator cannot run the guest any further */
	RUN_RULE_FOREIGN,   /* Gantry has not caused it: the guest is neither resumed nor ended */
};

struct run_state_row {
	const char *name;
	enum run_rule rule;
};
extern const struct run_state_row run_state_table[];
extern const size_t run_state_table_size;

struct run_state {
	enum run_rule rule;
	char name[32]; /* QEMU's; "unknown" if it has given none */
};

/* Reads the reply to query-status (may be NULL). A state without a row is RUN_RULE_RUNS if QEMU says that the guest
 * runs, and RUN_RULE_FOREIGN otherwise. */
struct run_state run_state_from_status(const json_t *status);
/* Whether the agent may send `cont` to a QEMU with this rule. */
bool run_rule_allows_cont(enum run_rule rule);
