/* The memory that the cluster counts for a domain (docs/admin/scheduling.md). Placement, the checks of migrations, the
 * HA reserve and the free memory of hosts all use these functions. */
#pragma once

#include "clusterd/core/model/model.h"

/* Returns what the guest can use: `maxmem`, or `memory` once its balloon has obeyed (Domain.ballooned). */
uint64_t memory_demand_of_guest(const struct model *m, const Gantry__DomainSpec *spec, bool ballooned);
/* Returns what hosts with counts_overhead add. That of a guest in huge pages is left to the host's reserve. */
uint64_t memory_demand_overhead(const Gantry__DomainSpec *spec);
/* Returns the sum of both on this host, in the domain's page size. A start has no balloon yet. */
uint64_t memory_demand_on_host(const struct model *m, const Gantry__Host *h, const Gantry__DomainSpec *spec,
			       bool ballooned);
/* Returns what Domain.ballooned is if the balloon leaves so much to the guest; 0: that is not known. */
bool memory_demand_is_ballooned(const struct model *m, const Gantry__Domain *d, uint64_t balloon_bytes);
/* Returns whether a domain that restarts would rather be smaller than wait: it can have its size before pending edits,
 * or else a maxmem that is its `memory`. */
bool memory_demand_can_fall_back(const struct model *m, const Gantry__Domain *d);
