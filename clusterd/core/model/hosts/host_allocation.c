/* Sums of the allocated resources of each host. Each member needs them for each placement, so they are stored beside
 * the state and updated with it. tests/unit/clusterd/model/test_model_random.c compares them to a new count. */
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "clusterd/core/model/domains/memory_demand.h"
#include "lib/base/cleanup.h"

void model__invalidate_host_allocs(const struct model *m)
{
	if (m->use)
		m->use->valid = false;
}

void model__set_ballooned(const struct model *m, Gantry__Domain *d, bool ballooned)
{
	if (d->ballooned == ballooned)
		return;
	d->ballooned = ballooned;
	model__invalidate_host_allocs(m);
	model__index_domain_changed(m, d);
}

/* Unknown page sizes of a newer release count as ordinary pages. */
static size_t memory_page_size_index(const Gantry__DomainSpec *spec)
{
	return spec->huge_pages < HUGE_PAGES_KINDS ? spec->huge_pages : 0;
}

static void adjust_host_allocation(const struct model *m, const char *host, const Gantry__Domain *d, bool more,
				   bool owned)
{
	const Gantry__DomainSpec *spec = d->spec;
	size_t i = model_host_array_index(m, host);

	if (i == m->state->n_hosts || i >= LIMIT_HOSTS)
		return;
	uint64_t memory = memory_demand_on_host(m, m->state->hosts[i], spec, d->ballooned);
	m->use->host[i].memory[memory_page_size_index(spec)] += more ? memory : -memory;
	m->use->host[i].vcpus += more ? spec->vcpus : -spec->vcpus;
	if (owned)
		m->use->host[i].domains += more ? 1 : -1u;
}

void model__add_host_allocation(const struct model *m, const char *host, const Gantry__Domain *d, bool owned)
{
	if (m->use && m->use->valid)
		adjust_host_allocation(m, host, d, true, owned);
}

void model__remove_host_allocation(const struct model *m, const char *host, const Gantry__Domain *d, bool owned)
{
	if (m->use && m->use->valid)
		adjust_host_allocation(m, host, d, false, owned);
}

/* Returns the second host on which a migration uses space: the destination before the domain is there, or the source
 * while memory is left there. */
static const char *migration_reserved_host(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_migration(m, d);

	return task ? model_migration_reserved_host(task) : "";
}

/* Memory to be added counts immediately; memory to be removed only when the host has removed it. */
static void allocate_pending_hotplug(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__DomainSpec *spec = d->spec, *next = d->change;
	uint64_t now = memory_demand_of_guest(m, spec, d->ballooned),
		 then = memory_demand_of_guest(m, next, d->ballooned);
	size_t i = model_host_array_index(m, d->host);

	if (i >= LIMIT_HOSTS)
		return;
	m->use->host[i].memory[memory_page_size_index(next)] += then > now ? then - now : 0;
	m->use->host[i].vcpus += next->vcpus > spec->vcpus ? next->vcpus - spec->vcpus : 0;
}

static void recount_host_allocations(const struct model *m, struct model_use *ret)
{
	const struct model counted = {.state = m->state, .use = ret, .index = m->index};

	*ret = (struct model_use){.valid = true};
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (*d->host && !d->disks_only)
			adjust_host_allocation(&counted, d->host, d, true, true);
		if (*d->host && d->change)
			allocate_pending_hotplug(&counted, d);
		if (d->task_id && *migration_reserved_host(m, d))
			adjust_host_allocation(&counted, migration_reserved_host(m, d), d, true, false);
	}
}

void model__host_allocation(const struct model *m, const char *host, Gantry__HugePages pages, uint64_t *ret_memory,
			    uint32_t *ret_vcpus, uint32_t *ret_domains)
{
	_cleanup_free_ struct model_use *fresh = m->use ? NULL : model__resource_accounting_new();
	struct model_use *use = m->use ? m->use : fresh;
	size_t i = model_host_array_index(m, host);

	if (!use->valid)
		recount_host_allocations(m, use);
	if (i == m->state->n_hosts || i >= LIMIT_HOSTS) {
		*ret_memory = 0;
		*ret_vcpus = *ret_domains = 0;
		return;
	}
	*ret_memory = use->host[i].memory[pages < HUGE_PAGES_KINDS ? pages : 0];
	*ret_vcpus = use->host[i].vcpus;
	*ret_domains = use->host[i].domains;
}

void model_host_allocation(const struct model *m, const char *host, uint64_t *ret_memory, uint32_t *ret_vcpus)
{
	uint64_t memory;
	uint32_t vcpus, domains;

	model__host_allocation(m, host, GANTRY__HUGE_PAGES__HUGE_PAGES_NONE, &memory, &vcpus, &domains);
	if (ret_memory)
		*ret_memory = memory;
	if (ret_vcpus)
		*ret_vcpus = vcpus;
}
