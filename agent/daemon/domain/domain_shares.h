/* Serves a domain's shared directories (docs/admin/shares.md): a virtiofsd for each, which outlives the agent as QEMU
 * does, and ends with QEMU. It sees only its directory, which has to be below one of share_directories in host.yaml. */
#pragma once

#include "agent/daemon/domain/domain.h"

/* Starts them before QEMU; the run directory has to exist. -EINVAL: a share is invalid; -EACCES: this host does not
 * allow its path; otherwise the errno of open(2), or the errors of spawn_start() and pidfile_write(). */
int domain_shares_start_virtiofsd(struct domain *d, int log, struct err *err);
/* Ends those that are left, because QEMU never connected to them. */
void domain_shares_stop_virtiofsd(const struct domain *d);
/* Writes what this host has cached of the directories to their file systems, so that another host can continue the
 * paused guest. Calls cb once from the loop, with the domain and the errno of open(2) or syncfs(2). */
void domain_shares_flush(struct domain *d, storage_cb cb);
