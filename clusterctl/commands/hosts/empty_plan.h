/* Decides the next step for a domain whose host shuts down: migrate, save, shut down, kill. If a step is impossible or
 * takes too long, the next one follows. Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* in this order; the steps never go back */
enum empty_step { EMPTY_NONE, EMPTY_SAVE, EMPTY_SHUTDOWN, EMPTY_DESTROY, EMPTY_STUCK };

struct empty_limits {
	uint64_t save_ms, shutdown_ms, destroy_ms;
	unsigned saves; /* in parallel */
};

/* The current state of a domain, and its last step. */
struct empty_domain {
	enum empty_step step;
	uint64_t since_ms;
	bool may_save;
	bool saving; /* its task is still running */
	bool saved;  /* and its QEMU is ending */
};

/* Returns the next step, or the present one to wait. saving: number of other domains that are being saved */
enum empty_step empty_plan_next(const struct empty_domain *d, const struct empty_limits *limits, unsigned saving,
				uint64_t now_ms);
