/* Storage for the agent, which runs on a libuv loop: each function does its blocking part in the thread pool and calls
 * back exactly once. Operations on one pool run one after the other; a pool that hangs blocks only its own thread. A
 * function that fails at once does not call back. Any callback can get the pool's errors (pool_fs.h), such as
 * -ETIMEDOUT. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/agent.pb-c.h"
#include "proto/model.pb-c.h"
#include "storage/volume.h"

struct storage; /* all pools that this host knows */
typedef void (*storage_cb)(void *data, int rc, const struct err *err);

/* Creates the storage of this host, without pools. Cannot fail. Owner of *ret: caller, storage_free(). */
int storage_new(uv_loop_t *loop, const char *host, struct storage **ret);
void storage_free(struct storage *st); /* waits for running operations */
/* Sets the cluster that the pools belong to, its dead hosts, and the volumes that it knows (AgentGoals.known_volumes).
 * Call it when the goals arrive, before storage_set_pools(). */
void storage_set_cluster_info(struct storage *st, const Gantry__AgentGoals *goals);
/* Sets the pools of the goals; unchanged ones stay open. */
void storage_set_pools(struct storage *st, Gantry__Pool *const *pools, size_t n);
/* Returns the pool of this name (borrowed), or NULL. */
const Gantry__Pool *storage_find_pool(const struct storage *st, const char *name);
/* Whether QEMU itself connects to the pool's NFS server, which is not known to accept ports above 1023. */
bool storage_needs_reserved_port(const struct storage *st, const char *pool);
/* Fails all requests that wait in the kernel for the mount of an unavailable pool, also those of running guests. */
void storage_abort_io_of_lost_pools(struct storage *st);
typedef void (*storage_pool_cb)(void *data, const Gantry__PoolReport *report);
/* Checks whether this host can use a pool that the goals do not have (yet). A disk of a SAN or a mount that this adds
 * to the host is removed again, unless the goals have the pool soon. A failure is in the report, which cb borrows. */
void storage_pool_probe(struct storage *st, const Gantry__PoolCheck *check, storage_pool_cb cb, void *data);
/* Reports the facts of a pool of the goals, for `pool check`. -ENOENT: the pool is unknown; -ETIMEDOUT: too many
 * operations wait for it. Later failures are in the report. */
int storage_pool_inspect(struct storage *st, const char *name, storage_pool_cb cb, void *data, struct err *err);
/* Returns the newest report on each pool (borrowed, valid until the next turn of the loop). Pools are checked every 10
 * s. */
size_t storage_pool_reports(struct storage *st, Gantry__PoolReport *const **ret);

/* The leases of all writable volumes of one domain. They are taken together: if one fails, the others are released. */
struct storage_lease_set;
struct storage_lease_request {
	const Gantry__DomainSpec *spec;
	uint64_t generation;
	const char *break_host; /* the last holder, if that host is confirmed dead; empty or NULL: it is not */
	uint64_t break_generation;
	const char *break_confirmation;
	bool moved; /* the domain was migrated to this host */
};
/* Acquires the leases. *ret may be used after cb was called with 0, and is renewed every LEASE_RENEW_MS until it is
 * released. It is freed by itself after a failure. -ENOENT: a pool is unknown. cb gets the errors of
 * lease_acquire_on_volume(), such as -EBUSY and -ESTALE, or -ECANCELED if the set was given up meanwhile. */
int storage_leases_acquire(struct storage *st, const struct storage_lease_request *rq, storage_cb cb, void *data,
			   struct storage_lease_set **ret, struct err *err);
bool storage_disk_needs_lease(const Gantry__Disk *disk);
/* Adds a disk of a running domain. A failure changes nothing. -EBUSY: the leases are being renewed, so try again;
 * -ENOENT: the pool is unknown. cb gets the errors of lease_acquire_on_volume(). */
int storage_leases_add_disk(struct storage_lease_set *ls, const Gantry__Disk *disk, storage_cb cb, void *data,
			    struct err *err);
/* Releases the lease of one disk. -ENOENT: the set does not have it. cb gets the errors of lease_release_on_volume().
 * After an error the lease is no longer renewed, and the set retries the release, except on LVM. */
int storage_leases_remove_disk(struct storage_lease_set *ls, const Gantry__Disk *disk, storage_cb cb, void *data);
/* Adds the UEFI variables in this pool, while they move from one pool to another. Fails like storage_leases_add_disk().
 */
int storage_leases_add_nvram(struct storage_lease_set *ls, const char *pool, storage_cb cb, void *data,
			     struct err *err);
/* Releases their lease in this pool. Fails like storage_leases_remove_disk(). */
int storage_leases_remove_nvram(struct storage_lease_set *ls, const char *pool, storage_cb cb, void *data);
/* cb is called with -ESTALE when a renewal finds a newer generation: kill the domain at once. And with -ETIMEDOUT, for
 * information, when renewals have failed for long. */
void storage_leases_set_lost_callback(struct storage_lease_set *ls, storage_cb cb, void *data);
/* Returns how long a renewal of the slowest lease has lately taken, as will its handover. ls may be NULL. */
uint64_t storage_leases_latency_ms(const struct storage_lease_set *ls);
/* QEMU has opened the disks, and the guest begins to run: locks that have to know its connections look at once. */
void storage_leases_on_disks_open(struct storage_lease_set *ls);
/* In a live update, before the successor uses the disks: frees the locks that the killed QEMU itself has held.
 * -EALREADY: no pool has such locks, and cb is not called. */
int storage_leases_pass_to_successor(struct storage_lease_set *ls, storage_cb cb, void *data);
/* A migration begins: lets the destination open the volumes, where locks would prevent that. The source still writes.
 * Nobody waits for this: the destination retries. */
void storage_leases_share_for_migration(struct storage_lease_set *ls);
/* Hands the leases over to the destination of a migration. Returns 0; cb gets the errors of lease_hand_over_volume().
 */
int storage_leases_hand_over(struct storage_lease_set *ls, const char *next_host, uint64_t next_generation,
			     storage_cb cb, void *data);
/* Takes them back after an aborted migration. Returns 0; cb gets the errors of lease_acquire_on_volume(). */
int storage_leases_reacquire(struct storage_lease_set *ls, storage_cb cb, void *data);
/* Writes "released" into the records, and frees the set. cb may be NULL; it gets the errors of
 * lease_release_on_volume(). */
void storage_leases_release(struct storage_lease_set *ls, storage_cb cb, void *data);
/* Frees the set and leaves the records as they are: the domain belongs to another generation now, or the agent stops.
 */
void storage_leases_abandon(struct storage_lease_set *ls);
/* Checks that this host can open every volume of the spec. The error names volume and pool. Fails at once with the
 * errors of storage_disk_uri(), or with -ETIMEDOUT if too many operations wait for a pool. cb gets -ENOENT for a
 * missing volume, and -ENOSPC if not even a lease fits into the pool. */
int storage_activate_volumes(struct storage *st, const Gantry__DomainSpec *spec, storage_cb cb, void *data,
			     struct err *err);
/* The same for the destination of a live migration, while the source still writes. Fails like
 * storage_activate_volumes(). */
int storage_activate_incoming_volumes(struct storage *st, const Gantry__DomainSpec *spec, storage_cb cb, void *data,
				      struct err *err);
/* The part of that which a second QEMU on the same host needs, in a live update: qcow2 files that it opens with libnfs
 * get their largest length. cb gets the errors of storage_activate_volumes(). */
void storage_prepare_volumes_for_successor(struct storage *st, const Gantry__DomainSpec *spec, storage_cb cb,
					   void *data);
/* Returns what QEMU opens for the disk. -ENOENT: the pool is unknown; -EINVAL: the volume's name is invalid; -ENOTSUP:
 * its format is neither raw nor qcow2, or a script provides the disk. Owner: caller. */
int storage_disk_uri(struct storage *st, const Gantry__Disk *disk, char **ret, struct err *err);
/* A small file beside the volumes of a pool: a firmware store. */
struct storage_file {
	const char *pool, *name;
	bool in_use; /* QEMU has it open on this host without writing; of one that is written: QEMU will open it */
	const char *volume; /* if the pool is replicated, the file is in this volume's NVRAM slots; NULL: it is not */
};
/* Creates the file unless it exists: from the first `len` bytes of the file `like` if that exists (NULL: none), else
 * with this content (copied). Without content cb gets -ENOENT instead. -ENOENT: the pool is unknown; -ETIMEDOUT: too
 * many operations wait for it. */
int storage_file_create_if_missing(struct storage *st, const struct storage_file *file, const char *like,
				   const void *content, size_t len, storage_cb cb, void *data, struct err *err);
/* Creates the file, and replaces what has its name; len 0 frees an NVRAM slot. Fails like
 * storage_file_create_if_missing(). */
int storage_file_put(struct storage *st, const struct storage_file *file, const void *content, size_t len,
		     storage_cb cb, void *data, struct err *err);
typedef void (*storage_read_cb)(void *data, int rc, const struct buf *content, const struct err *err);
/* Reads a firmware store. Fails like storage_file_create_if_missing(). cb borrows the content, or gets -ENOENT if there
 * is no such file, and -EBADMSG or -EFBIG if its length is invalid. */
int storage_file_read(struct storage *st, const struct storage_file *file, storage_read_cb cb, void *data,
		      struct err *err);
/* Copies a firmware store, and replaces what has the copy's name. Fails like storage_file_read(). */
int storage_file_copy(struct storage *st, const struct storage_file *from, const struct storage_file *to, storage_cb cb,
		      void *data, struct err *err);
/* Returns what QEMU opens for it; NULL: no such pool. Owner: caller. */
char *storage_file_uri(const struct storage *st, const struct storage_file *file);
/* Calls one of the verbs of volume.h for a volume of these pools: storage_volume_run_op(st, volume_delete, volume,
 * ...). -ENOENT: the pool is unknown; otherwise the errors of verb(). */
int storage_volume_run_op(struct storage *st, volume_verb *verb, Gantry__Volume *volume, storage_cb cb, void *data,
			  struct err *err);
/* Returns the size of the device that a disk's qcow2 image grows on (volume.h); 0: it is not on a device. Does not
 * block: asks only the kernel of this host. */
uint64_t storage_disk_device_bytes(const struct storage *st, const Gantry__Disk *disk);
/* Gives the volume of a disk at least so many bytes, but never more than its image can need, before other operations on
 * its pool that can wait; does nothing for a file, which grows by itself. Fails like storage_disk_uri(), or with
 * -ETIMEDOUT if too many operations wait. cb gets -ENOSPC if the pool is full, and -EBADMSG if the image's header is
 * invalid. stuck: a write has failed for lack of space, which proves that the image needs more. */
int storage_disk_extend_device(struct storage *st, const Gantry__Disk *disk, uint64_t bytes, bool stuck, storage_cb cb,
			       void *data, struct err *err);

/* Snapshots in the volumes of a stopped domain whose leases are held. An interrupted operation can be started again; an
 * interrupted APPLY has to be, as the volumes may be of different times. */
enum storage_snapshot_op { STORAGE_SNAPSHOT_TAKE, STORAGE_SNAPSHOT_APPLY, STORAGE_SNAPSHOT_DROP };
struct storage_snapshot;
/* Whether a disk can have snapshots: it is a writable volume, which is qcow2, or whose pool makes them itself. */
bool storage_disk_can_snapshot(const struct storage *st, const Gantry__Disk *disk);
/* Works on all such disks of spec; -ENODATA: there are none. *ret is valid until cb is called. cb gets -ENOENT if one
 * of the disks does not have the snapshot: then no disk was reverted. Also fails like storage_disk_uri(),
 * subprocess_run() or volume_check_qemu_img_result(). overlays: as in DomainGoal. */
int storage_snapshot_start_offline_op(struct storage *st, const Gantry__DomainSpec *spec,
				      Gantry__Volume *const *overlays, size_t n_overlays, enum storage_snapshot_op op,
				      const char *tag, storage_cb cb, void *data, struct storage_snapshot **ret,
				      struct err *err);
/* Aborts; cb is still called, with -ECANCELED. */
void storage_snapshot_cancel(struct storage_snapshot *s);
