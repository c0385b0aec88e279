/* The leases of a domain's volumes, as its life requests them; the results are events of the domain. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Takes the leases of the domain's generation. The guest must not run before the result. */
void domain_leases_acquire_disks(struct domain *d);
/* Takes back the leases that were offered to a destination. */
void domain_leases_reclaim_disks(struct domain *d);
/* Gives the leases up. drop: the records belong to another generation, and are left unchanged. */
void domain_leases_release_disks(struct domain *d, bool drop);
