/* Shared by the files that implement storage_async.h: storage_async.c (the pools and their queues), storage_leases.c,
 * storage_volumes.c, storage_files.c, storage_growth.c and storage_snapshots.c. */
#pragma once

#include "lib/base/limits.h"
#include "storage/pool_fs.h"
#include "storage/storage_async.h"

struct pool_handle;
struct pool_known; /* pool_marker.h */
struct storage_op;
/* Runs in the thread pool, with an open pool. Returns 0, or a negative errno with the reason in op->err. */
typedef int (*storage_work)(struct pool_fs *fs, struct storage_op *op);
/* Runs on the loop afterwards, exactly once. op is freed after it. */
typedef void (*storage_after)(struct storage_op *op);

enum storage_turn {
	TURN_IN_ORDER,
	TURN_CAN_WAIT, /* renewals and checks: a hundred domains have many, and it does not matter if one is late */
	TURN_HURRIES,  /* a guest is paused until it is done: goes before those that can wait */
};

/* One blocking operation on one pool. Made by storage__op_new(), owned by the queue afterwards. */
struct storage_op {
	struct storage_op *next;
	storage_work work;
	storage_after after;
	void *data;
	enum storage_turn turn;
	char *text; /* the name of a file; freed with the op */
	int rc;
	struct err err;
};

struct storage_op *storage__op_new(storage_work work, storage_after after, void *data);
/* Queues op behind the other operations of the pool, or by its turn, and owns it from now on, even if it fails: then op
 * is freed and never called back. Never calls back before it returns. When an operation times out, those that wait
 * behind it fail at once with the same error, as each would wait as long. -ETIMEDOUT: too many operations wait
 * already. */
int storage__enqueue_op(struct pool_handle *pool, struct storage_op *op, struct err *err);

/* Finds a pool and takes a reference. The pool stays usable until storage__pool_unref(), even when the goals no longer
 * have it. -ENOENT names the pool. */
int storage__pool_ref(struct storage *st, const char *name, struct pool_handle **ret, struct err *err);
const struct pool_known *storage__cluster_info(const struct storage *st);
const Gantry__Pool *storage__pool_spec(const struct pool_handle *pool);
const struct pool_driver *storage__pool_driver(const struct pool_handle *pool);
struct pool_handle *storage__pool_unref(struct pool_handle *pool); /* NULL */
/* Makes space for a snapshot by qemu-img on a disk that is a device (storage_disk_device_bytes()), while its domain is
 * stopped. Fails like storage_disk_extend_device(). */
int storage__extend_for_snapshot(struct storage *st, const Gantry__Disk *disk, storage_cb cb, void *data,
				 struct err *err);
uv_loop_t *storage__event_loop(struct storage *st);
const char *storage__host_name(const struct storage *st);
