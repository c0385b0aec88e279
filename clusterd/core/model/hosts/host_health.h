/* Degraded hosts (docs/admin/degraded-hosts.md). A host is degraded for a domain if it has a fault that harms the
 * domain: a condition of the whole host, or a fault of one of the domain's networks. Pure. */
#pragma once

#include "clusterd/core/model/model.h"

#define HOST_HEALTH_CHARS 200

/* Returns a fault of h that harms a domain with this specification, for the user and in buf; or NULL.
 * spec NULL: any domain. unless (or NULL): the faults that this host has, too, do not count.
 *
 * So a host is worse for a running domain than its present one if it has a fault unless that has it. */
const char *host_health_find_fault(const Gantry__Host *h, const Gantry__DomainSpec *spec, const Gantry__Host *unless,
				   char buf[HOST_HEALTH_CHARS]);
/* Returns whether host_health_find_fault() finds one. */
bool host_health_has_fault(const Gantry__Host *h, const Gantry__DomainSpec *spec, const Gantry__Host *unless);
/* Returns whether the host should come last for any domain. Lacking a bridge that it does not need is no such fault. */
bool host_health_is_degraded(const Gantry__Host *h);

/* Returns whether a fault of the host is a reason to move the domain (NULL: any) away unasked. A network that is cut
 * off is none: the other hosts may be the ones on the wrong side. */
bool host_health_calls_for_evacuation(const Gantry__Host *h, const Gantry__DomainSpec *spec);

/* h may be NULL. */
bool host_health_is_on_probation(const Gantry__Host *h);
/* Returns for how long the host has to be online until its probation ends. */
uint64_t host_health_probation_ms(const struct model *m, const Gantry__Host *h);

struct model_apply;
/* Derives the condition from Host.lost_pools. A dead host keeps it until its next report. */
void model__update_lost_pools_condition(struct model_apply *a, Gantry__Host *h);
