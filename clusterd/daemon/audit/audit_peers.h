/* Copies the audit logs of the other hosts into this host's (docs/internals/audit.md). It works in rounds, one at a
 * time. A round asks the hosts that have announced new entries, and perhaps all members. A worker copies nothing, and
 * only announces its entries. */
#pragma once

#include "clusterd/daemon/audit/audit_log.h"
#include "clusterd/daemon/cluster_node.h"

struct audit_peers;

/* found: only `faults` and `missing` are set; borrowed. NULL: clusterd is shutting down. */
typedef void (*audit_peers_cb)(void *data, const Gantry__AuditVerified *found);

struct audit_peers *audit_peers_new(uv_loop_t *loop, struct cluster_node *node, struct audit_log *log);
/* Calls cb once, after a round with all members that begins after this call. verify: they also check their files.
 * asker: the host that wants to know, which is also asked if it is a worker; may be NULL. */
void audit_peers_sync(struct audit_peers *peers, bool verify, const char *requester, audit_peers_cb cb, void *data);
/* For a worker: a member has fetched its entries, up to this value of audit_log_state.appended. */
void audit_peers_mark_own_log_fetched(struct audit_peers *peers, uint64_t appended);
/* Returns what the last round with all members has found. Borrowed. */
const Gantry__AuditVerified *audit_peers_last_sync_result(const struct audit_peers *peers);
/* Calls on_closed when it no longer uses the log. Free it after the node is closed, which may still call it. */
void audit_peers_close(struct audit_peers *peers, void (*on_closed)(void *data), void *data);
void audit_peers_free(struct audit_peers *peers);
