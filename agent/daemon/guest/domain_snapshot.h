/* Snapshots of a domain's disks, as requested by DomainGoal.snapshot_work: by QEMU if the domain runs, all disks in one
 * transaction; otherwise by qemu-img before the start, under the domain's leases, and the domain starts only after the
 * cluster has recorded the result. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qmp.h"

/* At a start that has its leases. Returns true if there is work: the start continues (domain_launch) when that is done
 * and recorded. */
bool domain_snapshot_begin_offline_job(struct domain *d);
/* Takes a snapshot of all disks of a running or paused QEMU at once, with a copy of the firmware store; one with the
 * same tag is replaced. cb as for domain_job_send_qmp(). Fails like qmp_execute() or domain_firmware_read_nvram(). cb
 * also gets -EBUSY if the firmware store keeps changing. */
int domain_snapshot_take(struct domain *d, enum job_kind job, const char *tag, qmp_reply_cb cb);
