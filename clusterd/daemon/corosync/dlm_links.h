/* dlm has connections of its own. dlm_controld gives the kernel their protocol and this host's addresses once, when it
 * starts, so they can differ from the cluster's links. */
#pragma once

#include "lib/base/corosync_conf.h"
#include "lib/base/err.h"

#define DLM_CONFIGFS "/sys/kernel/config/dlm/cluster"

/* Checks that dlm uses the links of this host. directory: DLM_CONFIGFS. Returns 0 also if dlm does not run.
 * -ESTALE: it has other addresses; -EPROTONOSUPPORT: it cannot use all of them. Blocks. */
int dlm_links_check(const char *directory, const struct corosync_node *own, struct err *err);
