#include "agent/daemon/domain/domain_discs.h"

#include <string.h>

#include "lib/base/log.h"
#include "lib/pb/pb.h"

enum pool_is { POOL_UNKNOWN, POOL_LOST, POOL_WELL, POOL_STATES };

static enum pool_is domain_discs_pool(const struct host *h, const char *name)
{
	Gantry__PoolReport *const *pools;
	size_t n = storage_pool_reports(h->storage, &pools);

	for (size_t i = 0; i < n; i++)
		if (strcmp(pools[i]->name, name) == 0)
			return pools[i]->ok ? POOL_WELL : pools[i]->checked ? POOL_LOST : POOL_UNKNOWN;
	return POOL_UNKNOWN;
}

bool domain_discs_is_one(const Gantry__Disk *disk)
{
	return disk->cdrom && !disk->empty && disk->pool[0] != '\0';
}

bool domain_discs_pool_lost(const struct host *h, const char *pool)
{
	return !storage_find_pool(h->storage, pool) || domain_discs_pool(h, pool) == POOL_LOST;
}

static void domain_discs_take_out(Gantry__Disk *disk)
{
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	disk->empty = true;
}

void domain_discs_leave(const struct domain *d, Gantry__Disk *disk, bool deleted, const char *why)
{
	log_warning("domain %s: it starts with an empty drive %s: %s", d->name, disk->vdev, why);
	domain_discs_take_out(disk);
	if (!deleted)
		return;
	pb_set_string(&disk->path, NULL);
	pb_set_string(&disk->pool, NULL);
	pb_set_string(&disk->volume, NULL);
}

static const Gantry__Disk *domain_discs_drive(const Gantry__DomainSpec *spec, const char *vdev)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->vdev, vdev) == 0)
			return spec->disks[i];
	return NULL;
}

/* A change that a user waits for does not wait for a guest that has locked its drive, and reports why an ISO image
 * cannot be inserted. */
static bool domain_discs_shall_be_out(const struct domain *d, const Gantry__DomainGoal *goal, const Gantry__Disk *disk)
{
	const Gantry__Disk *have = domain_discs_drive(d->spec, disk->vdev);
	bool same = have && strcmp(have->pool, disk->pool) == 0 && strcmp(have->volume, disk->volume) == 0;

	if (same && have->empty)
		return domain_discs_pool(d->host, disk->pool) != POOL_WELL;
	return goal->change_task == 0 && domain_discs_pool(d->host, disk->pool) == POOL_LOST;
}

Gantry__DomainSpec *domain_discs_want(const struct domain *d, const Gantry__DomainGoal *goal)
{
	Gantry__DomainSpec *want = pb_clone(goal->spec);

	for (size_t i = 0; i < want->n_disks; i++)
		if (domain_discs_is_one(want->disks[i]) && domain_discs_shall_be_out(d, goal, want->disks[i]))
			domain_discs_take_out(want->disks[i]);
	return want;
}

uint64_t domain_discs_seen(const struct host *h, const Gantry__DomainSpec *spec)
{
	uint64_t seen = 0;

	for (size_t i = 0; i < spec->n_disks; i++)
		if (domain_discs_is_one(spec->disks[i]))
			seen = seen * POOL_STATES + domain_discs_pool(h, spec->disks[i]->pool);
	return seen;
}
