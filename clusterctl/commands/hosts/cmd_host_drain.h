/* Shared by `host drain` and `host empty`. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Lists the domains that cannot migrate, and why, before anything happens. */
int host_drain_predict(struct invocation *inv, const Gantry__CtlModel *m, const char *host,
		       const Gantry__HostDrain *how);
/* Lists the domains that a drain would save or shut down; their number in *ret_n. */
int host_drain_predict_stops(struct invocation *inv, const char *host, bool name_host, bool no_save, size_t *ret_n);
/* Asks the cluster to drain the host, and waits unless --no-wait. reason may be NULL. Returns the result of a command.
 */
int host_drain_run(struct invocation *inv, const char *host, const Gantry__HostDrain *how, const char *reason,
		   bool until_boot);
