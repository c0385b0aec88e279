#include "lib/cluster/firewall_owners.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

static int compare_firewall_address_owners(const void *a, const void *b)
{
	const struct firewall_owner *one = a, *other = b;

	return memcmp(one->address, other->address, sizeof(one->address))
		       ?: (one->domain > other->domain) - (one->domain < other->domain);
}

static void add_firewall_address_owner(struct firewall_owners *owners, struct firewall_owner owner)
{
	owners->list = mem_realloc(owners->list, mem_round_up_array_capacity(owners->n + 1) * sizeof(*owners->list));
	owners->list[owners->n++] = owner;
}

struct firewall_owners firewall_address_owners_build(const Gantry__ClusterModel *s)
{
	struct firewall_owners owners = {0};

	for (size_t i = 0; i < s->n_domains; i++) {
		const Gantry__Domain *d = s->domains[i];

		for (size_t k = 0; k < d->spec->n_nics; k++) {
			struct firewall_owner mac = {{FIREWALL_MAC_BYTES}, d->id}, ip = {{FIREWALL_IP_BYTES}, d->id};

			if (firewall_mac_parse(d->spec->nics[k]->mac, mac.address + 1))
				add_firewall_address_owner(&owners, mac);
			for (const char *list = d->spec->nics[k]->ip;
			     firewall_parse_next_nic_ip(&list, ip.address + 1);)
				add_firewall_address_owner(&owners, ip);
		}
	}
	if (owners.n)
		qsort(owners.list, owners.n, sizeof(*owners.list), compare_firewall_address_owners);
	return owners;
}

void firewall_address_owners_free(struct firewall_owners *owners)
{
	free(owners->list);
	*owners = (struct firewall_owners){0};
}

size_t firewall_address_owners_find(const struct firewall_owners *owners, const char *text,
				    const struct firewall_owner **ret)
{
	struct firewall_owner mac = {{FIREWALL_MAC_BYTES}}, ip = {{FIREWALL_IP_BYTES}};
	const struct firewall_owner *wanted = firewall_mac_parse(text, mac.address + 1) ? &mac : &ip;
	size_t low = 0, high = owners->n;

	if (!owners->n || (wanted == &ip && !firewall_ip_parse(text, ip.address + 1)))
		return 0;
	while (low < high) {
		size_t mid = low + (high - low) / 2;

		if (compare_firewall_address_owners(&owners->list[mid], wanted) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	while (high < owners->n && memcmp(owners->list[high].address, wanted->address, sizeof(wanted->address)) == 0)
		high++;
	*ret = owners->list + low;
	return high - low;
}
