/* What the drivers share, and what each gives to the list of drivers (drivers.c). */
#pragma once

#include "storage/driver.h"

/* Opens a pool in a directory. -EINVAL: its target is no absolute path; otherwise the errno of open(2). Owner of *ret:
 * caller. */
int dir__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
/* Opens it in a helper process. Once an operation has failed with -ETIMEDOUT, all others do. Also fails like
 * spawn_start() or dir__open_pool(). Owner of *ret: caller. */
int dir_process__open_pool(const Gantry__Pool *pool, unsigned timeout_s, struct pool_fs **ret, struct err *err);
/* The helper's side: answers requests until the socket is closed. */
void dir_process__serve(int socket);
/* Sets "cannot WHAT: " and the text for errno. Returns -errno. */
int dir__error_from_errno(struct err *err, const char *what);
/* Writes all of the data at offset. Fails with the errno of pwrite(2); -EIO: a write made no progress. */
int dir__write_at(int fd, uint64_t offset, const void *data, size_t len, struct err *err);

/* Opens a pool with libnfs. -EINVAL: its target is no NFS address. Also fails like nfs_server_run_with_retry(). Owner
 * of *ret: caller. */
int nfs__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
/* Whether this host has mount.nfs, and a kernel with NFS. */
bool nfs_mount__is_supported(void);
/* Mounts the pool's export, unless it is mounted, and opens it. Fails like path_make_dirs(),
 * command_run_get_first_line() or dir_process__open_pool(). Owner of *ret: caller. */
int nfs_mount__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
/* Unmounts it, if it is mounted. Fails with the errno of umount2(2). */
int nfs_mount__unmount(const Gantry__Pool *pool, struct err *err);
void nfs_mount__abort_io(const Gantry__Pool *pool);

/* Opens a pool in a volume group. -ENOENT: there is no such group. Also fails like san_connect_lun(),
 * lvm_lockspace_check_lock_type(), lvm_lockspace_join() or lvm_run(). Owner of *ret: caller. */
int lvm__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
/* Removes the pool's SAN disk from this host. Fails like iscsi_lun_parse() or san_disconnect_lun(). */
int lvm__disconnect_pool_lun(const Gantry__Pool *pool, struct err *err);
extern const struct volume_ops lvm__volumes;
extern const struct volume_locks lvm__locks;

/* Connects to a pool of Ceph. -ENOTSUP: Ceph's libraries are missing; -EINVAL: the target or account is invalid;
 * -EACCES: Ceph refuses the key; -ENOENT: it has no such pool. Also fails like atomic_file_write() or rados_connect().
 * Owner of *ret: caller. */
int ceph__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
/* Deletes the pool's configuration file and keyring on this host. Cannot fail. */
int ceph__remove_config(const Gantry__Pool *pool, struct err *err);
extern const struct volume_ops ceph__volumes;
extern const struct volume_locks ceph__locks;

extern const struct volume_ops files__volumes, files__mounted_volumes;
/* Collects the facts of a pool of files, for `pool check`. Fails with the errors of fs->ops->list(). */
int files__read_pool_facts(struct pool_fs *fs, const Gantry__Pool *pool, Gantry__PoolFacts *facts, struct err *err);
/* Returns "TARGET/NAME". Owner: caller. */
char *files__volume_uri(const Gantry__Pool *pool, const char *name);

/* The small files of a pool whose volumes are devices in the directory `target`. The first member of the driver's own
 * struct. */
struct device_files {
	struct pool_fs fs;
	struct pool_fs_ops ops; /* close() and space() are each kind's own */
	char *target;

	/* The file that is open. */
	int fd;
	char *name;
	uint64_t capacity, length;
	bool writes;
};
/* Initializes a pool whose volumes are devices. f: all zeros. The driver's close() frees f->target. */
void device_files__init(struct device_files *f, const char *target);
/* Grows the device of a volume, for the volume_ops of such a driver. Returns 1 for a raw volume, otherwise 0, or the
 * errors of volume_ops.size() and grow(). */
int device_files__resize_volume(struct pool_fs *fs, const char *name, uint64_t from, uint64_t *to, struct err *err);
/* Reads at most max bytes from the start of a volume's device. Fails with the errno of open(2) or read(2). */
int device_files__read_volume_header(struct pool_fs *fs, const char *name, size_t max, struct buf *ret,
				     struct err *err);
