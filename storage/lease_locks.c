/* The locks of pools without locks of their own: leases, which are files in the pool. */
#include "storage/driver.h"
#include "storage/lease.h"

static struct pool_fs *pool_fs_for_lease_files(struct pool_fs *fs)
{
	return fs->leases ? fs->leases : fs;
}

static int purge_leases_of_deleted_domain(struct pool_fs *fs, const char *volume, const char *uuid, uint64_t generation,
					  struct err *err)
{
	return uuid && *uuid ? lease_purge_of_deleted_domain(pool_fs_for_lease_files(fs), volume, uuid, generation, err)
			     : 0;
}

/* A small file beside a volume is protected by the lease of the volume. */
static int volume_lease_lock_acquire(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	int rc = l->beside ? 0
			   : purge_leases_of_deleted_domain(fs, l->id->volume, l->void_uuid, l->void_generation, err);

	return rc < 0 || l->beside ? rc : lease_acquire_on_volume(pool_fs_for_lease_files(fs), l->id, l->brk, err);
}

static int volume_lease_lock_renew(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return l->beside ? 0 : lease_renew_on_volume(pool_fs_for_lease_files(fs), l->id, err);
}

static int volume_lease_lock_hand_over(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return l->beside ? 0
			 : lease_hand_over_volume(pool_fs_for_lease_files(fs), l->id, l->next_host, l->next_generation,
						  err);
}

static int volume_lease_lock_release(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return l->beside ? 0 : lease_release_on_volume(pool_fs_for_lease_files(fs), l->id, err);
}

/* share(): a file can be opened on every host. drop(): the record belongs to another generation. */
static int volume_lease_lock_noop(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	return 0;
}

static int volume_lease_lock_check_free(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	int rc = purge_leases_of_deleted_domain(fs, volume->name, volume->void_uuid, volume->void_generation, err);

	return rc < 0 || volume->holder_dead ? rc
					     : lease_check_volume_free(pool_fs_for_lease_files(fs), volume->name, err);
}

static int volume_lease_lock_remove_all(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	int rc = purge_leases_of_deleted_domain(fs, volume->name, volume->void_uuid, volume->void_generation, err);

	return rc < 0 ? rc
		      : lease_remove_all_of_volume(pool_fs_for_lease_files(fs), volume->name, volume->dead_holder, err);
}

const struct volume_locks lease_locks = {
	.take = volume_lease_lock_acquire,
	.renew = volume_lease_lock_renew,
	.share = volume_lease_lock_noop,
	.hand_over = volume_lease_lock_hand_over,
	.release = volume_lease_lock_release,
	.drop = volume_lease_lock_noop,
	.check_free = volume_lease_lock_check_free,
	.remove = volume_lease_lock_remove_all,
};
