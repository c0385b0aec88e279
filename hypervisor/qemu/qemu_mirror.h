/* Moves a running guest's disk to other storage (agent/daemon/guest/domain_mirror.h), as a sequence of QMP commands.
 * Pure. The disk's nodes have the same names before and afterwards (qemu_args.c); the copy's nodes have their own
 * names until then. Interrupted steps can be repeated. */
#pragma once

#include "hypervisor/qemu/qemu_plug.h"

#define QEMU_MIRROR_JOB "move" /* a domain has one at a time */

/* Plans the steps that mirror a disk to its new place. i: index in spec, which already has the disk's new place. speed:
 * bytes/s, 0: no limit. The last step starts the job. -EINVAL: the new place cannot be passed to QEMU. */
int qemu_mirror_plan_start(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host, uint64_t speed,
			   struct qemu_steps *ret, struct err *err);
/* Removes the copy's nodes, if there are any, and closes its file. */
void qemu_mirror_plan_close_target(const Gantry__Disk *disk, struct qemu_steps *ret);

/* The guest's device, according to qemu_mirror_get_drive_args(). */
enum qemu_drive_state {
	QEMU_DRIVE_ATTACHED,
	QEMU_DRIVE_DETACHED,  /* a pivot was interrupted: its node is not the disk */
	QEMU_DRIVE_UNPLUGGED, /* the guest has released it: only the nodes are left */
};

/* Switches the paused guest from the old place to the copy. host->uefi_vars: the new place of the UEFI variables, or
 * NULL if they do not move. -EINVAL: the new place cannot be passed to QEMU. */
int qemu_mirror_plan_pivot(const Gantry__DomainSpec *spec, size_t i, const struct qemu_args_host *host,
			   enum qemu_drive_state drive, struct qemu_steps *ret, struct err *err);
/* Returns the arguments of qom-get for the name of the node that the guest's device uses. */
json_t *qemu_mirror_get_drive_args(const Gantry__Disk *disk);
bool qemu_mirror_is_disk_block_node(const Gantry__Disk *disk, const char *node);
