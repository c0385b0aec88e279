/* Starts a domain from a saved image: its QEMU waits for a stream, each chunk of the file is checked before QEMU gets
 * it, and the guest resumes only after the end of the file was valid and the cluster has recorded that the image is
 * used. A failure before that ends the start; the file is unchanged. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Before QEMU starts: plans a restore if the goal has an image for this generation that is not used yet. */
void domain_restore_plan_from_save_file(struct domain *d);
/* Begins the restore when QEMU is up and waits. */
void domain_restore_begin(struct domain *d);
void domain_restore_report(const struct domain *d, Gantry__AgentReport *report, bool changing);
