/* Decides when a worker sends its report (HostSoft). All reports pass through corosync, so the workers share a budget:
 * the more hosts there are and the longer a report is, the rarer it comes. Only its figures wait for that. A change
 * that users wait for, such as a new domain or a lost pool, goes out at once, and so does the progress of tasks.
 * Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "proto/ctl.pb-c.h"

#define SOFT_PACE_BYTES_PER_S 150000 /* of all hosts together */

struct soft_pace {
	uint64_t due_ms;
	uint64_t shape;	   /* hash of the last report without its figures */
	bool had_progress; /* the last gossip */
};

/* Call this whenever a member would send the report. Appends to out what the
 * worker sends instead: the report, only its progress, or nothing. */
void soft_pace_pack_host_report_if_due(struct soft_pace *p, const Gantry__HostSoft *soft, size_t n_hosts,
				       uint64_t now_ms, struct buf *out);
