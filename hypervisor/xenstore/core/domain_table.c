/* The known domains, their numbers of nodes and their rights. */
#include <string.h>

#include "hypervisor/xenstore/core/xenstore_internal.h"

struct domain *store__domains(const struct store *store)
{
	return (struct domain *)store->domains.data;
}

size_t store__domain_count(const struct store *store)
{
	return store->domains.len / sizeof(struct domain);
}

static size_t position(const struct store *store, uint32_t id)
{
	size_t low = 0;

	for (size_t high = store__domain_count(store); low < high;) {
		size_t middle = low + (high - low) / 2;

		if (store__domains(store)[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct domain *store__domain(const struct store *store, uint32_t id)
{
	size_t i = id ? position(store, id) : store__domain_count(store);

	return i < store__domain_count(store) && store__domains(store)[i].id == id ? &store__domains(store)[i] : NULL;
}

struct domain *store__domain_ensure(struct store *store, uint32_t id)
{
	struct domain fresh = {.id = id, .target = id}, *domain = store__domain(store, id);
	size_t i;

	if (domain)
		return domain;
	i = position(store, id);
	buf_append(&store->domains, &fresh, sizeof(fresh));
	memmove(store__domains(store) + i + 1, store__domains(store) + i,
		(store__domain_count(store) - 1 - i) * sizeof(fresh));
	store__domains(store)[i] = fresh;
	return &store__domains(store)[i];
}

void store__count_nodes(struct store *store, uint32_t owner, long change)
{
	struct domain *domain;

	if (!owner)
		return;
	domain = store__domain_ensure(store, owner);
	domain->nodes += (uint32_t)change;
	if (domain->nodes || domain->introduced)
		return;
	store->domains.len -= sizeof(*domain);
	memmove(domain, domain + 1,
		(size_t)(store__domains(store) + store__domain_count(store) - domain) * sizeof(*domain));
}

bool store__acts_for(const struct store *store, uint32_t domid, uint32_t owner)
{
	const struct domain *domain;

	return !domid || domid == owner || ((domain = store__domain(store, domid)) && domain->target == owner);
}

bool store__may(const struct store *store, uint32_t domid, struct tree_contents node, unsigned right)
{
	if (store__acts_for(store, domid, node.perms[0] >> PERM_BITS))
		return true;
	for (size_t i = 1; i < node.n_perms; i++)
		if (store__acts_for(store, domid, node.perms[i] >> PERM_BITS))
			return node.perms[i] & right;
	return node.perms[0] & right;
}
