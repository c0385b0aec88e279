/* Hosts that are fenced by the disks of their pools: the device "fence_pool" (fencing/fence_pool,
 * docs/admin/fencing.md). It confirms only that a host can no longer write to these disks. */
#include <stdio.h>
#include <string.h>

#include "lib/cluster/derived.h"
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/base/buf.h"

static const char *pools_of_fence_device(const Gantry__FenceDevice *d)
{
	if (model_str_equal(d->agent, MODEL_DISK_DEVICE))
		for (size_t i = 0; i < d->n_params; i++)
			if (model_str_equal(d->params[i]->key, "pool"))
				return d->params[i]->value;
	return "";
}

/* Returns whether a list "a,b" contains the name. */
static bool comma_list_has_name(const char *names, const char *name)
{
	size_t len = strlen(name);

	for (const char *at = names; *at; at += strcspn(at, ","), at += *at == ',')
		if (strcspn(at, ",") == len && strncmp(at, name, len) == 0)
			return true;
	return false;
}

static bool any_device_uses_pool(Gantry__FenceDevice *const *devices, size_t n, const char *pool)
{
	for (size_t i = 0; i < n; i++)
		if (comma_list_has_name(pools_of_fence_device(devices[i]), pool))
			return true;
	return false;
}

const Gantry__Host *model__find_host_using_fence_pool(const struct model *m, const char *pool)
{
	for (size_t i = 0; i < m->state->n_hosts; i++)
		if (any_device_uses_pool(m->state->hosts[i]->fence, m->state->hosts[i]->n_fence, pool))
			return m->state->hosts[i];
	return NULL;
}

int model__check_disk_fence_kept(struct model_apply *a, const Gantry__Host *h, const Gantry__CmdFenceSet *c)
{
	for (size_t i = 0; h->state == HOST(FENCING) && i < a->m->state->n_pools; i++) {
		const char *pool = a->m->state->pools[i]->name;

		if (any_device_uses_pool(h->fence, h->n_fence, pool) &&
		    !any_device_uses_pool(c->devices, c->n_devices, pool))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "host '%s' is being fenced, perhaps by storage:%s: keep that device until "
					     "the fencing has ended; you can add others",
					     h->name, pool);
	}
	return 0;
}

bool model__is_host_disk_fenced(const Gantry__Host *h)
{
	return h->state == HOST(DEAD) && h->confirmed_by == GANTRY__FENCE_METHOD__FENCE_METHOD_DISKS;
}

int model__check_disk_fence(struct model_apply *a, const Gantry__Host *h, const Gantry__FenceDevice *d)
{
	const char *at = pools_of_fence_device(d);

	if (!model_str_equal(d->agent, MODEL_DISK_DEVICE))
		return 0;
	if (!*at)
		return model__refuse(a, STATUS(BAD_DATA), "host '%s': " MODEL_DISK_DEVICE " needs pool=NAME", h->name);
	for (size_t len; *at; at += len, at += *at == ',') {
		char name[LIMIT_NAME_CHARS + 1];
		const Gantry__Pool *p;

		len = strcspn(at, ",");
		snprintf(name, sizeof(name), "%.*s", (int)len, at);
		p = model_pool(a->m, name);
		if (!p)
			return model__refuse(a, STATUS(NO_SUCH), "no pool '%s'; see 'clusterctl pool list'", name);
		if (model_str_empty(p->lun))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"pool '%s' cannot fence a host: only one that was added as iscsi://... can", name);
	}
	return 0;
}

/* ---- storage that the confirmation does not cover ---- */

/* Returns whether the pool is not covered. Only storage that other hosts reach, too, matters. */
static bool pool_lacks_disk_fencing(const struct model *m, const char *pool, const char *covered)
{
	const Gantry__Pool *p = model_pool(m, pool);

	return p && p->shared && !comma_list_has_name(covered, pool);
}

static char *domain_writes_unfenced_pool(const struct model *m, const Gantry__Domain *d, const char *covered)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];

		if (!derived_is_disk_writable(disk))
			continue;
		if (model_str_empty(disk->pool))
			return str_printf("domain %s writes to %s, which is in no pool", d->spec->name, disk->path);
		if (pool_lacks_disk_fencing(m, disk->pool, covered))
			return str_printf("domain %s writes to %s/%s", d->spec->name, disk->pool, disk->volume);
	}
	return NULL;
}

char *model_find_unfenced_storage(const struct model *m, const char *host, const Gantry__FenceDevice *d)
{
	const Gantry__Host *h = model_host(m, host);
	const char *covered = pools_of_fence_device(d);
	char *text = NULL;

	if (h && h->leftovers)
		return str_printf("%s runs QEMU processes that the cluster does not know", host);
	for (size_t i = 0; i < m->state->n_domains && !text; i++)
		if (model_str_equal(m->state->domains[i]->host, host))
			text = domain_writes_unfenced_pool(m, m->state->domains[i], covered);
	for (size_t i = 0; i < m->state->n_volumes && !text; i++) {
		const Gantry__Volume *v = m->state->volumes[i];

		if (v->state == VOL(CREATING) && model_str_equal(v->host, host) &&
		    pool_lacks_disk_fencing(m, v->pool, covered))
			text = str_printf("%s is writing the volume %s/%s", host, v->pool, v->name);
	}
	return text;
}

/* ---- information for agents ---- */

void model__add_disk_fence_goals(const struct model *m, Gantry__AgentGoals *goals)
{
	for (size_t i = 0; i < m->state->n_pools; i++)
		if (model__find_host_using_fence_pool(m, m->state->pools[i]->name))
			PB_APPEND(goals, disk_fences, m->state->pools[i]->name);
	for (size_t i = 0; goals->n_disk_fences && i < m->state->n_hosts; i++)
		goals->disk_reserved |= m->state->hosts[i]->state == HOST(DEAD);
}
