/* Small files in a pool of any kind. All functions block: call them in the thread pool (storage_async.h). A pool_fs may
 * be used by one thread at a time. An operation on an NFS server fails with -ETIMEDOUT after 10 s. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Names are relative to the pool: "web1.qcow2", ".gantry/web1/...". Errors name pool and file, and are never -ESTALE,
 * which means a lost lease. */
struct pool_fs;
int pool_fs_open(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
void pool_fs_close(struct pool_fs *fs);
int pool_fs_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err); /* -ENOENT */
int pool_fs_create(struct pool_fs *fs, const char *name, const void *data, size_t len,
		   struct err *err); /* -EEXIST; durable */
int pool_fs_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len,
		      struct err *err); /* in place, with the same length; durable */
int pool_fs_remove(struct pool_fs *fs, const char *name, struct err *err);
int pool_fs_exists(struct pool_fs *fs, const char *name, uint64_t *ret_size, struct err *err);
/* Returns all names except "." and "..", unsorted, at most LIMIT_POOL_FOLDER_ENTRIES (-E2BIG). -ENOENT. Owner: caller,
 * pool_fs_free_list(). */
int pool_fs_list(struct pool_fs *fs, const char *folder, char ***ret, size_t *ret_n, struct err *err);
/* Reads at most max bytes from the start of a file of any size. */
int pool_fs_peek(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err);
/* Makes a file that another program has written durable, and its name. */
int pool_fs_sync(struct pool_fs *fs, const char *name, struct err *err);
/* Durable. Replaces a file that has the name. */
int pool_fs_rename(struct pool_fs *fs, const char *from, const char *to, struct err *err);
int pool_fs_rmdir(struct pool_fs *fs, const char *name, struct err *err); /* -ENOTEMPTY, -ENOENT */
int pool_fs_mkdir(struct pool_fs *fs, const char *name, struct err *err);
/* -ENXIO: another folder is at the path of the pool now (something was mounted or unmounted): open the pool again. */
int pool_fs_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err);
/* Creates the pool on an empty disk: that of its SAN, or these devices. */
int pool_fs_make(struct pool_fs *fs, char *const *devices, size_t n, struct err *err);
/* This host stops using the pool, whose content stays. */
int pool_fs_leave(struct pool_fs *fs, struct err *err);
/* Removes the mount or the disk of a SAN that opening the pool has added to this host, unless it is in use. */
int pool_fs_forget(const Gantry__Pool *pool, struct err *err);
bool pool_fs_has_to_forget(const Gantry__Pool *pool);
/* Whether the server accepts clients that are not root on this host, and so have no port below 1024. False if that
 * cannot be found out. */
bool pool_fs_takes_any_port(struct pool_fs *fs);
void pool_fs_free_list(char **list, size_t n);
const char *pool_fs_pool_name(const struct pool_fs *fs);
