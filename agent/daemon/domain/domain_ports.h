/* The host's side of its domains' NICs: a tap in the bridge of the network, rules for what the guest may send
 * (hypervisor/network/port_guard.h), and the firewall (domain_firewall.h). Both are in place before the guest runs. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Returns the name of the tap. Owner: caller. */
char *domain_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic);
/* Returns the names for all NICs of its specification. Owner: caller (strv_free()). */
char **domain_tap_names(const struct domain *d);
/* Finds the bridge for a vif's bridge= and vlan= on this host: that of a cluster network, or one of the host's own.
 * False: an Open vSwitch bridge, in which the host itself receives nothing from the guests' VLANs. */
bool host_resolve_bridge(const struct host *h, const Gantry__Nic *nic, char ret[16]);
/* Creates the tap, and the network if it is missing. A NIC with a script gets a plug, and its tap is in no bridge yet.
 * *ret_name: owner: caller. -ENOTSUP: the bridge cannot enforce ip=, rate= or the firewall. Also fails like
 * network_set_up_on_host(), bridge_ensure(), tap_create() or hotplug_devs_add_nic(). */
int domain_tap_create(struct domain *d, const Gantry__DomainSpec *spec, size_t nic, char **ret_name, struct err *err);
/* Updates the rules for the taps of all domains. -ENOTSUP: a bridge cannot enforce the firewall. Also fails like
 * domain_firewall_set_rules() or nft_table_replace(). */
int domain_ports_update_tap_rules(struct host *h, struct err *err);
/* Repeats that from time to time, in case somebody has flushed the rules, and follows changes of the firewall at once.
 */
void domain_ports_reconcile_tap_rules(struct host *h);
