/* The kinds of storage pools: how users write a pool, how the model stores it, and what all programs need to know about
 * its kind. storage/driver.h has what a host does with one. docs/internals/new-pool-kind.md: how to add a kind. Pure.
 */
#pragma once

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

#define POOL_REPLICAS_MAX 2

struct pool_kind {
	Gantry__PoolType type;
	/* How a pool begins: users write "lvm:vg0", the model stores "/dev/vg0". The rest is the same. */
	const char *written, *stored;
	const char *form;		   /* what users write, for messages: "lvm:VG" */
	bool (*rest_ok)(const char *rest); /* is the rest valid? */
	enum { POOL_OF_ONE_HOST, POOL_MAY_BE_SHARED, POOL_IS_SHARED } sharing;
	/* What a volume is. A device gets its space when it is created, and is activated on each host that uses it.
	 * OR_SAN: such a pool may be on a disk of a SAN that hosts log in to (Gantry__Pool.lun). */
	enum { POOL_OF_FILES, POOL_OF_DEVICES, POOL_OF_DEVICES_OR_SAN } volumes;
	/* All volumes are raw, and have snapshots and linked clones nevertheless: the storage itself makes them. */
	bool has_native_clones;
};

/* Returns the description of a pool type, or NULL if it is unknown. */
const struct pool_kind *pool_kind(Gantry__PoolType type);
/* Reads what users write: "dir:/srv/vm", or iscsi://... for a volume group on that disk, which has the name of the pool
 * or that of ?vg=NAME. Sets type, target, lun (owner of both: caller) and shared. shared: the user says that all hosts
 * see the same content. -EINVAL: the text lists what is valid. */
int pool_kind_parse(const char *written, bool shared, Gantry__Pool *pool, struct err *err);
/* Returns the URL with this scheme ("nfs://") for SERVER:/EXPORT, or NULL if the text is something else, such as
 * dir:/PATH. Owner: caller. */
char *pool_kind_nfs_source_to_url(const char *scheme, const char *text);
/* Rewrites a target SERVER:/EXPORT as the model stores it, and makes the pool one of NFS. Leaves other pools alone. */
void pool_kind_normalize_target(Gantry__Pool *pool);
/* Returns the directory at which hosts mount an NFS pool, or NULL for other pools. Owner: caller. */
char *pool_kind_mount_point(const Gantry__Pool *pool);
/* Returns what users write for a pool. Owner: caller. */
char *pool_kind_to_string(const Gantry__Pool *pool);
/* For `clusterctl help pool create`. */
extern const char pool_kind_help[];
/* Whether the volumes of the pool are devices, and not files. */
bool pool_kind_is_block(const Gantry__Pool *pool);
/* Whether all hosts see the same files in the pool. It then has a mark (storage/pool_marker.h). */
bool pool_kind_has_shared_files(const Gantry__Pool *pool);
/* Returns the format of a volume in the pool that should have the format `wanted`. */
Gantry__DiskFormat pool_kind_volume_format(const Gantry__Pool *pool, Gantry__DiskFormat wanted);
/* Whether a volume of this format can have snapshots there. */
bool pool_kind_has_snapshots(const Gantry__Pool *pool, Gantry__DiskFormat format);
/* Whether type and target of the pool can be changed. Not on a disk of a SAN or in a Ceph cluster: these have a secret
 * that cannot be read back, and a disk also an identity that a host has found. */
bool pool_kind_can_change_target(const Gantry__Pool *pool);
/* Whether the size of the pool is an estimate that changes as guests write: hosts that ask at different times report
 * different sizes. */
bool pool_kind_capacity_is_estimate(const Gantry__Pool *pool);
/* Whether the locks of the pool are those of dlm, as far as the cluster knows. Workers cannot use such a pool. */
bool pool_kind_needs_corosync(const Gantry__Pool *pool);
/* Whether the pool has the user and key that its kind needs, and no others. */
bool pool_kind_ceph_account_is_valid(const Gantry__Pool *pool);
/* Copies to `pool`, which was just read from what a user wrote, what users do not write: what hosts have found for the
 * old version `was`, and the account. Skips what belongs to another target. */
void pool_kind_copy_internal_fields(Gantry__Pool *pool, const Gantry__Pool *was);
/* Whether each volume of the pool is on two hosts. NULL: no. */
static inline bool pool_is_replicated(const Gantry__Pool *pool)
{
	return pool && pool->replicas > 1;
}
/* What only some pools can do. The table in docs/admin/storage.md is generated from this. */
enum pool_feature {
	POOL_MOVES_LIVE,      /* a running domain's disk moves in or out: by `vol move` or with a migration */
	POOL_MOVES_SNAPSHOTS, /* a stopped domain's disk does, with its snapshots */
	POOL_LINKED_CLONES,
	POOL_LIVE_RESTORE,
	POOL_ASYNC_REPLICAS,
};
/* NULL supports everything: that a pool is unknown is another error. */
bool pool_supports(const Gantry__Pool *pool, enum pool_feature feature);
/* Reads a number of replicas that a user has written, into a pool that is complete otherwise. -EINVAL: it is no number,
 * or the pool cannot have so many. */
int pool_kind_parse_replica_count(const char *text, Gantry__Pool *pool, struct err *err);
/* Checks the number of replicas: only volumes on the hosts' own disks can have two. -EINVAL: the pool cannot have so
 * many. */
int pool_kind_check_replica_count(const Gantry__Pool *pool, struct err *err);
/* Whether the target is valid for this kind. */
bool pool_kind_target_is_valid(const struct pool_kind *kind, const char *target);
/* Checks that the absolute path of a pool or repository is outside the directories whose contents the daemons or a
 * purge of the package delete. Symbolic links are not resolved. Returns 0, or -EINVAL with STATUS_BAD_DATA. */
int pool_kind_check_directory(const char *path, struct err *err);
/* Returns whether both targets name the same directory. Host names and symbolic links are not resolved. */
bool pool_kind_is_same_location(const Gantry__Pool *a, const Gantry__Pool *b);
