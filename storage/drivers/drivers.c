/* The list of drivers. */
#include <errno.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/drivers/sanlock.h"
#include "storage/pool_fs.h"
#include "storage/pool_marker.h"

#define TYPE(x) GANTRY__POOL_TYPE__POOL_TYPE_##x

static int reject_unknown_pool_type(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	return err_set(err, ENOTSUP, "this release does not support pools of type %d", (int)pool->type);
}

static const struct pool_driver drivers[] = {
	{TYPE(DIR), dir__open_pool, NULL, &files__volumes, &lease_locks},
	{TYPE(NFS), nfs_mount__open_pool, nfs_mount__unmount, &files__mounted_volumes, &lease_locks,
	 nfs_mount__abort_io},
	{TYPE(NFS4), nfs_mount__open_pool, nfs_mount__unmount, &files__mounted_volumes, &lease_locks,
	 nfs_mount__abort_io},
	{TYPE(LVM), lvm__open_pool, NULL, &lvm__volumes, &lease_locks},
	{TYPE(LVM_SHARED), lvm__open_pool, lvm__disconnect_pool_lun, &lvm__volumes, &lvm__locks},
	{TYPE(CEPH), ceph__open_pool, ceph__remove_config, &ceph__volumes, &ceph__locks},
};

static bool mounts_nfs;

bool pool_drivers_enable_nfs_mounts(void)
{
	mounts_nfs = nfs_mount__is_supported();
	return mounts_nfs;
}

bool pool_driver_is_libnfs(const Gantry__Pool *pool)
{
	return pool->type == TYPE(NFS) && !mounts_nfs;
}

const struct pool_driver *pool_driver(const Gantry__Pool *pool)
{
	static const struct pool_driver libnfs = {TYPE(NFS), nfs__open_pool, NULL, &files__volumes, &lease_locks};
	static const struct pool_driver unknown = {
		.open = reject_unknown_pool_type, .volumes = &files__volumes, .locks = &lease_locks};

	if (pool_driver_is_libnfs(pool))
		return &libnfs;
	for (size_t i = 0; i < ARRAY_SIZE(drivers); i++)
		if (drivers[i].type == pool->type)
			return &drivers[i];
	return &unknown;
}

void pool_drivers_set_dead_hosts(const Gantry__AgentGoals *goals)
{
	sanlock_set_own_and_dead_hosts(goals);
}

bool pool_fs_needs_host_cleanup(const Gantry__Pool *pool)
{
	return pool_driver(pool)->forget != NULL;
}

int pool_fs_clean_up_host(const Gantry__Pool *pool, struct err *err)
{
	return pool_fs_needs_host_cleanup(pool) ? pool_driver(pool)->forget(pool, err) : 0;
}

int pool_fs_open(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	struct pool_fs *fs = NULL;
	int rc = pool_driver(pool)->open(pool, &fs, err);

	if (rc < 0)
		return err_prefix(err, rc, "pool '%s'", pool->name);
	fs->driver = pool_driver(pool);
	fs->pool_name = str_dup(pool->name);
	rc = pool_marker_verify_identity(fs, pool, err);
	if (rc < 0) {
		pool_fs_close(fs);
		return rc;
	}
	*ret = fs;
	return 0;
}
