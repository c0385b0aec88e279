/* Tests whether this host can use a pool that the cluster does not have yet. The clusterd of this host requests it
 * before the pool is added. */
#pragma once

#include "agent/daemon/domain/client.h"

/* Answers with a PoolReport, or an error, when the pool has answered or its time is over. One test for each client:
 * -EBUSY. -EINVAL: the pool has no name; -EPERM: a remote client tests a new pool. Also fails like
 * storage_pool_inspect(). */
int pool_task_probe_pool(struct client *c, const Gantry__PoolCheck *check, struct err *err);
