/* What a kind of pool implements: its volumes, their locks, and small files beside them. drivers/drivers.c lists the
 * kinds. All functions block: call them in the thread pool. Names are those of volume_file_name() ("web1.qcow2"), and
 * were checked by the caller. A function that fails returns a negative errno and puts only the reason into err: the
 * caller adds the name of the pool or volume. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/agent.pb-c.h"

/* The file name of a volume ends with this while the volume is being created. */
#define VOLUME_HALF ".copy"

struct pool_fs;

/* Small files beside the volumes, which may be in directories: leases, UEFI variables, saved images. */
struct pool_fs_ops {
	void (*close)(struct pool_fs *fs);
	/* Appends at most max bytes from the start of the file to ret. */
	int (*read)(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err);
	int (*create)(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err);
	int (*overwrite)(struct pool_fs *fs, const char *name, const void *data, size_t len, struct err *err);
	int (*remove)(struct pool_fs *fs, const char *name, struct err *err);
	int (*size)(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err);
	/* Calls add() for each name except "." and "..", and stops when add() fails. */
	int (*list)(struct pool_fs *fs, const char *directory, int (*add)(void *data, const char *name), void *data,
		    struct err *err);
	int (*mkdir)(struct pool_fs *fs, const char *name, struct err *err);
	int (*rmdir)(struct pool_fs *fs, const char *name, struct err *err);
	int (*sync)(struct pool_fs *fs, const char *name, struct err *err);
	int (*space)(struct pool_fs *fs, uint64_t *ret_total, uint64_t *ret_free, struct err *err);
	/* Whether the server accepts clients with a port above 1023. NULL: there is no server. */
	bool (*takes_any_port)(struct pool_fs *fs);
	/* Makes a file longer, without content. NULL: not needed, as QEMU notices when such a file grows. */
	int (*extend)(struct pool_fs *fs, const char *name, uint64_t length, struct err *err);
	int (*rename)(struct pool_fs *fs, const char *from, const char *to, struct err *err);
	/* Clears permission bits, if pool_fs__should_clear_mode(). NULL: the pool's files have none. */
	int (*clear_mode)(struct pool_fs *fs, const char *name, unsigned bits, struct err *err);
	/* For pool_stream.c: one file at a time is open, for writing if it was created. A pool that has only leases
	 * needs none of these. */
	int (*stream_open)(struct pool_fs *fs, const char *name, bool create, struct err *err);
	int (*stream_write)(struct pool_fs *fs, uint64_t offset, const void *data, size_t len, struct err *err);
	int (*stream_read)(struct pool_fs *fs, uint64_t offset, void *into, size_t max, size_t *ret_got,
			   struct err *err);
	int (*stream_sync)(struct pool_fs *fs, struct err *err);
	void (*stream_close)(struct pool_fs *fs);
};

/* What this host is about to do with a volume. */
enum volume_use {
	VOLUME_READ,		/* read it, while nobody writes */
	VOLUME_RUN,		/* start a domain, which takes the volume's lock afterwards */
	VOLUME_INCOMING,	/* migrate a domain to this host: the source still runs and writes */
	VOLUME_INCOMING_BESIDE, /* the same for a small file beside the volumes */
	VOLUME_CHANGE,		/* change the image, while no domain runs with it */
	VOLUME_CHANGE_DEAD, /* the same, but the last user's host is confirmed dead, and its lock will be free soon */
};

struct volume_ops {
	/* Reserves space for an image of so many bytes, which qemu-img writes next. A guest must not be able to read
	 * what was there before. task: who creates it; 0: nobody will ask. -EEXIST, -ENOSPC */
	int (*create)(struct pool_fs *fs, const char *name, uint64_t bytes, uint64_t task, struct err *err);
	/* Creates a raw volume with the content of `base`, which nobody writes. Only what differs takes space. NULL: a
	 * qcow2 image has `base` as its backing volume. -EEXIST */
	int (*clone)(struct pool_fs *fs, const char *base, const char *name, struct err *err);
	/* Makes a finished image durable and gives it its name. Never replaces anything: of two callers one gets
	 * -EEXIST. */
	int (*publish)(struct pool_fs *fs, const char *half, const char *name, uint64_t task, struct err *err);
	/* Which task has created the volume; 0: unknown, or forgotten. -ENOENT */
	int (*maker)(struct pool_fs *fs, const char *name, uint64_t *ret_task, struct err *err);
	int (*forget_maker)(struct pool_fs *fs, const char *name, uint64_t task, struct err *err);
	int (*remove)(struct pool_fs *fs, const char *name, struct err *err); /* -ENOENT */
	int (*size)(struct pool_fs *fs, const char *name, uint64_t *ret, struct err *err);
	/* Makes space for a guest's disk to grow from `from` to *to bytes. Returns 1 if that has resized the image as
	 * well, and sets *to to its size, which may be larger; 0 if qemu-img has to do it. -ENOSPC */
	int (*resize)(struct pool_fs *fs, const char *name, uint64_t from, uint64_t *to, struct err *err);
	/* Gives the volume at least so many bytes, also while it is in use. -ENOSPC. NULL: volumes grow by themselves
	 * as they are written. */
	int (*grow)(struct pool_fs *fs, const char *name, uint64_t bytes, struct err *err);
	/* Makes the volume available on this host, so that its address can be opened. -ENOSPC: the pool has no space
	 * for a lease. */
	int (*activate)(struct pool_fs *fs, const char *name, enum volume_use use, struct err *err);
	int (*deactivate)(struct pool_fs *fs, const char *name, struct err *err);
	/* Appends at most max bytes from the start of an active volume to ret. */
	int (*peek)(struct pool_fs *fs, const char *name, size_t max, struct buf *ret, struct err *err);
	/* Returns what QEMU and qemu-img open. Owner: caller. */
	char *(*address)(const Gantry__Pool *pool, const char *name);

	/* ---- the pool as a whole */
	/* Fills in what `pool check` compares between hosts. */
	int (*facts)(struct pool_fs *fs, const Gantry__Pool *pool, Gantry__PoolFacts *facts, struct err *err);
	/* Creates the pool on these empty devices; none are given if the pool has a disk already. NULL: a pool of this
	 * kind needs no creation. */
	int (*make_pool)(struct pool_fs *fs, char *const *devices, size_t n, bool dry_run, struct err *err);
	/* This host stops using the pool: releases what opening it has activated. NULL: nothing. */
	int (*leave_pool)(struct pool_fs *fs, struct err *err);
};

/* The lock of one volume, and the domain that asks for it. */
struct volume_lock {
	const struct lease_id *id; /* lease.h */
	const char *file;
	bool beside;		       /* it is a small file beside the volumes, which QEMU writes as well */
	const struct lease_break *brk; /* the last holder, which is confirmed dead; NULL: it is not */
	bool moved;		       /* the domain was migrated here, or stays after a migration that failed: the
					  other host may still have the volume open */
	const Gantry__Volume *known;   /* for its void_leases; NULL: it has none */
	const char *next_host;	       /* for hand_over() */
	uint64_t next_generation;
	bool new_clients; /* for renew(): a QEMU has opened the volume since the last one */
};

/* The locks say who may write a volume. lease_locks.c implements them with files, for pools without locks of their own.
 */
struct volume_locks {
	int (*take)(struct pool_fs *fs, const struct volume_lock *l, struct err *err); /* -EBUSY, -ESTALE */
	int (*renew)(struct pool_fs *fs, const struct volume_lock *l, struct err *err);
	bool notes_clients; /* renew() records QEMU's connections, and has to run as soon as QEMU has them */
	/* A migration begins: lets the destination open the volume as well. */
	int (*share)(struct pool_fs *fs, const struct volume_lock *l, struct err *err);
	/* A migration ends: the destination may take the lock. The guest is paused meanwhile. NULL: not needed, as the
	 * destination shares the lock. */
	int (*hand_over)(struct pool_fs *fs, const struct volume_lock *l, struct err *err);
	/* A live update has killed the QEMU that used the volume, and its successor has not begun to. NULL: nothing. */
	int (*pass_to_successor)(struct pool_fs *fs, const struct volume_lock *l, struct err *err);
	int (*release)(struct pool_fs *fs, const struct volume_lock *l, struct err *err);
	/* Releases only what is this host's: the domain runs elsewhere now, or the agent stops. */
	int (*drop)(struct pool_fs *fs, const struct volume_lock *l, struct err *err);
	/* -EBUSY if a domain uses the volume. */
	int (*check_free)(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err);
	/* The same, and removes the records of the lock: the volume is deleted next. */
	int (*remove)(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err);
};
extern const struct volume_locks lease_locks;

/* A kind of pool. */
struct pool_driver {
	Gantry__PoolType type;
	int (*open)(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err);
	/* Removes from this host what open() has added, a mount or a disk of a SAN, unless it is in use. NULL: nothing.
	 */
	int (*forget)(const Gantry__Pool *pool, struct err *err);
	const struct volume_ops *volumes;
	const struct volume_locks *locks;
	/* Fails all requests of this host that wait for the pool's server. NULL: not possible, or not needed. */
	void (*abort_io)(const Gantry__Pool *pool);
};

/* Lets the kernel mount nfs:// pools, if it can, and returns whether it can. Call it before any pool is opened. In
 * programs that do not call it, libnfs is the client. */
bool pool_drivers_enable_nfs_mounts(void);
/* Whether each program, and so QEMU, is its own NFS client for this pool. */
bool pool_driver_is_libnfs(const Gantry__Pool *pool);

/* Never NULL: opening a pool of an unknown kind fails. */
const struct pool_driver *pool_driver(const Gantry__Pool *pool);
/* Tells the drivers of the hosts in goals that have just arrived. Does not block. */
void pool_drivers_set_dead_hosts(const Gantry__AgentGoals *goals);

/* How activate(), take(), share(), hand_over(), pass_to_successor(), release() and drop() can run for different volumes
 * at the same time. Nothing else runs beside them. */
enum pool_concurrency {
	POOL_SERIAL,	  /* not at all, or not yet */
	POOL_THREAD_SAFE, /* the threads share the open pool */
	POOL_PER_THREAD,  /* each thread opens the pool, which therefore must keep no state of its volumes */
};

/* An open pool. The first member of each driver's own struct. */
struct pool_fs {
	const struct pool_fs_ops *ops;
	const struct pool_driver *driver; /* NULL: a pool that has only leases */
	char *pool_name;
	struct pool_fs *leases; /* where lease_locks keeps its files; NULL: in the pool */
	enum pool_concurrency concurrency;
	/* Set by space(). Borrowed. */
	const char *warning; /* what is wrong with a pool that still works; NULL: nothing */
	const char *wwid;    /* Gantry__Pool.wwid; NULL: the cluster need not know it */
	bool sanlock;	     /* Gantry__Pool.sanlock */
	char **servers;	     /* Gantry__PoolReport.servers */
	size_t n_servers;
};

/* Checks the name of a file. -EINVAL: the name would lead out of the pool. */
int pool_fs__check_file_name(const struct pool_fs *fs, const char *name, struct err *err);
/* Puts the names of pool and file before the reason. Returns rc, but -EIO for -ESTALE. */
int pool_fs__prefix_error(const struct pool_fs *fs, const char *name, int rc, struct err *err);
/* Whether a file of this st_mode has any of the bits, and is a regular file or a directory, but none like /tmp. */
bool pool_fs__should_clear_mode(unsigned mode, unsigned bits);
