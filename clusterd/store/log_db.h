/* The log of this host on its disk: one SQLite file (WAL, synchronous=FULL, locked by this process). All calls block:
 * only log_store.c (in the thread pool) and tests use them. Each log_db_write_transaction() is one transaction: it is
 * durable when the call returns 0, and has no effect when it fails.
 *
 *   meta      format, node_id, forgetful, out, accepted_epoch, commit_index
 *   entries   idx, epoch, crc, command, committed: contiguous
 *   snapshot  one row: idx, epoch, crc, data, voters
 *
 * A transaction that only appends changes one page: its last entry has the commit index in `committed`, and `meta`
 * stays as it is.
 *
 * Errors of all functions: -EACCES the file cannot be opened or written,
 * -EBADMSG the file is corrupt or not a log (the text says what was found), -ENOSPC disk full, -EIO other
 * I/O, -EBUSY another process uses it, -ENOTSUP a newer format. */
#pragma once

#include <stdint.h>

#include "clusterd/core/log/clog.h"
#include "lib/base/buf.h"
#include "lib/base/err.h"

#define STORE_DB_FORMAT 1

struct store_db;

struct store_entry {
	uint64_t index, epoch;
	uint8_t *command;
	size_t len;
};

/* One durable step, which owns its data: a copy of a clog_disk_batch, or (own_snapshot) the model's state after
 * own_index, so that older entries can be removed. */
struct store_op {
	struct store_op *next;
	bool own_snapshot;
	bool out; /* see log_db_is_host_expelled() */
	uint64_t serial;
	uint64_t accepted_epoch, commit_index;
	uint64_t truncate_from;
	bool replace_all, adopted;
	bool has_snapshot;
	uint64_t snapshot_index, snapshot_epoch;
	struct buf snapshot;
	uint32_t *voters;
	size_t n_voters;
	struct store_entry *entries;
	size_t n_entries;
	size_t bytes; /* approximate size in memory */
};

struct store_op *log_store_op_from_batch(const struct clog_disk_batch *batch);
struct store_op *log_store_op_from_snapshot(uint64_t index, uint64_t epoch, const void *data, size_t len,
					    const uint32_t *voters, size_t n_voters);
struct store_op *log_store_op_mark_host_expelled(void);
struct store_op *log_store_op_free(struct store_op *op);

/* Opens or creates the file and checks all of it. Owner of *ret: caller. */
int log_db_open(const char *path, struct store_db **ret, struct err *err);
/* Gives the WAL its usual size, as far as the disk has space. The sync of a file that grows must also write the file
 * system's own data, which takes longer. */
void log_db_preallocate_wal(struct store_db *db);
/* Appends the snapshot, if any, to ret_snapshot. The caller owns the disk state's arrays. */
int log_db_load(struct store_db *db, struct clog_disk_state *ret, struct buf *ret_snapshot, struct err *err);
/* Returns the node id that wrote this log; 0: none yet. It never changes. */
int log_db_node_id(struct store_db *db, uint32_t *ret, struct err *err);
int log_db_set_node_id(struct store_db *db, uint32_t node_id, struct err *err);
/* Returns whether this log was created after a corrupt one was set aside. Entries that this host acknowledged may be
 * missing, so it must not count when a quorum agrees on the newest log, until it has adopted a complete one
 * (clog_disk_batch.adopted). */
int log_db_is_incomplete(struct store_db *db, bool *ret, struct err *err);
int log_db_set_incomplete(struct store_db *db, struct err *err);
/* Returns whether the cluster continues without this host (log_store_op_mark_host_expelled()). Its log must not take
 * part again.
 */
int log_db_is_host_expelled(struct store_db *db, bool *ret, struct err *err);
/* Writes all operations of the list, in order, in one transaction. */
int log_db_write_transaction(struct store_db *db, const struct store_op *list, struct err *err);
void log_db_close(struct store_db *db);
/* Renames a corrupt file and those that belong to it; never deletes them. Fails with the errno of rename(2). The caller
 * owns ret_path. */
int log_db_quarantine(const char *path, int64_t unix_time, char **ret_path, struct err *err);
/* Frees what log_db_load() returned and clog_new() has not taken. */
void log_db_loaded_state_free(struct clog_disk_state *state);
