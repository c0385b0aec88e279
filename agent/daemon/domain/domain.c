#include "agent/daemon/domain/domain.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "hypervisor/network/bridge.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/base/uuid.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/cluster/sync_replica.h"
#include "storage/replica_volume.h"
#include "lib/rpc/address_list.h"

uint64_t host_now_ms(const struct host *h)
{
	return uv_now(h->loop);
}

char *host_link_addresses(const struct host *h)
{
	return h->goals && h->goals->n_links ? address_list_new("", h->goals->links, h->goals->n_links)
					     : str_dup(h->conf.address);
}

char *host_migration_addresses(const struct host *h)
{
	return *h->conf.migration_address ? str_dup(h->conf.migration_address) : host_link_addresses(h);
}

struct domain *host_find_domain(const struct host *h, const char *uuid)
{
	for (struct domain *d = h->domains; d; d = d->next)
		if (strcmp(d->uuid, uuid) == 0)
			return d;
	return NULL;
}

struct domain *host_find_domain_by_name_or_uuid(const struct host *h, const char *name_or_uuid)
{
	/* The uuid is tried first: a domain may have another one's uuid as its name. */
	if (uuid_is_valid(name_or_uuid))
		return host_find_domain(h, name_or_uuid);
	for (struct domain *d = h->domains; d; d = d->next)
		if (strcmp(d->name, name_or_uuid) == 0)
			return d;
	return NULL;
}

void domain_reset_subsystems(struct domain *d)
{
	for (size_t i = 0; i < N_DOMAIN_PARTS; i++) {
		if (d->host->parts[i]->forget)
			d->host->parts[i]->forget(d);
		memset(d->parts[i], 0, d->host->parts[i]->size);
	}
}

int host_find_or_add_domain(struct host *h, const char *uuid, const char *name, struct domain **ret, struct err *err)
{
	struct domain *d = host_find_domain(h, uuid);
	size_t n = 0;

	if (!d) {
		for (struct domain *x = h->domains; x; x = x->next)
			n++;
		if (n >= LIMIT_DOMAINS)
			return err_set(err, ENOSPC, "domain '%s': this host already knows %u domains, the maximum",
				       name, LIMIT_DOMAINS);
		d = mem_alloc(sizeof(*d));
		d->host = h;
		for (size_t i = 0; i < N_DOMAIN_PARTS; i++)
			d->parts[i] = mem_alloc(d->host->parts[i]->size);
		d->uuid = str_dup(uuid);
		d->name = str_dup(name);
		d->life.goal = host_find_domain_goal(h, uuid);
		d->next = h->domains;
		h->domains = d;
	} else if (d->life.actual == ACTUAL_ABSENT && strcmp(d->name, name) != 0) {
		str_set(&d->name, name);
	}
	*ret = d;
	return 0;
}

const Gantry__DomainGoal *host_find_domain_goal(const struct host *h, const char *uuid)
{
	if (!h->goals)
		return NULL;
	for (size_t i = 0; i < h->goals->n_domains; i++)
		if (strcmp(h->goals->domains[i]->spec->uuid, uuid) == 0)
			return h->goals->domains[i];
	return NULL;
}

const Gantry__MigrationGoal *host_find_migration_goal(const struct host *h, const char *uuid)
{
	if (!h->goals)
		return NULL;
	for (size_t i = 0; i < h->goals->n_migrations; i++)
		if (strcmp(h->goals->migrations[i]->task->domain_uuid, uuid) == 0)
			return h->goals->migrations[i];
	return NULL;
}

bool domain_is_from_peer_cluster(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);

	return d->life.run.incoming && migration && migration->task->remote;
}

bool domain_arrives_with_disks(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);

	return d->life.run.incoming && migration && (migration->task->remote || migration->task->arrives_as);
}

static const Gantry__Volume *find_disk_volume(Gantry__Volume *const *list, size_t n, const Gantry__Disk *disk)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(list[i]->name, disk->volume) == 0 && strcmp(list[i]->pool, disk->pool) == 0)
			return list[i];
	return NULL;
}

const Gantry__Volume *host_find_live_restore_volume(const struct host *h, const Gantry__Disk *disk)
{
	return h->goals ? find_disk_volume(h->goals->fills, h->goals->n_fills, disk) : NULL;
}

int host_check_replica_usable(const struct host *h, const Gantry__Volume *v, struct err *err)
{
	const char *fault = sync_replica_status(v, h->conf.name)->fault;

	if (!*fault || sync_replica_set(v)->diskless)
		return 0;
	return err_set(err, EIO,
		       "the replica of volume '%s/%s' on %s cannot be used: %s; see 'clusterctl cluster verify'",
		       v->pool, v->name, h->conf.name, fault);
}

static int give_replica_socket_to_qemu(const struct domain *d, const Gantry__Disk *disk, const char *kind,
				       struct err *err)
{
	_cleanup_free_ char *socket = replica_volume_socket(disk->pool, disk->volume, kind);

	return chown(socket, d->uid, (gid_t)-1) < 0
		       ? err_set(err, errno, "disk %s: %s: %s", disk->vdev, socket, strerror(errno))
		       : 0;
}

int domain_disk_uri(const struct domain *d, const Gantry__Disk *disk, char **ret, struct err *err)
{
	const Gantry__AgentGoals *goals = d->host->goals;
	const Gantry__Volume *v = goals ? find_disk_volume(goals->replicas, goals->n_replicas, disk) : NULL;
	int rc;

	if (!v)
		return storage_disk_uri(d->host->storage, disk, ret, err);
	rc = give_replica_socket_to_qemu(d, disk, "disk", err) ?: give_replica_socket_to_qemu(d, disk, "nvram", err);
	rc = rc ?: host_check_replica_usable(d->host, v, err);
	return rc ?: storage_disk_uri(d->host->storage, disk, ret, err);
}

/* Memory that the domains here are entitled to. */
static uint64_t host_committed_memory(const struct host *h, Gantry__HugePages pages)
{
	uint64_t used = 0;

	for (struct domain *d = h->domains; d; d = d->next)
		if (d->life.actual != ACTUAL_ABSENT && d->spec && d->spec->huge_pages == pages)
			used += d->spec->memory_bytes;
	return used;
}

char *domain_run_dir(const char *uuid)
{
	return str_printf(PATH_DOMAINS "/%s", uuid);
}

char *domain_plain_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic)
{
	char *name;

	if (*spec->nics[nic]->ifname)
		return str_dup(spec->nics[nic]->ifname);
	name = tap_name(d->uuid, qemu_args_nic_number(spec, nic));
	if (d->instance)
		*strchr(name, '.') = '-';
	return name;
}

uint32_t domain_cluster_id(const struct domain *d)
{
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);

	return d->life.goal ? d->life.goal->domid : migration ? migration->domid : 0;
}

static uint64_t host_huge_page_memory(const struct host *h)
{
	uint64_t sum = 0;

	for (unsigned pages = 0; pages < HUGE_PAGES_KINDS; pages++)
		sum += h->size.huge_bytes[pages];
	return sum;
}

uint64_t host_reserved_memory(const struct host *h)
{
	return hostconf_memory_reserve_bytes(&h->conf, h->size.memory_bytes, host_huge_page_memory(h));
}

uint64_t host_guest_memory_capacity(const struct host *h)
{
	uint64_t reserve = host_reserved_memory(h) + host_huge_page_memory(h);

	if (h->conf.memory_mib != 0)
		return (uint64_t)h->conf.memory_mib << 20;
	return h->size.memory_bytes > reserve ? h->size.memory_bytes - reserve : 0;
}

uint64_t host_free_memory_bytes(const struct host *h, Gantry__HugePages pages)
{
	uint64_t total = pages ? h->size.huge_bytes[pages] : host_guest_memory_capacity(h),
		 used = host_committed_memory(h, pages);

	return total > used ? total - used : 0;
}
