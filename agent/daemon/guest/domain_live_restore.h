/* Live restores: disks that are filled from a backup while their guest runs (AgentGoals.fills). */
#pragma once

#include "agent/daemon/domain/domain.h"

/* At a start that has its leases. Returns true if disks have to be served to QEMU: the start continues (domain_launch)
 * when the repository has answered. */
bool domain_live_restore_prepare(struct domain *d);
/* Returns whether a disk is being restored, or QEMU still has the block job that restored it. The restore holds the job
 * slot for as long. False is certain only after block_jobs_ensure_queried(). */
bool domain_live_restore_is_active(const struct domain *d);
/* Returns whether the guest may stand still because its backup cannot be read. A restart would not help it. */
bool domain_live_restore_is_stalled(const struct domain *d);
/* Adds the disks that are complete, and with `changing` the progress of the others. */
void domain_live_restore_report(const struct host *h, Gantry__AgentReport *report, bool changing);
