/* Sums of the allocated resources of each host. Each member needs them for each placement, so they are stored beside
 * the state and updated with it. tests/unit/clusterd/model/test_model_random.c compares them to a new count. */
#include "clusterd/core/model/hosts/hosts_internal.h"
#include "lib/base/cleanup.h"

void model__use_forget(const struct model *m)
{
	if (m->use)
		m->use->valid = false;
}

/* Unknown page sizes of a newer release count as ordinary pages. */
static size_t kind_of(const Gantry__DomainSpec *spec)
{
	return spec->huge_pages < HUGE_PAGES_KINDS ? spec->huge_pages : 0;
}

static void change(const struct model *m, const char *host, const Gantry__DomainSpec *spec, bool more, bool owned)
{
	size_t i = model_host_position(m, host);

	if (i == m->state->n_hosts || i >= LIMIT_HOSTS)
		return;
	m->use->host[i].memory[kind_of(spec)] += more ? spec->memory_bytes : -spec->memory_bytes;
	m->use->host[i].vcpus += more ? spec->vcpus : -spec->vcpus;
	if (owned)
		m->use->host[i].domains += more ? 1 : -1u;
}

void model__use_add(const struct model *m, const char *host, const Gantry__DomainSpec *spec, bool owned)
{
	if (m->use && m->use->valid)
		change(m, host, spec, true, owned);
}

void model__use_remove(const struct model *m, const char *host, const Gantry__DomainSpec *spec, bool owned)
{
	if (m->use && m->use->valid)
		change(m, host, spec, false, owned);
}

/* Returns the second host on which a migration uses room: the destination before the domain is there, or the source
 * while memory is left there. */
static const char *allocated_on(const struct model *m, const Gantry__Domain *d)
{
	const Gantry__Task *task = model_domain_migration(m, d);

	return task ? model_migration_room(task) : "";
}

/* Memory to be added counts immediately; memory to be removed only when the host has removed it. */
static void change_more(struct model_use *use, size_t i, const Gantry__DomainSpec *spec, const Gantry__DomainSpec *next)
{
	if (i >= LIMIT_HOSTS)
		return;
	use->host[i].memory[kind_of(next)] +=
		next->memory_bytes > spec->memory_bytes ? next->memory_bytes - spec->memory_bytes : 0;
	use->host[i].vcpus += next->vcpus > spec->vcpus ? next->vcpus - spec->vcpus : 0;
}

static void count(const struct model *m, struct model_use *ret)
{
	const struct model counted = {.state = m->state, .use = ret, .index = m->index};

	*ret = (struct model_use){.valid = true};
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (*d->host && !d->disks_only)
			change(&counted, d->host, d->spec, true, true);
		if (*d->host && d->change)
			change_more(ret, model_host_position(m, d->host), d->spec, d->change);
		if (d->task_id && *allocated_on(m, d))
			change(&counted, allocated_on(m, d), d->spec, true, false);
	}
}

void model__host_use(const struct model *m, const char *host, Gantry__HugePages pages, uint64_t *ret_memory,
		     uint32_t *ret_vcpus, uint32_t *ret_domains)
{
	_cleanup_free_ struct model_use *fresh = m->use ? NULL : model__use_new();
	struct model_use *use = m->use ? m->use : fresh;
	size_t i = model_host_position(m, host);

	if (!use->valid)
		count(m, use);
	if (i == m->state->n_hosts || i >= LIMIT_HOSTS) {
		*ret_memory = 0;
		*ret_vcpus = *ret_domains = 0;
		return;
	}
	*ret_memory = use->host[i].memory[pages < HUGE_PAGES_KINDS ? pages : 0];
	*ret_vcpus = use->host[i].vcpus;
	*ret_domains = use->host[i].domains;
}

void model_host_use(const struct model *m, const char *host, uint64_t *ret_memory, uint32_t *ret_vcpus)
{
	uint64_t memory;
	uint32_t vcpus, domains;

	model__host_use(m, host, GANTRY__HUGE_PAGES__HUGE_PAGES_NONE, &memory, &vcpus, &domains);
	if (ret_memory)
		*ret_memory = memory;
	if (ret_vcpus)
		*ret_vcpus = vcpus;
}
