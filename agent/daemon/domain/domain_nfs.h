/* What the QEMUs with disks on NFS need from their host; see "NFS" in docs/internals/storage.md.
 *
 * Most servers accept only ports below 1024. A QEMU that is its own client cannot bind these once it has given up root.
 * So the host translates the source ports of its new connections. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Lets the running QEMU connect to the server of a disk that a change or a move is about to add. Fails like
 * nft_table_replace(). */
int domain_nfs_prepare_hotplug(struct domain *d, const Gantry__Disk *disk, struct err *err);
/* Keeps the translation in line with the domains, and helps killed QEMUs that wait for a dead mount to exit. */
void domain_nfs_reconcile_host(struct host *h);
