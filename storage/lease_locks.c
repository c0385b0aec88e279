/* The locks of pools without locks of their own: leases, which are files in the pool. */
#include <string.h>

#include "storage/driver.h"
#include "storage/lease.h"

static struct pool_fs *pool_fs_for_lease_files(struct pool_fs *fs)
{
	return fs->leases ? fs->leases : fs;
}

/* A domain that has run before breaks its old leases instead, so that a stale host always finds a record. One that was
 * created again with the old uuid, and got the volume later, may have the same generations. */
static bool keeps_own_leases(const struct volume_lock *l, const Gantry__VoidLease *lease)
{
	return strcmp(lease->domain_uuid, l->id->domain_uuid) == 0 &&
	       (l->brk || l->id->generation <= lease->generation);
}

/* taker: the domain that is about to take the lease, or NULL. */
static int purge_void_leases(struct pool_fs *fs, const Gantry__Volume *volume, const struct volume_lock *taker,
			     struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < volume->n_void_leases; i++) {
		const Gantry__VoidLease *lease = volume->void_leases[i];

		if (!taker || !keeps_own_leases(taker, lease))
			rc = lease_purge_void(pool_fs_for_lease_files(fs), volume->name, lease->domain_uuid,
					      lease->generation, err);
	}
	return rc;
}

/* A small file beside a volume is protected by the lease of the volume. */
static int volume_lease_lock_acquire(struct pool_fs *fs, const struct volume_lock *l, struct err *err)
{
	int rc = l->known ? purge_void_leases(fs, l->known, l, err) : 0;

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
	if (volume->holder_dead)
		return 0;
	return lease_check_volume_free(pool_fs_for_lease_files(fs), volume, err);
}

static int volume_lease_lock_remove_all(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err)
{
	int rc = purge_void_leases(fs, volume, NULL, err);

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
