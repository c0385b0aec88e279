/* This host's audit log (docs/internals/audit.md): collects entries on the loop, and writes them to the file and to
 * syslog in the thread pool. A slow or failed disk never delays a request: entries that cannot be written are counted.
 * All functions are for the loop's thread. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/audit/audit_db.h"

struct audit_log;

struct audit_log_options {
	const char *host, *path, *syslog; /* borrowed until the log is closed */
};

struct audit_log *audit_log_new(uv_loop_t *loop, const struct audit_log_options *options);
/* Writes what waits, ends all jobs, frees the log and calls on_closed. */
void audit_log_close(struct audit_log *log, void (*on_closed)(void *data), void *data);

/* Takes ownership of the entry. Of entries that are neither OK nor in the replicated log, it records
 * LIMIT_AUDIT_LOG_REFUSALS in a row, and then one every LIMIT_AUDIT_LOG_REFUSAL_MS with the number of the others. Of a
 * client's screenshots of a domain it records one in LIMIT_AUDIT_LOG_SCREENSHOT_MS. */
void audit_log_add(struct audit_log *log, Gantry__AuditEntry *e);
/* Records a packed command of the replicated log if it is a user's. It may be called again for the same command.
 * own_only: for a worker, which leaves the commands that other hosts have received to the members. */
void audit_log_add_command(struct audit_log *log, uint64_t index, const uint8_t *command, size_t len,
			   const Gantry__CommandResult *result, bool own_only);

/* Calls run() in the thread pool, after all earlier entries and jobs, and then done() on the loop with its result. If
 * the file cannot be opened, only done() is called, with the errors of audit_db_open(). */
void audit_log_queue_job(struct audit_log *log, int (*run)(struct audit_db *db, void *data, struct err *err),
			 void (*done)(void *data, int rc, const struct err *err), void *data);

/* What the file had after the last job or write. */
struct audit_log_state {
	Gantry__AuditFetch *heads;
	uint64_t waiting;  /* see audit_db_chain_heads() */
	uint64_t appended; /* counts the entries that this process has written */
};
const struct audit_log_state *audit_log_state(const struct audit_log *log);
/* Appends texts about what this host has not recorded so far. */
void audit_log_describe_gaps(const struct audit_log *log, char ***list, size_t *n);
/* Returns why entries are being lost, or NULL. Borrowed until the next write. */
const char *audit_log_failure(const struct audit_log *log);
