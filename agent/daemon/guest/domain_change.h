/* Changes to a running domain: its memory, vCPUs, disks, NICs and ISO images follow the goal's specification.
 * agent/core/domain_diff.h finds the differences; they are resolved one at a time, by QMP. Where the guest has to
 * cooperate (to release memory, a vCPU or a disk, to unlock a drive) it has CHANGE_GUEST_MS. A change that fails is
 * undone, and the error is the result of the goal's task. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Before the guest's first instruction: sets the balloon to the memory that the guest should not have. */
void domain_set_initial_balloon(struct domain *d);
