/* How this host carries out the I/O of its guests (docs/admin/performance.md). No guest sees these choices, so each
 * side of a migration makes its own. */
#pragma once

#include "agent/daemon/domain/domain.h"
#include "hypervisor/qemu/qemu_args.h"

/* Chooses for a disk whose uri and `filled` are set. */
void domain_tuning_for_disk(const struct domain *d, const Gantry__Disk *disk, struct qemu_args_disk *choice);
/* Returns the choices for the domain's NICs, without an ifname. Logs if vhost-net is wanted and missing. */
struct qemu_args_nic domain_tuning_for_nic(const struct domain *d);
