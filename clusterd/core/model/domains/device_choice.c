#include "clusterd/core/model/domains/device_choice.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/cluster/network_kind.h"
#include "clusterd/core/model/domains/domains_internal.h"
#include "lib/base/buf.h"
#include "lib/pb/pb.h"

#define NEEDS_MAX (LIMIT_DOMAIN_DEVICES + LIMIT_DOMAIN_NICS)
#define TRIES_MAX 1000 /* of the search for a choice that satisfies names with devices in common */

/* ---- what a domain needs ---- */

struct device_request {
	const char *item; /* HeldDevice.item */
	const char *name; /* for users */
	struct device_match match;
	bool usb, by_address, unknown;
	const Gantry__Network *network;
};

static struct device_request passthrough_device_requirement(const struct model *m, const Gantry__DomainSpec *spec,
							    bool usb, const char *item)
{
	struct device_request n = {.item = item, .name = item, .usb = usb, .by_address = !device_name_is_valid(item)};
	const Gantry__Device *named = device_find_mapping_by_name(m->state, item);

	if (n.by_address) {
		n.match = device_address_to_match_rule(usb ? DEVICE(USB) : DEVICE(PCI), item);
		snprintf(n.match.host, sizeof(n.match.host), "%s", spec->device_host);
	} else {
		n.unknown = !named || device_parse_match_rule(named->match, &n.match, NULL) < 0;
	}
	return n;
}

static struct device_request sriov_requirement(const Gantry__Network *network, const char *mac)
{
	struct device_request n = {.item = mac, .name = network->name, .network = network};

	snprintf(n.match.nic, sizeof(n.match.nic), "%s", network->bridge);
	return n;
}

static const Gantry__Network *find_sriov_network(const struct model *m, const Gantry__DomainSpec *spec, size_t nic)
{
	const Gantry__Network *n = spec->isolated ? NULL : model_network(m, spec->nics[nic]->bridge);

	return n && network_is_sriov(n) ? n : NULL;
}

static size_t list_device_requirements(const struct model *m, const Gantry__DomainSpec *spec,
				       struct device_request ret[NEEDS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < spec->n_pci && n < NEEDS_MAX; i++)
		ret[n++] = passthrough_device_requirement(m, spec, false, spec->pci[i]);
	for (size_t i = 0; i < spec->n_usb && n < NEEDS_MAX; i++)
		ret[n++] = passthrough_device_requirement(m, spec, true, spec->usb[i]);
	for (size_t i = 0; i < spec->n_nics && n < NEEDS_MAX; i++)
		if (find_sriov_network(m, spec, i))
			ret[n++] = sriov_requirement(find_sriov_network(m, spec, i), spec->nics[i]->mac);
	return n;
}

bool devices_needed_by_spec(const struct model *m, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_nics; i++)
		if (find_sriov_network(m, spec, i))
			return true;
	return spec->n_pci || spec->n_usb;
}

/* The frames of a virtual function do not pass the host, which therefore can neither filter nor redirect them. */
static const char *unsupported_sriov_option(const Gantry__Nic *nic)
{
	if (*nic->ip || nic->rate_interval_us)
		return *nic->ip ? "ip" : "rate";
	return *nic->vlan ? "vlan" : *nic->script ? "script" : *nic->ifname ? "vifname" : NULL;
}

static bool describe_device_spec_error(const struct model *m, const Gantry__DomainSpec *spec, char *buf, size_t size)
{
	struct device_request needs[NEEDS_MAX];
	size_t n = list_device_requirements(m, spec, needs);

	if (n > LIMIT_DOMAIN_DEVICES)
		return snprintf(buf, size, "it would have %zu devices of its host; the limit is %d", n,
				LIMIT_DOMAIN_DEVICES);
	if (*spec->machine && !strstr(spec->machine, "q35"))
		return snprintf(buf, size, "devices of the host need a q35 machine: remove gantry_machine");
	for (const struct device_request *need = needs; need < needs + n; need++) {
		if (need->unknown)
			return snprintf(buf, size, "the cluster has no device '%s'; see 'clusterctl device list'",
					need->name);
		if (need->usb != (need->match.kind == DEVICE(USB)))
			return snprintf(buf, size, "'%s' is a %s device: it belongs in %s", need->name,
					need->usb ? "PCI" : "USB", need->usb ? "pci" : "usbdev");
		if (!need->usb && spec->max_memory_bytes > spec->memory_bytes)
			return snprintf(buf, size,
					"with '%s' all of its memory stays in the host's RAM, and a balloon gives "
					"nothing back: memory and maxmem must be equal",
					need->name);
	}
	for (size_t i = 0; i < spec->n_nics; i++)
		if (find_sriov_network(m, spec, i) && unsupported_sriov_option(spec->nics[i]))
			return snprintf(buf, size,
					"%s= of a vif has no effect in the SR-IOV network '%s': leave it out",
					unsupported_sriov_option(spec->nics[i]), spec->nics[i]->bridge);
	return false;
}

const char *devices_spec_error(const struct model *m, const Gantry__DomainSpec *spec, char *buf, size_t size)
{
	return devices_needed_by_spec(m, spec) && describe_device_spec_error(m, spec, buf, size) ? buf : NULL;
}

/* ---- what is free ---- */

/* The devices of one host, and who has them. */
struct device_inventory {
	const Gantry__Host *host;
	const Gantry__HostFacts *facts;
	const Gantry__DomainSpec **others;
	size_t n_others;
	Gantry__DomainSpec own; /* only `held`: what has been chosen */
	unsigned tries;
};

/* m NULL: as if no other domain ran there. but: the uuid of a domain that does not count. */
static struct device_inventory host_device_inventory(const struct model *m, const Gantry__Host *h, const char *but)
{
	static const Gantry__HostFacts nothing = GANTRY__HOST_FACTS__INIT;
	struct device_inventory s = {
		.host = h, .facts = h->facts ? h->facts : &nothing, .own = GANTRY__DOMAIN_SPEC__INIT};

	for (size_t i = 0; m && i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];
		const Gantry__DomainSpec *spec = device_current_or_pending_spec(d);

		if (spec->n_held && !strcmp(d->host, h->name) && strcmp(spec->uuid, but))
			pb_array_insert(&s.others, &s.n_others, s.n_others, (void *)spec);
	}
	return s;
}

static void device_inventory_free(struct device_inventory *s)
{
	device_clear_domain_assignments(&s->own);
	free(s->own.held);
	free(s->others);
}

/* Returns the domain that keeps the device from this need, or NULL. With addresses a domain may name the functions of
 * one IOMMU group one by one. */
static const Gantry__DomainSpec *find_domain_using_device(const struct device_inventory *s,
							  const struct device_request *need,
							  const Gantry__HostDevice *d)
{
	unsigned instances = 0;

	for (size_t i = 0; i <= s->n_others; i++) {
		const Gantry__DomainSpec *spec = i < s->n_others ? s->others[i] : &s->own;

		for (size_t k = 0; k < spec->n_held; k++) {
			const Gantry__HeldDevice *held = spec->held[k];

			if (spec == &s->own && need->by_address && held->kind == d->kind
				    ? pb_strings_contain(held->addresses, held->n_addresses, d->address)
				    : device_conflicts_with_assigned(s->facts, d, held))
				return spec;
			if (device_is_mdev_instance(d, held) && ++instances >= d->instances)
				return spec;
		}
	}
	return NULL;
}

static bool is_device_free(const struct device_inventory *s, const struct device_request *need,
			   const Gantry__HostDevice *d)
{
	return !*d->obstacle && !find_domain_using_device(s, need, d);
}

/* Returns whether the guest gets `other` together with `d`: a name stands for the whole IOMMU group, an address for the
 * functions that it names. */
static bool are_devices_assigned_together(const struct device_inventory *s, const struct device_request *need,
					  const Gantry__HostDevice *d, const Gantry__HostDevice *other)
{
	if (other == d || d->kind != DEVICE(PCI) || other->kind != DEVICE(PCI) || need->network)
		return false;
	return need->by_address ? device_matches_rule(&need->match, s->host->name, other)
				: *d->group && !strcmp(other->group, d->group);
}

/* Adds the device to what is chosen, if it and all that comes along is free. */
static bool claim_host_device(struct device_inventory *s, const struct device_request *need,
			      const Gantry__HostDevice *d)
{
	Gantry__HeldDevice *held;
	bool ok = true;

	if (!device_matches_rule(&need->match, s->host->name, d) || !is_device_free(s, need, d))
		return false;
	held = PB_NEW(Gantry__HeldDevice, gantry__held_device__init);
	pb_string_append(&held->addresses, &held->n_addresses, d->address);
	for (size_t i = 0; i < s->facts->n_devices; i++) {
		const Gantry__HostDevice *other = s->facts->devices[i];

		if (!are_devices_assigned_together(s, need, d, other))
			continue;
		ok = ok && is_device_free(s, need, other);
		if (held->n_addresses < DEVICE_FUNCTIONS)
			pb_string_append(&held->addresses, &held->n_addresses, other->address);
	}
	held->kind = d->kind;
	held->slot = DEVICE_SLOTS;
	held->vlan = need->network ? need->network->vlan : 0;
	pb_set_string(&held->item, need->item);
	pb_set_string(&held->id, d->id);
	pb_set_string(&held->mdev_type, d->mdev_type);
	pb_set_string(&held->nic, need->match.nic);
	PB_APPEND(&s->own, held, held);
	if (!ok)
		PB_REMOVE(&s->own, held, s->own.n_held - 1);
	return ok;
}

/* Chooses a device for each need. Depth: at most LIMIT_DOMAIN_DEVICES. */
static bool choose_passthrough_devices(struct device_inventory *s, const struct device_request *needs, size_t n)
{
	for (size_t i = 0; n && i < s->facts->n_devices && s->tries < TRIES_MAX; i++) {
		if (!claim_host_device(s, needs, s->facts->devices[i]))
			continue;
		if (choose_passthrough_devices(s, needs + 1, n - 1))
			return true;
		PB_REMOVE(&s->own, held, s->own.n_held - 1);
		s->tries++;
	}
	return !n;
}

static bool claim_any_matching_host_device(struct device_inventory *s, const struct device_request *need)
{
	s->tries = 0;
	return choose_passthrough_devices(s, need, 1);
}

/* Names the first need that cannot be met, and why. */
static void describe_missing_device(struct device_inventory *s, const struct device_request *needs, size_t n, char *buf,
				    size_t size)
{
	const struct device_request *need = needs;
	const Gantry__DomainSpec *holder = NULL;
	const Gantry__HostDevice *unfit = NULL;
	const char *what;

	while (need < needs + n - 1 && claim_any_matching_host_device(s, need))
		need++;
	what = need->network ? "virtual function for network" : "device";
	for (size_t i = 0; i < s->facts->n_devices; i++) {
		const Gantry__HostDevice *d = s->facts->devices[i];

		if (!device_matches_rule(&need->match, s->host->name, d))
			continue;
		if (*d->obstacle)
			unfit = unfit ? unfit : d;
		else if (!holder || holder == &s->own)
			holder = find_domain_using_device(s, need, d);
	}
	if (need->by_address && *need->match.host && strcmp(need->match.host, s->host->name))
		snprintf(buf, size, "the address %s belongs to %s (gantry_device_host)", need->name, need->match.host);
	else if (holder && holder != &s->own)
		snprintf(buf, size, "it has no free %s '%s': domain '%s' has %s", what, need->name, holder->name,
			 need->by_address ? "it" : "one");
	else if (unfit)
		snprintf(buf, size, "it cannot pass through %s %s: %s", device_kind_to_string(unfit->kind),
			 unfit->address, unfit->obstacle);
	else
		snprintf(buf, size, "it has no %s%s '%s' ('clusterctl device list %s')", holder ? "further " : "", what,
			 need->name, s->host->name);
}

static const char *missing_device_reason(const struct model *m, bool others, const Gantry__Host *h,
					 const Gantry__DomainSpec *spec, char *buf, size_t size)
{
	struct device_request needs[NEEDS_MAX];
	struct device_inventory s;
	size_t n;
	bool ok;

	if (!devices_needed_by_spec(m, spec))
		return NULL;
	if (describe_device_spec_error(m, spec, buf, size))
		return buf;
	n = list_device_requirements(m, spec, needs);
	s = host_device_inventory(others ? m : NULL, h, spec->uuid);
	ok = choose_passthrough_devices(&s, needs, n);
	if (!ok)
		describe_missing_device(&s, needs, n, buf, size);
	device_inventory_free(&s);
	return ok ? NULL : buf;
}

const char *devices_unsupported_reason(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				       char *buf, size_t size)
{
	return missing_device_reason(m, false, h, spec, buf, size);
}

const char *devices_unavailable_reason(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
				       char *buf, size_t size)
{
	return missing_device_reason(m, true, h, spec, buf, size);
}

/* ---- the choice ---- */

/* Moves the devices that are still needed to the stock, and removes their needs. Returns how many needs are left. */
static size_t keep_assigned_devices(struct device_inventory *s, const Gantry__DomainSpec *spec,
				    struct device_request *needs, size_t n)
{
	for (size_t k = 0; k < spec->n_held; k++) {
		size_t i = 0;

		while (i < n && strcmp(needs[i].item, spec->held[k]->item))
			i++;
		if (i == n)
			continue;
		PB_APPEND(&s->own, held, pb_clone(spec->held[k]));
		memmove(needs + i, needs + i + 1, (--n - i) * sizeof(*needs));
	}
	return n;
}

/* Returns false if a device finds no slot. */
static bool assign_device_slots(Gantry__DomainSpec *own, uint32_t ports)
{
	uint32_t taken = 0, slot = 0;

	for (size_t k = 0; k < own->n_held; k++)
		taken |= 1u << own->held[k]->slot;
	for (size_t k = 0; k < own->n_held; k++) {
		if (own->held[k]->slot < DEVICE_SLOTS)
			continue;
		while (slot < DEVICE_SLOTS && (taken >> slot & 1 || (slot >= ports && slot < DEVICE_PORTS)))
			slot++;
		if (slot == DEVICE_SLOTS)
			return false;
		own->held[k]->slot = slot++;
	}
	return true;
}

const char *devices_assign_to_domain(const struct model *m, const Gantry__Host *h, Gantry__DomainSpec *spec, bool boots,
				     char *buf, size_t size)
{
	struct device_request needs[NEEDS_MAX];
	size_t n = list_device_requirements(m, spec, needs);
	const char *why = NULL;
	struct device_inventory s = host_device_inventory(n ? m : NULL, h, spec->uuid);

	if (boots)
		spec->device_ports = n < DEVICE_PORTS ? (uint32_t)n : DEVICE_PORTS;
	n = keep_assigned_devices(&s, spec, needs, n);
	if (!choose_passthrough_devices(&s, needs, n)) {
		describe_missing_device(&s, needs, n, buf, size);
		why = buf;
	} else if (!assign_device_slots(&s.own, spec->device_ports)) {
		why = "the guest has no free slot: attach the device while the domain is stopped";
	}
	device_clear_domain_assignments(spec);
	for (size_t k = 0; !why && k < s.own.n_held; k++)
		PB_APPEND(spec, held, pb_clone(s.own.held[k]));
	device_inventory_free(&s);
	return why;
}

/* ---- for the planner ---- */

/* Returns the i-th SR-IOV network, or NULL. */
static const Gantry__Network *sriov_network_at(const struct model *m, size_t i)
{
	for (size_t k = 0; k < m->state->n_networks; k++)
		if (network_is_sriov(m->state->networks[k]) && !i--)
			return m->state->networks[k];
	return NULL;
}

const char *devices_kind_name(const struct model *m, size_t kind)
{
	const Gantry__Network *n = kind < LIMIT_DEVICE_NAMES ? NULL : sriov_network_at(m, kind - LIMIT_DEVICE_NAMES);

	return kind < m->state->n_devices ? m->state->devices[kind]->name : n ? n->name : NULL;
}

/* Networks on one NIC share its functions: they count as the first of them. */
static size_t device_kind_index(const struct model *m, const struct device_request *need)
{
	size_t i = 0;

	while (need->network && strcmp(sriov_network_at(m, i)->bridge, need->network->bridge))
		i++;
	while (!need->network && strcmp(m->state->devices[i]->name, need->name))
		i++;
	return need->network ? LIMIT_DEVICE_NAMES + i : i;
}

size_t devices_kinds_of_spec(const struct model *m, const Gantry__DomainSpec *spec, uint8_t ret[LIMIT_DOMAIN_DEVICES])
{
	struct device_request needs[NEEDS_MAX];
	size_t all = list_device_requirements(m, spec, needs), n = 0;

	for (size_t i = 0; i < all && n < LIMIT_DOMAIN_DEVICES; i++)
		if (!needs[i].by_address && !needs[i].unknown)
			ret[n++] = (uint8_t)device_kind_index(m, &needs[i]);
	return n;
}

static uint16_t count_free_devices(struct device_inventory *s, struct device_request need)
{
	uint16_t n;

	for (size_t i = 0; i < s->facts->n_devices; i++)
		while (s->own.n_held < LIMIT_HOST_DEVICES && claim_host_device(s, &need, s->facts->devices[i]))
			;
	n = (uint16_t)s->own.n_held;
	device_clear_domain_assignments(&s->own);
	return n;
}

void devices_count_free(const struct model *m, const Gantry__Host *h, uint16_t ret[DEVICES_KINDS])
{
	struct device_inventory s = host_device_inventory(m, h, "");

	for (size_t i = 0; i < m->state->n_devices; i++)
		ret[i] = count_free_devices(
			&s, passthrough_device_requirement(m, &s.own, false, m->state->devices[i]->name));
	for (size_t i = 0; sriov_network_at(m, i); i++)
		ret[LIMIT_DEVICE_NAMES + i] = count_free_devices(&s, sriov_requirement(sriov_network_at(m, i), ""));
	device_inventory_free(&s);
}
