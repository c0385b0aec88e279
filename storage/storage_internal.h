/* Shared by the files that implement storage_async.h: storage_async.c (the pools), storage_leases.c,
 * storage_volumes.c, storage_files.c, storage_growth.c, storage_heartbeats.c and storage_snapshots.c. */
#pragma once

#include "lib/base/limits.h"
#include "storage/pool_fs.h"
#include "storage/pool_queue.h"
#include "storage/storage_async.h"

struct pool_handle;
struct pool_known; /* pool_marker.h */

/* Adds op to the queue of the pool. Fails like pool_queue_add(). */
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
