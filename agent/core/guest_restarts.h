/* Which restarts of a guest within its QEMU are reported: pure. The first one is reported at once. Repeated ones are
 * combined at growing intervals, because each report becomes an entry of the cluster's log. */
#pragma once

#include <stdint.h>

/* SeaBIOS answers each reset with another one, to restore its code (its src/resume.c): resets this close together are
 * one restart. */
#define GUEST_RESTARTS_APART_MS 2000
#define GUEST_RESTARTS_REPORT_MS 60000	     /* a report stands for this long, and the next one waits */
#define GUEST_RESTARTS_REPORT_MOST_MS 600000 /* the interval doubles each time, up to this */

struct guest_restarts {
	uint64_t reset_ms; /* the first reset of the last restart, monotonic; 0: none */
	uint32_t unreported;
	uint32_t reported;	/* the number of restarts that is reported now; 0: none */
	uint64_t reported_ms;	/* since when, monotonic */
	uint64_t reported_wall; /* the same by the wall clock: identifies the report */
	uint64_t stands_ms;	/* for how long it is reported */
};

/* Counts a reset of the machine, by the guest or from outside. now_ms: monotonic. */
void guest_restarts_count_reset(struct guest_restarts *r, bool by_guest, uint64_t now_ms, uint64_t wall_ms);
/* Moves the restarts that are due into the report. Called at every pass. */
void guest_restarts_publish_count(struct guest_restarts *r, uint64_t now_ms, uint64_t wall_ms);
