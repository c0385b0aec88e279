/* Backups: DomainGoal.backup. QEMU keeps the disks as they are at one moment and exports them to gantry-backup, which
 * reads them and writes to the repository. The guest never waits for the repository. domain_backup.c has the order of
 * the steps. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "lib/base/paths.h"

/* With a UUID: the socket and pid file of a stopped domain's NBD server. The system disk may become read-only. */
#define OFFLINE_BACKUP_DIR_PREFIX PATH_RUN "/offline-backup-"

/* At a start that has its leases. Returns true if the domain runs nowhere and this host has to back it up: the start
 * continues (domain_launch) when that is done and recorded, unless the domain is to stay stopped. */
bool domain_backup_begin_if_offline(struct domain *d);
/* Whether the guest is paused for the moment of a backup, and is about to continue. */
bool domain_backup_pauses_guest(const struct domain *d);
/* Adds the figures that differ in each report. */
void domain_backup_report_progress(const struct domain *d, Gantry__DomainReport *report);
bool host_has_active_backup(const struct host *h);
