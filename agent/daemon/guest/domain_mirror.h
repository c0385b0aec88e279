/* Moves a disk of a running domain to another pool: DomainGoal.volume_move. domain_mirror.c explains why the domain can
 * never get the wrong volume. One disk at a time; no other operation on the domain begins meanwhile. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Whether the guest is paused until the cluster has decided which volume is its disk. */
bool domain_mirror_pauses_guest(const struct domain *d);
/* Whether this host has the volume open, or may have. */
bool host_domains_use_volume(const struct host *h, const Gantry__Volume *v);
void domain_mirror_report(const struct domain *d, Gantry__DomainReport *report);
void domain_mirror_report_progress(const struct host *h, Gantry__AgentReport *report, bool changing);
bool host_has_active_disk_mirror(const struct host *h);
