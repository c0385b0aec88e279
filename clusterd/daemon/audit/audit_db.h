/* The file of the audit log (SQLite): the chain that this host writes, and copies of the chains of all other hosts
 * (docs/internals/audit.md). All functions block; only one thread at a time may use them. Errors of all functions:
 * -ENOSPC if the disk or the file is full, -EIO for any other error of SQLite; nothing is changed then. now_ms: the
 * wall clock. */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "proto/audit.pb-c.h"

struct audit_db;

/* Gets each entry that this host has appended to its chain, once it is on the disk. */
typedef void (*audit_db_appended_cb)(void *data, const Gantry__AuditEntry *e, const char *hash);

/* Opens the file, and creates it if it is missing. Copies the texts. Owner of *ret: caller, audit_db_close(). */
int audit_db_open(const char *path, const char *host, audit_db_appended_cb appended, void *data, struct audit_db **ret,
		  struct err *err);
void audit_db_close(struct audit_db *db);
/* Returns whether the file was write-protected when it was opened. Writes then fail until it is opened again. */
bool audit_db_is_read_only(const struct audit_db *db);

/* Appends entries to this host's chain. It skips a command that the file has already. A command that another host
 * received waits for that host's entry. */
int audit_db_add(struct audit_db *db, Gantry__AuditEntry *const *entries, size_t n, struct err *err);
/* Appends the waiting commands up to the log index `overdue`, and those of all hosts that have not answered. */
int audit_db_append_pending_commands(struct audit_db *db, uint64_t overdue, char *const *replied, size_t n,
				     struct err *err);
/* Deletes entries after LIMIT_AUDIT_LOG_DAYS. */
int audit_db_expire(struct audit_db *db, uint64_t now_ms, struct err *err);
/* Appends the heads of all chains to ret. *ret_waiting: the log index of the oldest command that waits; 0: none. */
int audit_db_chain_heads(struct audit_db *db, Gantry__AuditFetch *ret, uint64_t *ret_waiting, struct err *err);

/* Fills in what another host lacks, up to LIMIT_API_PAGE_BYTES. Passes on no entry that was changed. */
int audit_db_export_missing_entries(struct audit_db *db, const Gantry__AuditFetch *request, Gantry__AuditFetched *ret,
				    struct err *err);
/* For a worker, which takes nothing: begins a new chain if the heads of the asking host show that this file was
 * changed. */
int audit_db_restart_chain_if_diverged(struct audit_db *db, const char *from, const Gantry__AuditFetch *request,
				       uint64_t now_ms, struct err *err);
/* Stores the entries that continue the chains here, and appends to given->faults where host `from` disagrees with this
 * one. Clears given->more if asking again would not help. */
int audit_db_import(struct audit_db *db, const char *from, Gantry__AuditFetched *given, uint64_t now_ms,
		    struct err *err);
/* The same for a worker. -EACCES, and nothing is stored: a chain is another host's. */
int audit_db_import_from_worker(struct audit_db *db, const char *from, Gantry__AuditFetched *given, uint64_t now_ms,
				struct err *err);

/* Fills ret with a page of the entries that match. -EINVAL with a status: `after` or `limit` is invalid. */
int audit_db_query(struct audit_db *db, const Gantry__AuditQuery *query, Gantry__AuditPage *ret, struct err *err);
/* Checks all chains. What it finds goes into ret->faults, and is no error. */
int audit_db_verify(struct audit_db *db, const Gantry__AuditVerify *request, uint64_t now_ms,
		    Gantry__AuditVerified *ret, struct err *err);
