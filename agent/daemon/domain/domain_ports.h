/* The host's side of its domains' NICs: a tap in the bridge of the network, rules for what the guest may send
 * (hypervisor/network/port_guard.h), and the firewall (domain_firewall.h). Both are in place before the guest runs. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/network/link_table.h"
#include "hypervisor/network/net_driver.h"

/* Returns the name of the tap. Owner: caller. */
char *domain_tap_name(const struct domain *d, const Gantry__DomainSpec *spec, size_t nic);
/* Returns the names for all NICs of its specification. Owner: caller (strv_free()). */
char **domain_tap_names(const struct domain *d);
/* Finds the bridge for a vif's bridge= and vlan= on this host: that of a cluster network, or one of the host's own.
 * False: an Open vSwitch bridge, in which the host itself receives nothing from the guests' VLANs. */
bool host_resolve_bridge(const struct host *h, const Gantry__Nic *nic, char ret[16]);
/* Returns this host's side of a network, without peers and gateway. */
struct net_place host_network_place(const struct host *h);
/* Creates a bridge that a NIC names, unless it is the administrator's. -ENODEV: such a bridge is missing. Also fails
 * like bridge_ensure(). */
int host_ensure_bridge(const struct host *h, const char *bridge, struct err *err);
/* Returns whether the NIC's bridge exists. The default bridge and that of a VLAN are created for the first guest that
 * needs them: here too, because nothing could be received otherwise. */
bool host_prepare_bridge_for_probe(const struct host *h, const Gantry__Nic *nic);
/* Whether a script connects the NIC to something that the agent does not know. */
bool domain_nic_has_custom_script(const struct domain *d, const Gantry__Nic *nic);
/* Creates the tap, and the network if it is missing. A NIC with a script gets a plug, and its tap is in no bridge yet.
 * *ret_name: owner: caller. -ENOTSUP: the bridge cannot enforce ip=, rate= or the firewall. Also fails like
 * network_set_up_on_host(), host_ensure_bridge(), tap_create() or hotplug_devs_add_nic(). */
int domain_tap_create(struct domain *d, const Gantry__DomainSpec *spec, size_t nic, char **ret_name, struct err *err);
/* Deletes a tap, and removes it from d->taps. Only logs a failure. */
void domain_tap_delete(struct domain *d, const char *name);
/* Deletes the taps of the instance of QEMU that is not the domain's, after a live update. */
void domain_ports_delete_spare_taps(struct domain *d);
/* Restores the bridge, state, VLAN and MTU of each tap whose bridge exists. *ret_reconnected: one was cut off. -ENODEV:
 * a tap is gone. Also fails like tap_attach() or network_set_up_on_host(). */
int domain_ports_repair_taps(struct domain *d, const struct link_table *links, bool *ret_reconnected, struct err *err);
/* Updates the rules for the taps of all domains. -ENOTSUP: a bridge cannot enforce the firewall. Also fails like
 * domain_firewall_set_rules() or nft_table_replace(). */
int domain_ports_update_tap_rules(struct host *h, struct err *err);
/* Repeats that at host.ports_check_ms, in case somebody has flushed the rules, and follows changes of the firewall at
 * once. A failure is a condition of the host. */
void domain_ports_reconcile_tap_rules(struct host *h);
/* Checks that the frames of all domains in the goals pass a tap's filter. -ENOTSUP: those of some network do not. */
int domain_ports_check_all_filtered(const struct host *h, struct err *err);
