/* The part of `cluster verify` about the firewall: ways around its rules. */
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/firewall_owners.h"
#include "lib/view/cluster_verify.h"
#include "lib/base/buf.h"

#define WARNING GANTRY__EVENT_SEVERITY__EVENT_WARNING

static void verify_cards(const Gantry__ClusterModel *s, const Gantry__Domain *d, struct findings *out)
{
	const Gantry__FirewallSet *sets[LIMIT_FIREWALL_SETS];
	const Gantry__Nic *nic = firewall_unfiltered_card(s, d);

	if (nic && firewall_sets_of(s, d, sets))
		findings_add(out, WARNING, "firewall-bypassed", str_printf("domain %s", d->spec->name),
			     str_dup("put the card into a network of another kind, or filter it at the switch"),
			     "it uses rule set %s, but the firewall cannot filter its card in the SR-IOV network %s",
			     sets[0]->name, nic->bridge);
}

static int by_id(const void *id, const void *item)
{
	uint32_t wanted = *(const uint32_t *)id, found = (*(const Gantry__Domain *const *)item)->id;

	return (wanted > found) - (wanted < found);
}

static const Gantry__Domain *domain_of(const Gantry__ClusterModel *s, const struct firewall_owner *owner)
{
	return *(Gantry__Domain **)bsearch(&owner->domain, s->domains, s->n_domains, sizeof(*s->domains), by_id);
}

/* Returns a peer of a set in use that names only one of the two, or NULL. */
static const char *tells_apart(const Gantry__ClusterModel *s, const Gantry__Domain *a, const Gantry__Domain *b)
{
	for (size_t i = 0; i < s->n_firewall_sets; i++) {
		const Gantry__FirewallSet *set = s->firewall_sets[i];

		for (size_t k = 0; set->n_who && k < set->n_rules; k++) {
			const char *peer = set->rules[k]->peer;

			if (firewall_names(peer, a) != firewall_names(peer, b) && firewall_is_domains(peer))
				return peer;
		}
	}
	return NULL;
}

static void verify_addresses(const Gantry__ClusterModel *s, struct findings *out)
{
	struct firewall_owners owners = firewall_owners_of(s);

	for (size_t i = 1; i < owners.n; i++) {
		const struct firewall_owner *one = &owners.list[i - 1], *other = &owners.list[i];

		if (memcmp(one->address, other->address, sizeof(one->address)) != 0)
			continue;
		const Gantry__Domain *a = domain_of(s, one), *b = domain_of(s, other);
		const char *peer = tells_apart(s, a, b);
		if (peer)
			findings_add(out, WARNING, "firewall-same-address", str_printf("domain %s", b->spec->name),
				     str_dup("give one of the two cards another ip="),
				     "it has an address of %s, so the rules for %s cannot tell the two apart",
				     a->spec->name, peer);
	}
	firewall_owners_free(&owners);
}

void verify_firewall(const struct verify_input *in, struct findings *out)
{
	const Gantry__ClusterModel *s = in->m->model;

	if (!s->n_firewall_sets)
		return;
	for (size_t i = 0; i < s->n_domains; i++)
		verify_cards(s, s->domains[i], out);
	verify_addresses(s, out);
}
