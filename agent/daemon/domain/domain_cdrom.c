#include "agent/daemon/domain/domain_cdrom.h"

#include <string.h>

#include "lib/base/log.h"
#include "lib/pb/pb.h"

enum iso_pool_health { POOL_UNKNOWN, POOL_LOST, POOL_HEALTHY, POOL_STATES };

static enum iso_pool_health get_iso_pool_health(const struct host *h, const char *name)
{
	Gantry__PoolReport *const *pools;
	size_t n = storage_pool_reports(h->storage, &pools);

	for (size_t i = 0; i < n; i++)
		if (strcmp(pools[i]->name, name) == 0)
			return pools[i]->ok ? POOL_HEALTHY : pools[i]->checked ? POOL_LOST : POOL_UNKNOWN;
	return POOL_UNKNOWN;
}

bool domain_cdrom_is_pool_iso(const Gantry__Disk *disk)
{
	return disk->cdrom && !disk->empty && disk->pool[0] != '\0';
}

bool domain_cdrom_is_pool_lost(const struct host *h, const char *pool)
{
	return !storage_find_pool(h->storage, pool) || get_iso_pool_health(h, pool) == POOL_LOST;
}

static void eject_cdrom_in_spec(Gantry__Disk *disk)
{
	disk->format = GANTRY__DISK_FORMAT__DISK_FORMAT_EMPTY;
	disk->empty = true;
}

void domain_cdrom_start_empty(const struct domain *d, Gantry__Disk *disk, bool deleted, const char *why)
{
	log_warning("domain %s: it starts with an empty drive %s: %s", d->name, disk->vdev, why);
	eject_cdrom_in_spec(disk);
	if (!deleted)
		return;
	pb_set_string(&disk->path, NULL);
	pb_set_string(&disk->pool, NULL);
	pb_set_string(&disk->volume, NULL);
}

static const Gantry__Disk *find_cdrom_drive(const Gantry__DomainSpec *spec, const char *vdev)
{
	for (size_t i = 0; i < spec->n_disks; i++)
		if (strcmp(spec->disks[i]->vdev, vdev) == 0)
			return spec->disks[i];
	return NULL;
}

/* A change that a user waits for does not wait for a guest that has locked its drive, and reports why an ISO image
 * cannot be inserted. */
static bool should_eject_cdrom(const struct domain *d, const Gantry__DomainGoal *goal, const Gantry__Disk *disk)
{
	const Gantry__Disk *have = find_cdrom_drive(d->spec, disk->vdev);
	bool same = have && strcmp(have->pool, disk->pool) == 0 && strcmp(have->volume, disk->volume) == 0;

	if (same && have->empty)
		return get_iso_pool_health(d->host, disk->pool) != POOL_HEALTHY;
	return goal->change_task == 0 && get_iso_pool_health(d->host, disk->pool) == POOL_LOST;
}

Gantry__DomainSpec *domain_cdrom_effective_spec(const struct domain *d, const Gantry__DomainGoal *goal)
{
	Gantry__DomainSpec *want = pb_clone(goal->spec);

	for (size_t i = 0; i < want->n_disks; i++)
		if (domain_cdrom_is_pool_iso(want->disks[i]) && should_eject_cdrom(d, goal, want->disks[i]))
			eject_cdrom_in_spec(want->disks[i]);
	return want;
}

uint64_t domain_cdrom_pool_health_hash(const struct host *h, const Gantry__DomainSpec *spec)
{
	uint64_t seen = 0;

	for (size_t i = 0; i < spec->n_disks; i++)
		if (domain_cdrom_is_pool_iso(spec->disks[i]))
			seen = seen * POOL_STATES + get_iso_pool_health(h, spec->disks[i]->pool);
	return seen;
}
