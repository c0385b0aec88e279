/* The cluster's settings and networks. Shared within the model. */
#pragma once

#include "clusterd/core/model/model_internal.h"

/* ---- model_networks.c */
/* Checks the MAC address and the address in a network of the cluster. STATUS_BAD_DATA: the MAC address is missing or
 * used twice; STATUS_EXISTS: another domain has one of the addresses; STATUS_CONSTRAINT: the network does not allow the
 * address or the VLAN. */
int model__nic_check(struct model_apply *a, const Gantry__DomainSpec *spec, size_t nic);
/* Returns whether two domains that are not in the model yet ask for the same address in a network with a subnet. */
bool model__specs_share_ip_address(const struct model *m, const Gantry__DomainSpec *x, const Gantry__DomainSpec *y);
/* Removes ip= from each NIC that cannot have it in its subnet, so that it is assigned another address. */
void model__drop_unavailable_addresses(struct model_apply *a, Gantry__DomainSpec *spec);
/* Gives addresses to all NICs without one in networks with a subnet, and sets the MTU of the network. Call it when the
 * domain gets the specification. was: the previous one, whose addresses are kept, or NULL. */
void model__assign_nic_addresses(struct model_apply *a, Gantry__DomainSpec *spec, const Gantry__DomainSpec *was);
void model__build_network_goals(const struct model *m, Gantry__AgentGoals *goals, const char *host);

/* ---- model_firewall.c */
/* Refuses, with STATUS_CONSTRAINT, a new name that the rule sets would read as something else, if they have the
 * domain's present one. */
int model__firewall_check_vm_rename(struct model_apply *a, const Gantry__Domain *d, const char *name);
void model__firewall_rename_domain(struct model_apply *a, const char *old, const char *name);
/* Removes a deleted domain from the rule sets, so that the next one with its name inherits nothing. */
void model__firewall_remove_domain(struct model_apply *a, const char *name);
bool model__rule_set_names_domain(const Gantry__FirewallSet *set, const char *name);
/* A domain's labels or NICs have changed, or it is new or gone: all hosts may get other groups, and gateways other DHCP
 * leases. */
static inline void model__mark_nics_dirty(struct model_apply *a)
{
	bool is_gateway = false;

	for (size_t i = 0; a->m->own_host && i < a->s->n_networks; i++)
		is_gateway |= model_str_equal(a->s->networks[i]->gateway, a->m->own_host);
	if (a->s->n_firewall_sets || is_gateway)
		model__mark_host_dirty(a);
}

/* ---- model_firewall_goals.c */
/* Call it when the goals have their domains and migrations. */
void model__build_firewall_goals(const struct model *m, Gantry__AgentGoals *goals);
void model__free_firewall_goals(Gantry__FirewallGoals *view);

/* ---- model_devices.c */
/* Checks what does not depend on the devices that the hosts have now. Refuses
 * with STATUS_CONSTRAINT. */
int model__check_passthrough_devices(struct model_apply *a, const Gantry__DomainSpec *spec);
/* Returns the host that the addresses in the specification refer to: the one that it names, the one that `self` has or
 * runs on, `wanted`, or the one that was given the command. "": it has no addresses. */
const char *model__passthrough_host(const struct model_apply *a, const Gantry__DomainSpec *spec,
				    const Gantry__Domain *self, const char *wanted);
void model__set_passthrough_host(struct model_apply *a, Gantry__DomainSpec *spec, const Gantry__Domain *self);
/* Completes the changed specification of a domain: if that runs, it gets free devices of its host. STATUS_CONSTRAINT:
 * the host cannot provide them. */
int model__reassign_passthrough(struct model_apply *a, const Gantry__Domain *d, Gantry__DomainSpec *spec);
/* Refuses, with STATUS_CONSTRAINT, to save the memory of a domain that has devices. */
int model__refuse_passthrough_save(struct model_apply *a, const Gantry__Domain *d);

/* ---- model_cluster_apply.c */
/* Advances the revision of the cluster's configuration if the command changes it. Called after each successful
 * command. */
void model__update_config_revision(struct model_apply *a);
/* For other commands that change what an earlier export says, or which domain a name in it stands for. */
static inline void model__advance_config_revision(struct model_apply *a)
{
	a->s->revision = a->index;
}

/* ---- model_recovery.c */
/* Applies an epoch that an administrator started without most of the hosts. */
void model__apply_quorum_recovery(struct model_apply *a, const Gantry__CmdEpochStart *c);
