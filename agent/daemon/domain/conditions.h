/* The lasting faults of this host and of its domains, which the cluster records as their conditions
 * (docs/admin/conditions.md). A new one needs a ConditionType, a row in lib/cluster/condition.c, and calls of
 * host_condition_set() or domain_condition_set(). */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/cluster/condition.h"

/* Reports that the host has this condition, or with a message of NULL that it has not. May be called in each pass.
 * Until the first call for a type the cluster keeps what the previous agent has reported. Copies the message, and cuts
 * it at CONDITION_MESSAGE_CHARS. */
void host_condition_set(struct host *h, Gantry__ConditionType type, const char *message);
bool host_condition_is_set(const struct host *h, Gantry__ConditionType type);
/* Adds them to a report's host. */
void host_conditions_report(const struct host *h, Gantry__Host *ret);

/* Like host_condition_set(), for the domain's present QEMU. The kind must be of_qemu. */
void domain_condition_set(struct domain *d, Gantry__ConditionType type, const char *message);
/* Resolves all of them when a QEMU has ended, also those that the previous agent has reported. */
void domain_conditions_resolve_all(struct domain *d);
/* Adds them to a report. */
void domain_conditions_report(const struct domain *d, Gantry__DomainReport *ret);
