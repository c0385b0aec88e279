/* What hosts report about themselves and is not worth a log entry: free memory, running domains, pools, progress of
 * migrations. Contains the newest report of each host, which hosts send as gossip. The table owns the messages; they
 * are lost when clusterd ends. Pure.
 *
 * A member has the reports of all hosts. A worker has those of the others only while it listens: it begins with its
 * member's table, and then gets each new report. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "proto/ctl.pb-c.h"

#define SOFT_KIND_HOST 1	      /* ClogSoft.kind of a HostSoft */
#define SOFT_KIND_TABLE_END 18	      /* without data: a member has sent its whole table to this worker */
#define SOFT_STATE_KEPT_MS 15000      /* a report is dropped when the next one is so late */
#define SOFT_STATE_EVERY_MAX_MS 60000 /* the longest time between two reports of a worker */
#define SOFT_STATE_TABLE_MS 3000      /* a worker waits at most so long for its member's table */

struct soft_host {
	Gantry__HostSoft *soft;
	uint64_t received_ms, outdated_ms;
};

struct soft_state {
	struct soft_host *hosts; /* sorted by node id */
	size_t n;
	bool changed;
	uint64_t listens_until_ms;
	uint64_t table_due_ms; /* 0: no table is awaited */
};

/* Stores received gossip. wall_ms: this host's clock. Returns false if it is not a HostSoft, or not the sender's
 * own. */
bool soft_state_store_host_report(struct soft_state *s, uint32_t sender, const uint8_t *data, size_t len,
				  uint64_t now_ms, uint64_t wall_ms);
/* Drops outdated reports, and gives up a table that is late. Returns whether anything has changed since the last
 * call. */
bool soft_state_expire_host_reports(struct soft_state *s, uint64_t now_ms);
/* Returns the host's report, which the table owns, or NULL. */
const Gantry__HostSoft *soft_state_host_report(const struct soft_state *s, uint32_t node_id);
/* Returns the newest progress of a task that `node_id` has reported, or NULL. */
Gantry__MigrationProgress *soft_state_task_progress(const struct soft_state *s, uint32_t node_id, uint64_t task_id);
void soft_state_free(struct soft_state *s);

/* For a member: appends the report at this position to out, as its host would send it now. */
void soft_state_pack_host_report(const struct soft_state *s, size_t i, uint64_t now_ms, struct buf *out);
/* For a worker that listens for the next for_ms. Returns false while it awaits its member's table. */
bool soft_state_subscribe_reports(struct soft_state *s, uint64_t now_ms, uint64_t for_ms);
/* Call this for SOFT_KIND_TABLE_END. */
void soft_state_on_all_reports_received(struct soft_state *s);
