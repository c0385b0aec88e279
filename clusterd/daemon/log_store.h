/* Writes the log to disk without blocking the loop. Batches are written in order in libuv's thread pool, by one
 * worker at a time. Those of one loop iteration, and those that wait for the worker, are one transaction (group
 * commit). Each is answered once, in order. After the first failure nothing is written any more, because the result
 * of a failed fsync is unknown, and all batches get this error. The caller closes the store with log_store_close(). */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "clusterd/core/log/clog.h"
#include "clusterd/store/log_db.h"
#include "lib/base/err.h"

struct store;

struct store_callbacks {
	void (*on_batch)(void *data, uint64_t serial, int rc, const struct err *err);
	/* Called when a snapshot from log_store_write_model_snapshot() is durable, or writing it has failed. */
	void (*on_snapshot)(void *data, uint64_t index, int rc, const struct err *err);
	void (*on_closed)(void *data);
};

/* Takes ownership of db. */
struct store *log_store_new(uv_loop_t *loop, struct store_db *db, const struct store_callbacks *callbacks, void *data);
/* Copies the batch. */
void log_store_write_batch(struct store *store, const struct clog_disk_batch *batch);
void log_store_write_model_snapshot(struct store *store, uint64_t index, uint64_t epoch, const void *data, size_t len,
				    const uint32_t *voters, size_t n_voters);
/* Records that the cluster continues without this host (log_store_op_mark_host_expelled()). No callback is called. */
void log_store_mark_host_expelled(struct store *store);
/* Writes what is queued, closes the file, frees the store, and then calls on_closed once. No other callback is
 * called. */
void log_store_close(struct store *store);
