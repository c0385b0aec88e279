/* Changes settings by reading, modifying and writing them, and tries again if somebody else has changed them in the
 * meantime. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Calls attempt(), which reads and writes, until it succeeds or fails for another reason than a concurrent change.
 * After too many tries it gives up. Fails with the errors of attempt(). */
int settings_write_with_retry(struct invocation *inv, int (*attempt)(struct invocation *inv));
/* Ends an attempt: sets the fence devices of a host, unless the cluster has changed since m was read. done: printed on
 * success. Fails like task_run(). */
int settings_propose_fence_devices(struct invocation *inv, const Gantry__CtlModel *m, Gantry__CmdFenceSet *body,
				   const char *done);
