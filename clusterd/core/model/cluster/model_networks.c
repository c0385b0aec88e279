/* The cluster's networks and the addresses of domains in them. */
#include <string.h>

#include <strings.h>

#include "lib/cluster/cluster_link.h"
#include "lib/cluster/network_kind.h"
#include "clusterd/core/model/cluster/cluster_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/spec/spec.h"

Gantry__Network *model_network(const struct model *m, const char *name)
{
	for (size_t i = 0; i < m->state->n_networks; i++)
		if (model_str_equal(m->state->networks[i]->name, name))
			return m->state->networks[i];
	return NULL;
}

static bool spec_uses_network(const Gantry__DomainSpec *spec, const char *network)
{
	for (size_t i = 0; spec && i < spec->n_nics; i++)
		if (model_str_equal(spec->nics[i]->bridge, network))
			return true;
	return false;
}

static const Gantry__Domain *find_domain_in_network(const struct model *m, const char *network)
{
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (spec_uses_network(d->spec, network) || spec_uses_network(d->change, network) ||
		    spec_uses_network(d->next_spec, network))
			return d;
	}
	return NULL;
}

/* A revert to a snapshot with memory brings back its NICs, with their addresses. */
static const Gantry__Snapshot *find_snapshot_in_network(const struct model *m, const char *network)
{
	for (size_t i = 0; i < m->state->n_snapshots; i++)
		if (*m->state->snapshots[i]->image && spec_uses_network(m->state->snapshots[i]->spec, network))
			return m->state->snapshots[i];
	return NULL;
}

/* ---- networks ------------------------------------------------------------------ */

static const char *find_host_address_in_subnet(const Gantry__Host *h, const char *subnet)
{
	for (unsigned link = 0; link < LIMIT_LINKS; link++)
		if (cluster_link_address(h, link) && ip_prefix_contains(subnet, cluster_link_address(h, link)))
			return cluster_link_address(h, link);
	return NULL;
}

static int check_network_subnet_overlap(struct model_apply *a, const Gantry__Network *n)
{
	struct subnet own, other;
	bool has_subnet = subnet_parse(n->subnet, &own);

	for (size_t i = 0; i < a->s->n_networks; i++) {
		const Gantry__Network *one = a->s->networks[i];

		if (has_subnet && subnet_parse(one->subnet, &other) && subnet_overlaps(&own, &other))
			return model__refuse(a, STATUS(CONSTRAINT),
					     "network '%s': %s overlaps with %s of network '%s': choose another subnet",
					     n->name, n->subnet, one->subnet, one->name);
	}
	for (size_t i = 0; has_subnet && i < a->s->n_hosts; i++) {
		const char *address = find_host_address_in_subnet(a->s->hosts[i], n->subnet);

		if (address)
			return model__refuse(a, STATUS(CONSTRAINT),
					     "network '%s': the hosts' own addresses, such as %s of %s, are in %s: "
					     "choose another subnet",
					     n->name, address, a->s->hosts[i]->name, n->subnet);
	}
	return 0;
}

/* Domains that name a bridge of the hosts would get a virtual function in its place. */
static int check_sriov_network(struct model_apply *a, const Gantry__Network *n)
{
	const Gantry__Domain *d = find_domain_in_network(a->m, n->name);
	size_t others = 0;

	for (size_t i = 0; i < a->s->n_networks; i++)
		others += network_is_sriov(a->s->networks[i]);
	if (others >= LIMIT_SRIOV_NETWORKS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "network '%s': the cluster has %d SR-IOV networks already, which is the limit",
				     n->name, LIMIT_SRIOV_NETWORKS);
	return d ? model__refuse(a, STATUS(CONSTRAINT),
				 "network '%s': domain '%s' uses a bridge of this name: choose another name", n->name,
				 d->spec->name)
		 : 0;
}

static int check_nic_in_network(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
				const Gantry__Network *n);

static int check_joining_nics_of_spec(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Network *n)
{
	for (size_t i = 0; spec && i < spec->n_nics; i++) {
		const Gantry__Nic *nic = spec->nics[i];
		const char *list = nic->ip;
		struct subnet subnet;
		const uint32_t address = nic_next_ipv4(&list);

		if (!model_str_equal(nic->bridge, n->name))
			continue;
		if (subnet_parse(n->subnet, &subnet) && (address < subnet.first || address > subnet.last))
			return model__refuse(
				a, STATUS(CONSTRAINT),
				"network '%s': domain '%s' uses a bridge of this name, and has no address in "
				"%s: choose another name, or detach its NIC first ('clusterctl network-detach')",
				n->name, spec->name, n->subnet);
		if (check_nic_in_network(a, spec, nic, n))
			return (int)a->result->status;
	}
	return 0;
}

/* NICs that name a bridge of the hosts join the new network, so they have to pass its checks. */
static int check_joining_nics(struct model_apply *a, const Gantry__Network *n)
{
	int rc = 0;

	for (size_t i = 0; !rc && i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];
		const Gantry__DomainSpec *specs[] = {d->spec, d->change, d->next_spec};

		for (size_t k = 0; !rc && k < ARRAY_SIZE(specs); k++)
			rc = check_joining_nics_of_spec(a, specs[k], n);
	}
	return rc;
}

/* Returns the lowest free number. Hosts remove the devices of a deleted network first. */
static uint32_t lowest_unused_network_number(const struct model *m)
{
	uint32_t number = 1;

	for (size_t i = 0; i < m->state->n_networks; i++)
		if (m->state->networks[i]->number == number) {
			number++;
			i = (size_t)-1;
		}
	return number;
}

int model__network_create(struct model_apply *a, const Gantry__CmdNetworkCreate *c)
{
	Gantry__Network *n;
	size_t at = 0;
	int rc;

	if (!c->network || !model__name_ok(c->network->name))
		return model__refuse(a, STATUS(BAD_DATA),
				     "a network needs a name of letters, digits and . _ - + : @, at most %d characters",
				     LIMIT_NAME_CHARS);
	if (!network_kind_is_valid(c->network))
		return model__refuse(a, STATUS(BAD_DATA), "network '%s': unknown kind of network", c->network->name);
	if (model_network(a->m, c->network->name))
		return model__refuse(a, STATUS(EXISTS), "network '%s' exists already", c->network->name);
	if (a->s->n_networks >= LIMIT_NETWORKS)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "network '%s': the cluster has %d networks already, which is the limit",
				     c->network->name, LIMIT_NETWORKS);
	rc = network_is_sriov(c->network) ? check_sriov_network(a, c->network)
					  : check_network_subnet_overlap(a, c->network);
	if (!rc)
		rc = check_joining_nics(a, c->network);
	if (rc)
		return rc;
	n = pb_clone(c->network);
	n->number = lowest_unused_network_number(a->m);
	pb_set_string(&n->gateway, NULL);
	while (at < a->s->n_networks && strcmp(a->s->networks[at]->name, n->name) < 0)
		at++;
	PB_INSERT(a->s, networks, at, n);
	model__log_event(a, INFO, "network", n->name, "network-added", "network %s was added", n->name);
	return 0;
}

int model__network_delete(struct model_apply *a, const Gantry__CmdNetworkDelete *c)
{
	const Gantry__Network *n = model_network(a->m, c->name);
	const Gantry__Domain *d = n ? find_domain_in_network(a->m, c->name) : NULL;
	const Gantry__Snapshot *s = find_snapshot_in_network(a->m, c->name);

	if (!n)
		return model__refuse(a, STATUS(NO_SUCH), "no network '%s'; see 'clusterctl net list'", c->name);
	if (d)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "network '%s' is used by domain '%s': detach its NIC first ('clusterctl "
				     "network-detach', 'clusterctl edit')",
				     c->name, d->spec->name);
	if (s && (d = model_domain_by_uuid(a->m, s->domain_uuid)))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "network '%s' is used by snapshot '%s' of domain '%s': delete that first "
				     "('clusterctl snapshot delete %s %s')",
				     c->name, s->name, d->spec->name, d->spec->name, s->name);
	model__log_event(a, INFO, "network", c->name, "network-removed", "network %s was removed", c->name);
	for (size_t i = 0; i < a->s->n_networks; i++) {
		if (a->s->networks[i] == n) {
			PB_REMOVE(a->s, networks, i);
			break;
		}
	}
	return 0;
}

int model__network_gateway(struct model_apply *a, const Gantry__CmdNetworkGateway *c)
{
	Gantry__Network *n = model_network(a->m, c->name);

	if (!n || !*n->subnet || !model_host(a->m, c->host))
		return model__refuse(a, STATUS(NO_SUCH), "no network '%s', or no host '%s'", c->name, c->host);
	pb_set_string(&n->gateway, c->host);
	model__log_event(a, INFO, "network", n->name, "network-gateway", "%s is the gateway of network %s", c->host,
			 n->name);
	return 0;
}

/* ---- addresses ----------------------------------------------------------------- */

/* Returns whether another NIC of the spec keeps this one from having the address in this role. */
static bool spec_reserves_ip_address(const Gantry__DomainSpec *spec, const Gantry__Nic *nic, uint32_t address,
				     enum nic_address_role role)
{
	for (size_t i = 0; spec && i < spec->n_nics; i++) {
		enum nic_address_role other;

		if (spec->nics[i] == nic || !model_str_equal(spec->nics[i]->bridge, nic->bridge))
			continue;
		other = nic_address_role(spec->nics[i], address);
		if (other == NIC_ADDRESS_PRIMARY || (other == NIC_ADDRESS_SECONDARY && role == NIC_ADDRESS_PRIMARY))
			return true;
	}
	return false;
}

static bool spec_reserves_address_of_nic(const Gantry__DomainSpec *spec, const Gantry__Nic *nic)
{
	const char *list = nic->ip;

	for (uint32_t address; (address = nic_next_ipv4(&list));)
		if (spec_reserves_ip_address(spec, nic, address, nic_address_role(nic, address)))
			return true;
	return false;
}

static bool domain_reserves_ip_address(const Gantry__Domain *d, const Gantry__Nic *nic, uint32_t address,
				       enum nic_address_role role)
{
	return spec_reserves_ip_address(d->spec, nic, address, role) ||
	       spec_reserves_ip_address(d->change, nic, address, role) ||
	       spec_reserves_ip_address(d->next_spec, nic, address, role);
}

bool model_domain_has_ip_address(const Gantry__Domain *d, const char *network, uint32_t address)
{
	const Gantry__Nic nic = {.bridge = (char *)network};

	return domain_reserves_ip_address(d, &nic, address, NIC_ADDRESS_PRIMARY);
}

/* Returns the domain that keeps this NIC of `spec` from having the address, or NULL. */
static const char *find_ip_address_owner(const struct model *m, const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
					 uint32_t address, enum nic_address_role role)
{
	if (spec_reserves_ip_address(spec, nic, address, role))
		return spec->name;
	for (size_t i = 0; i < m->state->n_domains; i++) {
		const Gantry__Domain *d = m->state->domains[i];

		if (!model_str_equal(d->spec->uuid, spec->uuid) && domain_reserves_ip_address(d, nic, address, role))
			return d->spec->name;
	}
	return NULL;
}

static int check_nic_addresses_in_subnet(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
					 const Gantry__Network *n, const struct subnet *subnet)
{
	_cleanup_free_ char *list = str_dup(nic->ip);
	char *rest = list;

	for (const char *ip; (ip = strsep(&rest, " "));) {
		const uint32_t address = ipv4_parse(ip);
		const char *owner;

		if (!*ip)
			continue;
		if (address < subnet->first || address > subnet->last)
			return model__refuse(a, STATUS(CONSTRAINT),
					     "domain '%s': ip=%s is not an address for guests in network '%s' (%s); "
					     "without ip= the cluster assigns one",
					     spec->name, ip, n->name, n->subnet);
		owner = find_ip_address_owner(a->m, spec, nic, address, nic_address_role(nic, address));
		if (owner)
			return model__refuse(a, STATUS(EXISTS),
					     "domain '%s': the address %s is already used by domain '%s'; NICs can "
					     "share only addresses that follow their first one in ip=",
					     spec->name, ip, owner);
	}
	return 0;
}

/* Protection against foreign VLANs and addresses needs a port with at most one VLAN. */
static int check_ovs_nic(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
			 const Gantry__Network *n)
{
	if (*nic->ip && *n->trunk)
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': ip= cannot be enforced for VLAN-tagged frames, which network '%s' "
				     "has (trunk=%s): leave it out",
				     spec->name, n->name, n->trunk);
	if (*nic->vlan && (n->vlan || *n->trunk))
		return model__refuse(a, STATUS(CONSTRAINT),
				     "domain '%s': network '%s' sets the VLANs of its domains: leave out vlan=%s",
				     spec->name, n->name, nic->vlan);
	return 0;
}

static int check_nic_mac(struct model_apply *a, const Gantry__DomainSpec *spec, size_t nic)
{
	const char *mac = spec->nics[nic]->mac;

	if (model_str_empty(mac))
		return model__refuse(a, STATUS(BAD_DATA), "domain '%s': its network interface %zu has no MAC address",
				     spec->name, nic);
	for (size_t i = 0; i < nic; i++)
		if (strcasecmp(spec->nics[i]->mac, mac) == 0)
			return model__refuse(a, STATUS(BAD_DATA), "domain '%s': two interfaces with the MAC address %s",
					     spec->name, mac);
	for (size_t i = 0; i < a->s->n_domains; i++) {
		const Gantry__Domain *d = a->s->domains[i];

		if (!model_str_equal(d->spec->uuid, spec->uuid) &&
		    (spec_has_mac(d->spec, mac) || spec_has_mac(d->change, mac) || spec_has_mac(d->next_spec, mac)))
			return model__refuse(a, STATUS(EXISTS),
					     "domain '%s': MAC address %s is already used by domain '%s'", spec->name,
					     mac, d->spec->name);
	}
	return 0;
}

static int check_nic_in_network(struct model_apply *a, const Gantry__DomainSpec *spec, const Gantry__Nic *nic,
				const Gantry__Network *n)
{
	struct subnet subnet;

	if (network_is_ovs(n))
		return check_ovs_nic(a, spec, nic, n);
	return subnet_parse(n->subnet, &subnet) ? check_nic_addresses_in_subnet(a, spec, nic, n, &subnet) : 0;
}

int model__nic_check(struct model_apply *a, const Gantry__DomainSpec *spec, size_t nic)
{
	const Gantry__Nic *interface = spec->nics[nic];
	const Gantry__Network *n = model_network(a->m, interface->bridge);

	return check_nic_mac(a, spec, nic) ?: n ? check_nic_in_network(a, spec, interface, n) : 0;
}

bool model__specs_share_ip_address(const struct model *m, const Gantry__DomainSpec *x, const Gantry__DomainSpec *y)
{
	for (size_t i = 0; i < x->n_nics; i++) {
		const Gantry__Nic *nic = x->nics[i];
		const Gantry__Network *n = model_network(m, nic->bridge);

		if (n && *n->subnet && spec_reserves_address_of_nic(y, nic))
			return true;
	}
	return false;
}

void model__drop_unavailable_addresses(struct model_apply *a, Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_nics; i++) {
		const Gantry__Network *n = model_network(a->m, spec->nics[i]->bridge);

		if (!n || !*n->subnet)
			continue;
		Gantry__CommandResult *outer = model__begin_nested_result(a);
		_cleanup_free_ char *refusal =
			model__end_nested_result(a, outer, check_nic_in_network(a, spec, spec->nics[i], n));

		if (refusal)
			pb_set_string(&spec->nics[i]->ip, NULL);
	}
}

/* Returns the NIC's previous address in this network, or "". */
static const char *previous_nic_address(const Gantry__DomainSpec *was, const Gantry__Nic *nic)
{
	for (size_t i = 0; was && i < was->n_nics; i++)
		if (strcasecmp(was->nics[i]->mac, nic->mac) == 0 && model_str_equal(was->nics[i]->bridge, nic->bridge))
			return was->nics[i]->ip;
	return "";
}

void model__assign_nic_addresses(struct model_apply *a, Gantry__DomainSpec *spec, const Gantry__DomainSpec *was)
{
	for (size_t i = 0; i < spec->n_nics; i++) {
		Gantry__Nic *nic = spec->nics[i];
		const Gantry__Network *n = model_network(a->m, nic->bridge);
		struct subnet subnet;
		uint32_t places, at;
		char text[16];

		if (n && network_is_overlay(n) && !nic->mtu)
			nic->mtu = NETWORK_OVERLAY_MTU;
		if (!n || !subnet_parse(n->subnet, &subnet))
			continue;
		/* The gateway's DHCP leases may have changed. */
		a->m->touched_more = true;
		if (!*nic->ip) {
			pb_set_string(&nic->ip, previous_nic_address(was, nic));
			/* The same edit may give it to another NIC. */
			if (spec_reserves_address_of_nic(spec, nic))
				pb_set_string(&nic->ip, NULL);
		}
		places = subnet.last - subnet.first + 1;
		at = str_hash(nic->mac) % places;
		for (uint32_t tries = 0; !*nic->ip && tries < places; tries++, at = (at + 1) % places) {
			if (find_ip_address_owner(a->m, spec, nic, subnet.first + at, NIC_ADDRESS_PRIMARY))
				continue;
			ipv4_to_string(subnet.first + at, text);
			pb_set_string(&nic->ip, text);
		}
		if (!*nic->ip)
			model__log_event(a, WARNING, "domain", spec->name, "subnet-full",
					 "NIC %s of %s cannot be used, because network %s has no free address: free "
					 "one, and attach the NIC again",
					 nic->mac, spec->name, n->name);
	}
}

void model__build_network_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host)
{
	for (size_t i = 0; i < m->state->n_networks; i++) {
		Gantry__Network *n = m->state->networks[i];

		PB_APPEND(goals, networks, n);
		for (size_t d = 0; model_str_equal(n->gateway, host) && d < m->state->n_domains; d++) {
			const Gantry__Domain *domain = m->state->domains[d];
			const Gantry__DomainSpec *spec = domain->change ? domain->change : domain->spec;

			for (size_t k = 0; k < spec->n_nics; k++) {
				Gantry__NetworkLease *lease;

				if (!model_str_equal(spec->nics[k]->bridge, n->name) || !*spec->nics[k]->ip)
					continue;
				lease = PB_NEW(Gantry__NetworkLease, gantry__network_lease__init);
				lease->network = n->name;
				lease->mac = spec->nics[k]->mac;
				lease->ip = spec->nics[k]->ip;
				lease->domain = spec->name;
				PB_APPEND(goals, leases, lease);
			}
		}
	}
}
