/* Small files in a pool of any kind. All functions block: call them in the thread pool (storage_async.h). A pool_fs may
 * be used by one thread at a time. An operation on an NFS server fails with -ETIMEDOUT after 10 s. Any operation can
 * fail with the errno of the file system, NFS server or Ceph, and with -EINVAL for a name that leads out of the
 * pool. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Of a saved image or a UEFI store while it is written. Their deletion also removes the file with this suffix. */
#define POOL_FS_PARTIAL_SUFFIX ".part"

/* Names are relative to the pool: "web1.qcow2", ".gantry/web1/...". Errors name pool and file, and are never -ESTALE,
 * which means a lost lease. */
struct pool_fs;
/* Opens a pool. -ENXIO: its mark shows that it is not mounted (pool_marker_verify_identity()); otherwise the errors of
 * pool_driver.open(). Owner of *ret: caller, pool_fs_close(). */
int pool_fs_open(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
void pool_fs_close(struct pool_fs *fs);
/* Appends a whole file to ret. -ENOENT: there is none; -EFBIG: it has more than max bytes. */
int pool_fs_read(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err);
/* Creates a file durably. -EEXIST: there is one. */
int pool_fs_create_file(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err);
/* Overwrites a file durably, in place and with the same length. -ENOENT: there is none. */
int pool_fs_overwrite(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err);
/* Removes a file. -ENOENT: there is none. */
int pool_fs_remove_file(struct pool_fs *fs, const char *name, struct err *err);
/* Returns 0 if the file exists, and its size in bytes (ret_size may be NULL); -ENOENT if not. */
int pool_fs_file_exists(struct pool_fs *fs, const char *name, uint64_t *ret_size, struct err *err);
/* Returns all names except "." and "..", unsorted, at most LIMIT_POOL_DIRECTORY_ENTRIES (-E2BIG). -ENOENT. Owner:
 * caller, pool_fs_free_list(). */
int pool_fs_list(struct pool_fs *fs, const char *directory, char ***ret, size_t *ret_n, struct err *err);
/* Reads at most max bytes from the start of a file of any size. -ENOENT: there is no such file. */
int pool_fs_read_head(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err);
/* Makes a file that another program has written durable, and its name. -ENOENT: there is no such file. */
int pool_fs_fsync_file(struct pool_fs *fs, const char *name, struct err *err);
/* Renames a file durably, and replaces one that has the new name. -ENOENT: `from` does not exist. */
int pool_fs_rename(struct pool_fs *fs, const char *from, const char *to, struct err *err);
/* Removes a directory. -ENOENT: there is none; -ENOTEMPTY: it has files. */
int pool_fs_rmdir(struct pool_fs *fs, const char *name, struct err *err);
/* Creates a directory. -EEXIST: there is one. */
int pool_fs_mkdir(struct pool_fs *fs, const char *name, struct err *err);
/* Finds the capacity and the free space in bytes. -ENXIO: another directory is at the path of the pool now (something
 * was mounted or unmounted): open the pool again. */
int pool_fs_get_space(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err);
/* Creates the pool on an empty disk: that of its SAN, or these devices. -EINVAL: it is a pool of files. Also fails like
 * device_check_disk_empty() or lvm_run().
 * dry_run: only checks the devices. */
int pool_fs_create_pool(struct pool_fs *fs, char *const *devices, size_t n, bool dry_run, struct err *err);
/* This host stops using the pool, whose content stays. Fails with the errors of volume_ops.leave_pool(). */
int pool_fs_deactivate(struct pool_fs *fs, struct err *err);
/* Removes the mount or the disk of a SAN that opening the pool has added to this host, unless it is in use. Fails like
 * nfs_mount__unmount() or lvm__disconnect_pool_lun(). */
int pool_fs_clean_up_host(const Gantry__Pool *pool, struct err *err);
bool pool_fs_needs_host_cleanup(const Gantry__Pool *pool);
/* Whether the server accepts clients that are not root on this host, and so have no port below 1024. False if that
 * cannot be found out. */
bool pool_fs_allows_insecure_port(struct pool_fs *fs);
void pool_fs_free_list(char **list, size_t n);
const char *pool_fs_pool_name(const struct pool_fs *fs);
