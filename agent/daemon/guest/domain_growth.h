/* Extends the devices below a domain's qcow2 images before its guest has filled them (agent/core/disk_growth.h). QEMU
 * reports once when a write passes a threshold, and forgets the threshold in a migration; so all disks are checked
 * whenever something may have changed, and every POLL_MS. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Requests a check at the next pass: a write has passed a threshold, or QEMU may have none. */
void domain_growth_recheck_thin_disks(struct domain *d);
