/* The known domains, their numbers of nodes and their rights. */
#include <string.h>

#include "hypervisor/xenstore/core/xenstore_internal.h"

struct domain *xenstore__domain_table(const struct store *store)
{
	return (struct domain *)store->domains.data;
}

size_t xenstore__domain_count(const struct store *store)
{
	return store->domains.len / sizeof(struct domain);
}

static size_t xs_domain_table_index(const struct store *store, uint32_t id)
{
	size_t low = 0;

	for (size_t high = xenstore__domain_count(store); low < high;) {
		size_t middle = low + (high - low) / 2;

		if (xenstore__domain_table(store)[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct domain *xenstore__find_domain(const struct store *store, uint32_t id)
{
	size_t i = id ? xs_domain_table_index(store, id) : xenstore__domain_count(store);

	return i < xenstore__domain_count(store) && xenstore__domain_table(store)[i].id == id
		       ? &xenstore__domain_table(store)[i]
		       : NULL;
}

struct domain *xenstore__find_or_add_domain(struct store *store, uint32_t id)
{
	struct domain fresh = {.id = id, .target = id}, *domain = xenstore__find_domain(store, id);
	size_t i;

	if (domain)
		return domain;
	i = xs_domain_table_index(store, id);
	buf_append(&store->domains, &fresh, sizeof(fresh));
	memmove(xenstore__domain_table(store) + i + 1, xenstore__domain_table(store) + i,
		(xenstore__domain_count(store) - 1 - i) * sizeof(fresh));
	xenstore__domain_table(store)[i] = fresh;
	return &xenstore__domain_table(store)[i];
}

void xenstore__charge_node_quota(struct store *store, uint32_t owner, long change)
{
	struct domain *domain;

	if (!owner)
		return;
	domain = xenstore__find_or_add_domain(store, owner);
	domain->nodes += (uint32_t)change;
	if (domain->nodes || domain->introduced)
		return;
	store->domains.len -= sizeof(*domain);
	memmove(domain, domain + 1,
		(size_t)(xenstore__domain_table(store) + xenstore__domain_count(store) - domain) * sizeof(*domain));
}

bool xenstore__is_privileged_over(const struct store *store, uint32_t domid, uint32_t owner)
{
	const struct domain *domain;

	return !domid || domid == owner || ((domain = xenstore__find_domain(store, domid)) && domain->target == owner);
}

bool xenstore__has_permission(const struct store *store, uint32_t domid, struct tree_contents node, unsigned right)
{
	if (xenstore__is_privileged_over(store, domid, node.perms[0] >> PERM_BITS))
		return true;
	for (size_t i = 1; i < node.n_perms; i++)
		if (xenstore__is_privileged_over(store, domid, node.perms[i] >> PERM_BITS))
			return node.perms[i] & right;
	return node.perms[0] & right;
}
