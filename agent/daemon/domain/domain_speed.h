/* How this host carries out the I/O of its guests (docs/admin/performance.md). No guest sees these choices, so each
 * side of a migration makes its own. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "qemu/qemu_args.h"

/* Whether the domain runs without KVM. */
bool domain_speed_emulated(const struct domain *d);
/* Chooses for a disk whose uri and `filled` are set. */
void domain_speed_disk(const struct domain *d, const Gantry__Disk *disk, struct qemu_args_disk *choice);
/* Whether the domain's virtio cards get vhost-net. */
bool domain_speed_vhost(const struct domain *d);
