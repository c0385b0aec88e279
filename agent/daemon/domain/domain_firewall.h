/* The guests' firewall on this host (docs/internals/firewall.md): keeps the filter at the taps in line with the goals,
 * and answers what it has seen. */
#pragma once

#include "agent/daemon/domain/client.h"
#include "hypervisor/network/firewall/port_filter.h"
#include "hypervisor/network/infra_scan.h"

/* Whether the goals have a rule set that protects the domain. */
bool domain_firewall_is_enabled(const struct domain *d);
/* Sets what guests must not reach from the next domain_firewall_set_rules() on. Takes the list over. */
void domain_firewall_set_infrastructure(struct host *h, struct infra_list *addresses);
/* Whether the rules or the infrastructure have changed since the last domain_firewall_set_rules(). */
bool domain_firewall_is_stale(struct host *h);
/* Sets the rules for all taps of the host. unfiltered: why a protected domain is not; NULL: all are. A failure is
 * recorded, and is returned unless the kernel refuses the program while no rule set is in use. No guest may get a new
 * tap then. Fails like port_filter_load_bpf() or port_filter_set_rules(). */
int domain_firewall_set_rules(struct host *h, const struct filter_port *ports, size_t n, const char *unfiltered,
			      struct err *err);
/* Attaches the filter again where somebody has removed it. */
void domain_firewall_reattach_bpf(struct host *h);
/* Returns why the firewall is not in force, or NULL. */
const char *domain_firewall_get_error(const struct host *h);
void domain_firewall_query_flows(struct client *c, const Gantry__FirewallRequest *request);

/* Returns the open connections of a guest that is paused to migrate; NULL: it needs none. Owner: caller. taps: of all
 * NICs, in the order of the specification, which is the same on both hosts. */
Gantry__MigrationConnections *domain_firewall_export_conntrack(const struct domain *d, char *const *taps);
void domain_firewall_import_conntrack(const struct domain *d, char *const *taps,
				      const Gantry__MigrationConnections *list);
