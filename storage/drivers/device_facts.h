/* What `pool check` finds for the devices of a volume group. Blocks: call it in the thread pool. */
#pragma once

#include "lib/base/err.h"
#include "proto/agent.pb-c.h"

/* Fills in d by its name: the identity of the disk, and whether d is only one of several paths to it. facts: whether
 * requests fail when all paths are gone. */
void device_facts(Gantry__PoolDevice *d, Gantry__PoolFacts *facts);
/* Refuses what is not a block device, or has content. */
int device_check_empty(const char *device, struct err *err);
