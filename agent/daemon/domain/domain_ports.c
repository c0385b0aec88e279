#include "agent/daemon/domain/domain_ports.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/daemon/domain/domain_firewall.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "lib/cluster/network_kind.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"
#include "hypervisor/network/bridge.h"
#include "hypervisor/network/net_driver.h"
#include "hypervisor/network/ovs.h"
#include "hypervisor/network/port_guard.h"
#include "hypervisor/qemu/qemu_args.h"
#include "lib/pb/pb.h"
#include "lib/spec/hotplug_script.h"

#define RECONCILE_EVERY_MS 5000

char *domain_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic)
{
	return hotplug_devs_tap_name(d, spec, nic) ?: domain_plain_tap_name(d, spec, nic);
}

char **domain_tap_names(const struct domain *d)
{
	char **names = mem_alloc((d->spec->n_nics + 1) * sizeof(*names));

	for (size_t i = 0; i < d->spec->n_nics; i++)
		names[i] = domain_tap_name(d, d->spec, i);
	return names;
}

/* Turns a vif's own settings into a network of its own; `name` is its bridge here. */
static Gantry__Network resolve_nic_network(const struct host *h, const Gantry__Nic *nic,
					   char name[NETWORK_IFNAME_BYTES])
{
	Gantry__Network network = GANTRY__NETWORK__INIT;

	snprintf(name, NETWORK_IFNAME_BYTES, "%s", nic->bridge[0] != '\0' ? nic->bridge : h->conf.bridge);
	network.name = network.bridge = name;
	network.vlan = vlan_parse_untagged(nic->vlan);
	for (size_t i = 0; h->goals && i < h->goals->n_networks; i++) {
		const Gantry__Network *n = h->goals->networks[i];

		if (strcmp(n->name, nic->bridge) != 0)
			continue;
		network_bridge_name(n, name);
		if (!network_is_ovs(n))
			continue;
		network.type = n->type;
		network.trunk = n->trunk;
		network.vlan = n->vlan != 0 ? n->vlan : network.vlan;
		return network;
	}
	network.type =
		network.vlan != 0 ? GANTRY__NETWORK_TYPE__NETWORK_TYPE_VLAN : GANTRY__NETWORK_TYPE__NETWORK_TYPE_BRIDGE;
	return network;
}

bool host_resolve_bridge(const struct host *h, const Gantry__Nic *nic, char ret[NETWORK_IFNAME_BYTES])
{
	char name[NETWORK_IFNAME_BYTES];
	const Gantry__Network network = resolve_nic_network(h, nic, name);

	network_bridge_name(&network, ret);
	return !network_is_ovs(&network);
}

/* With the userspace datapath packets do not pass the rules. */
static int check_ovs_enforces_nic_rules(const Gantry__Network *network, const Gantry__Nic *nic, struct err *err)
{
	if ((nic->ip[0] == '\0' && nic->rate_interval_us == 0) || !ovs_is_userspace(network->bridge))
		return 0;
	return err_set(
		err, ENOTSUP,
		"ip= and rate= of a vif have no effect in '%s', an Open vSwitch bridge with the userspace datapath: "
		"remove them, or use the kernel's datapath ('ovs-vsctl set bridge %s datapath_type=system')",
		network->bridge, network->bridge);
}

static int check_ovs_enforces_firewall(const struct domain *d, const Gantry__Network *network, struct err *err)
{
	if (!network_is_ovs(network) || !domain_firewall_is_enabled(d) || !ovs_is_userspace(network->bridge))
		return 0;
	return err_set(
		err, ENOTSUP,
		"the firewall has no effect in '%s', an Open vSwitch bridge with the userspace datapath: use the "
		"kernel's datapath ('ovs-vsctl set bridge %s datapath_type=system')",
		network->bridge, network->bridge);
}

struct net_place host_network_place(const struct host *h)
{
	const bool absent = pb_strings_contain(h->absent_bridges, h->n_absent_bridges, h->conf.bridge);

	return (struct net_place){
		.host = h->conf.name, .bridge = absent ? "" : h->conf.bridge, .uplink = h->conf.uplink};
}

int host_ensure_bridge(const struct host *h, const char *bridge, struct err *err)
{
	if (pb_strings_contain(h->absent_bridges, h->n_absent_bridges, bridge) && !bridge_exists(bridge))
		return err_set(err, ENODEV, "%s has no bridge '%s': create it there, with a NIC in it", h->conf.name,
			       bridge);
	return bridge_ensure(bridge, strcmp(bridge, h->conf.bridge) == 0 ? h->conf.uplink : NULL, err);
}

bool host_prepare_bridge_for_probe(const struct host *h, const Gantry__Nic *nic)
{
	const struct net_place place = host_network_place(h);
	char on[NETWORK_IFNAME_BYTES], bridge[NETWORK_IFNAME_BYTES];
	const Gantry__Network network = resolve_nic_network(h, nic, on);

	network_bridge_name(&network, bridge);
	if (network.type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_VLAN)
		return network_set_up_on_host(&network, &place, NULL) == 0;
	return strcmp(bridge, h->conf.bridge) == 0 ? host_ensure_bridge(h, bridge, NULL) == 0 : bridge_exists(bridge);
}

int domain_tap_create(struct domain *d, const Gantry__DomainSpec *spec, size_t nic, char **ret_name, struct err *err)
{
	const struct net_place place = host_network_place(d->host);
	char on[NETWORK_IFNAME_BYTES], bridge[NETWORK_IFNAME_BYTES];
	const Gantry__Network network = resolve_nic_network(d->host, spec->nics[nic], on);
	_cleanup_free_ char *name = domain_tap_name(d, spec, nic), *scripted = hotplug_devs_tap_name(d, spec, nic);
	const bool joins_later = scripted || network_is_ovs(&network);
	int rc = 0;

	network_bridge_name(&network, bridge);
	if (network.type != GANTRY__NETWORK_TYPE__NETWORK_TYPE_BRIDGE)
		rc = network_set_up_on_host(&network, &place, err);
	else if (!scripted || link_get_netdev_mtu(bridge) == 0 ||
		 bridge_exists(bridge)) /* a script may know other kinds */
		rc = host_ensure_bridge(d->host, bridge, err);
	if (rc == 0 && network_is_ovs(&network))
		rc = check_ovs_enforces_nic_rules(&network, spec->nics[nic], err);
	if (rc == 0)
		rc = check_ovs_enforces_firewall(d, &network, err);
	if (rc == 0 && scripted)
		rc = hotplug_devs_add_nic(d, spec, nic, name, bridge, err);
	/* The NIC's own mtu= is only for the guest. */
	if (rc == 0)
		rc = tap_create(name, joins_later ? NULL : bridge, joins_later ? link_get_netdev_mtu(bridge) : 0,
				qemu_args_nic_queues(spec, nic), err);
	if (rc < 0)
		return rc;
	*ret_name = TAKE_PTR(name);
	return 0;
}

void domain_tap_delete(struct domain *d, const char *name)
{
	struct err err;

	if (tap_delete(name, &err) < 0)
		log_warning("domain %s: %s", d->name, err.text);
	for (char **t = d->taps; t && *t; t++) {
		if (strcmp(*t, name) != 0)
			continue;
		free(*t);
		do
			t[0] = t[1];
		while (*t++);
		return;
	}
}

/* Returns the NIC behind a tap of the instance of QEMU that is not the domain's, or NULL. */
static const Gantry__Nic *find_nic_of_spare_tap(const struct domain *d, const char *tap)
{
	const struct domain spare = domain_successor_view(d);

	for (size_t i = 0; d->spec && i < d->spec->n_nics; i++) {
		_cleanup_free_ char *name = domain_plain_tap_name(&spare, d->spec, i);

		if (!*d->spec->nics[i]->ifname && strcmp(name, tap) == 0)
			return d->spec->nics[i];
	}
	return NULL;
}

void domain_ports_delete_spare_taps(struct domain *d)
{
	for (char **tap = d->taps; tap && *tap;) {
		if (!find_nic_of_spare_tap(d, *tap)) {
			tap++;
			continue;
		}
		domain_tap_delete(d, *tap);
		d->host->ports_check_ms = 0;
	}
}

/* Returns the NIC behind a tap. One that is being attached is in the goal only. */
static const Gantry__Nic *find_nic_of_tap(const struct domain *d, const char *tap)
{
	const Gantry__DomainSpec *specs[] = {d->spec, d->life.goal ? d->life.goal->spec : NULL};

	for (size_t s = 0; s < ARRAY_SIZE(specs); s++) {
		for (size_t i = 0; specs[s] && i < specs[s]->n_nics; i++) {
			_cleanup_free_ char *name = domain_tap_name(d, specs[s], i);

			if (strcmp(name, tap) == 0)
				return specs[s]->nics[i];
		}
	}
	return find_nic_of_spare_tap(d, tap);
}

bool domain_nic_has_custom_script(const struct domain *d, const Gantry__Nic *nic)
{
	return hotplug_devs_find(d, nic->mac) && strcmp(hotplug_script_name(nic->script), "vif-bridge") != 0;
}

/* Also finds one that is being removed. */
static const struct plug *find_plug_of_tap(const struct domain *d, const char *tap)
{
	const struct plug *p = hotplug_devs_of_domain(d);

	while (p && strcmp(p->tap, tap) != 0)
		p = p->next;
	return p;
}

/* A missing bridge is no fault of the tap: host_bridge.h reports it. */
static int repair_tap(struct domain *d, const char *name, const Gantry__Nic *nic, const struct link_table *links,
		      bool *reconnected, struct err *err)
{
	const struct net_place place = host_network_place(d->host);
	char on[NETWORK_IFNAME_BYTES], bridge_name[NETWORK_IFNAME_BYTES];
	const Gantry__Network network = resolve_nic_network(d->host, nic, on);
	const struct link *tap = link_table_find(links, name), *parent = link_table_find(links, on), *bridge;
	const struct plug *plug = find_plug_of_tap(d, name);
	const bool ovs = network_is_ovs(&network);
	bool connected;
	int rc;

	if (!tap)
		return err_set(err, ENODEV, "its tap '%s' was deleted", name);
	if (!parent || (!ovs && parent->kind != LINK_BRIDGE) || domain_nic_has_custom_script(d, nic) ||
	    (plug && (!plug->wanted || plug->state != PLUG_ADDED || tap->master != 0)))
		return 0;
	network_bridge_name(&network, bridge_name);
	bridge = link_table_find(links, bridge_name);
	/* The VLAN's interface ends with its parent. What is created here causes another call. */
	if (network.type == GANTRY__NETWORK_TYPE__NETWORK_TYPE_VLAN &&
	    (!bridge || !bridge->up || bridge->uplink_mtu != parent->mtu)) {
		rc = network_set_up_on_host(&network, &place, err);
		if (rc < 0 || !bridge)
			return rc;
	}
	connected = tap->up && (ovs || tap->master == bridge->index);
	if (connected && tap->has_tap_mac && tap->mtu == link_tap_mtu(bridge))
		return 0;
	rc = tap_attach(name, ovs ? NULL : bridge_name, link_tap_mtu(bridge), err);
	if (rc == 0 && !connected)
		log_notice("domain %s: tap %s is connected to bridge %s again", d->name, name, bridge_name);
	*reconnected |= rc == 0 && !connected;
	return rc;
}

int domain_ports_repair_taps(struct domain *d, const struct link_table *links, bool *ret_reconnected, struct err *err)
{
	int rc = 0;

	*ret_reconnected = false;
	for (char **tap = d->taps; tap && *tap; tap++) {
		const Gantry__Nic *nic = find_nic_of_tap(d, *tap);
		int failed = nic ? repair_tap(d, *tap, nic, links, ret_reconnected, err) : 0;

		rc = failed < 0 ? failed : rc;
	}
	return rc;
}

static const Gantry__Network *find_cluster_network(const struct host *h, const Gantry__Nic *nic)
{
	for (size_t i = 0; nic && h->goals && i < h->goals->n_networks; i++)
		if (strcmp(h->goals->networks[i]->name, nic->bridge) == 0)
			return h->goals->networks[i];
	return NULL;
}

static uint32_t gateway_address_of_nic(const struct host *h, const Gantry__Nic *nic)
{
	const Gantry__Network *n = find_cluster_network(h, nic);
	struct subnet subnet;

	return n && subnet_parse(n->subnet, &subnet) ? subnet.first - 1 : 0;
}

/* The guards of all taps, in bridges of the kernel or of Open vSwitch. */
struct port_list {
	struct port_guard *ports;
	struct ovs_port *ovs; /* in Open vSwitch */
	size_t n, n_ovs;
};

static void tap_port_list_add(struct port_list *list, const struct host *h, const char *tap, const Gantry__Nic *nic)
{
	list->ports = mem_realloc(list->ports, (list->n + 1) * sizeof(*list->ports));
	list->ports[list->n++] = (struct port_guard){
		.ifname = tap,
		.mac = nic->mac,
		.ip = nic->ip,
		.in_subnet = gateway_address_of_nic(h, nic) != 0,
		.rate_bytes_per_s =
			nic->rate_interval_us != 0 ? nic->rate_bytes_per_interval * 1000000 / nic->rate_interval_us : 0,
		.burst_bytes = nic->rate_bytes_per_interval,
	};
}

static int set_port_guard_nft_rules(struct nft_table *table, const char *family, const struct port_list *list,
				    enum port_guard_family guard, struct err *err)
{
	_cleanup_free_ char *text = port_guard_build_nft_rules(list->ports, list->n, guard);

	table->family = family;
	table->name = "gantry";
	return nft_table_replace(table, text, err);
}

/* Returns the Open vSwitch port of a tap. */
static void tap_port_list_add_ovs(struct port_list *list, const struct host *h, const char *tap, const Gantry__Nic *nic)
{
	char name[NETWORK_IFNAME_BYTES];
	const Gantry__Network network = resolve_nic_network(h, nic, name);
	struct ovs_port *port;

	list->ovs = mem_realloc(list->ovs, (list->n_ovs + 1) * sizeof(*list->ovs));
	port = &list->ovs[list->n_ovs++];
	*port = (struct ovs_port){.tap = tap, .vlan = network.vlan, .trunk = network.trunk};
	memcpy(port->bridge, name, sizeof(name));
	tap_port_list_add(list, h, tap, nic);
}

int domain_ports_check_all_filtered(const struct host *h, struct err *err)
{
	for (size_t i = 0; i < h->goals->n_domains; i++) {
		const Gantry__DomainSpec *spec = h->goals->domains[i]->spec;

		for (size_t k = 0; spec && k < spec->n_nics; k++) {
			const Gantry__Network *n = find_cluster_network(h, spec->nics[k]);

			if (n && (network_is_sriov(n) || (network_is_ovs(n) && ovs_is_userspace(n->bridge))))
				return err_set(err, ENOTSUP, "it cannot filter network '%s', which uses %s", n->name,
					       network_is_sriov(n) ? "SR-IOV"
								   : "the userspace datapath of Open vSwitch");
		}
	}
	return 0;
}

static int set_tap_firewall_rules(struct host *h, struct err *err)
{
	_cleanup_free_ struct filter_port *ports = NULL;
	char name[NETWORK_IFNAME_BYTES];
	struct err unfiltered = {0};
	size_t n = 0;

	for (const struct domain *d = h->domains; d; d = d->next) {
		for (char **tap = d->taps; tap && *tap; tap++) {
			const Gantry__Nic *nic = find_nic_of_tap(d, *tap);
			Gantry__Network network;

			ports = mem_realloc(ports, mem_round_up_array_capacity(n + 1) * sizeof(*ports));
			ports[n++] = (struct filter_port){*tap, d->uuid, nic ? nic->mac : "", nic ? nic->ip : "",
							  gateway_address_of_nic(h, nic)};
			if (!nic || unfiltered.text[0] != '\0')
				continue;
			network = resolve_nic_network(h, nic, name);
			if (check_ovs_enforces_firewall(d, &network, &unfiltered) < 0)
				err_prefix(&unfiltered, 0, "domain '%s'", d->name);
		}
	}
	return domain_firewall_set_rules(h, ports, n, unfiltered.text[0] != '\0' ? unfiltered.text : NULL, err);
}

static void on_ovs_database_listed(void *data)
{
	struct host *h = data;

	h->links_check_ms = 0;
	host_schedule_reconcile(h);
}

static bool has_ovs_networks(const struct host *h)
{
	for (size_t i = 0; h->goals && i < h->goals->n_networks; i++)
		if (network_is_ovs(h->goals->networks[i]))
			return true;
	return false;
}

static int apply_tap_port_rules(struct host *h, struct err *err)
{
	struct port_list in_bridges = {0}, in_ovs = {0};
	char bridge[NETWORK_IFNAME_BYTES];
	int rc;

	for (const struct domain *d = h->domains; d; d = d->next) {
		for (char **tap = d->taps; tap && *tap; tap++) {
			const Gantry__Nic *nic = find_nic_of_tap(d, *tap);

			/* The rules for Open vSwitch hold for any tap, wherever a script has put it. */
			if (nic && domain_nic_has_custom_script(d, nic))
				tap_port_list_add(&in_ovs, h, *tap, nic);
			else if (nic && host_resolve_bridge(h, nic, bridge))
				tap_port_list_add(&in_bridges, h, *tap, nic);
			else if (nic)
				tap_port_list_add_ovs(&in_ovs, h, *tap, nic);
		}
	}
	rc = set_port_guard_nft_rules(&h->ports, "bridge", &in_bridges, GUARD_BRIDGE, err);
	if (rc == 0)
		rc = set_port_guard_nft_rules(&h->ovs_rules, "netdev", &in_ovs, GUARD_NETDEV, err);
	/* The port is added after its rules: what a guest sends before that goes nowhere. */
	if (rc == 0) {
		h->ovs = h->ovs ? h->ovs : ovs_ports_new(h->loop, on_ovs_database_listed, h);
		ovs_ports_set_desired(h->ovs, in_ovs.ovs, in_ovs.n_ovs, has_ovs_networks(h));
	}
	free(in_bridges.ports);
	free(in_ovs.ports);
	free(in_ovs.ovs);
	return rc;
}

int domain_ports_update_tap_rules(struct host *h, struct err *err)
{
	int rc = set_tap_firewall_rules(h, err);

	return rc < 0 ? rc : apply_tap_port_rules(h, err);
}

static int repair_nft_table(struct nft_table *table, struct err *err)
{
	bool mended;
	int rc = nft_table_repair(table, &mended, err);

	if (rc == 0 && mended)
		log_warning("the nftables table '%s gantry', which limits what guests may send, was modified "
			    "externally; restored",
			    table->family);
	return rc;
}

static void check_tap_rules(struct host *h)
{
	struct err err;
	int rc;

	domain_firewall_reattach_bpf(h);
	rc = apply_tap_port_rules(h, &err);
	if (rc == 0)
		rc = repair_nft_table(&h->ports, &err) ?: repair_nft_table(&h->ovs_rules, &err);
	free(h->ports_error);
	h->ports_error = rc < 0 ? str_printf("ip= and rate= of its guests are not enforced: %s", err.text) : NULL;
}

void domain_ports_reconcile_tap_rules(struct host *h)
{
	uint64_t now = host_now_ms(h);
	_cleanup_free_ char *unfiltered = NULL;
	struct err err;

	/* Without goals the networks are unknown: the rules and ports of the previous agent stay. */
	if (!h->goals || (now < h->ports_check_ms && !domain_firewall_is_stale(h)))
		return;
	(void)set_tap_firewall_rules(h, &err); /* records a failure itself */
	if (now >= h->ports_check_ms) {
		h->ports_check_ms = now + RECONCILE_EVERY_MS;
		check_tap_rules(h);
	}
	if (domain_firewall_get_error(h))
		unfiltered = str_printf("the guests' firewall is not in force: %s", domain_firewall_get_error(h));
	host_condition_set(h, CONDITION(HOST_FIREWALL_FAILING), unfiltered ?: h->ports_error);
}
