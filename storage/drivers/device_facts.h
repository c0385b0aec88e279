/* What `pool check` finds for the devices of a volume group. Blocks: call it in the thread pool. */
#pragma once

#include "lib/base/err.h"
#include "proto/agent.pb-c.h"

/* Fills in d by its name: the identity of the disk, and whether d is only one of several paths to it. facts: whether
 * requests fail when all paths are gone. */
void device_read_wwid_and_multipath(Gantry__PoolDevice *d, Gantry__PoolFacts *facts);
/* Checks that a disk is empty. -ENOTBLK: it is no block device; -EEXIST: it has content. Also fails like
 * command_run_get_first_line(). */
int device_check_disk_empty(const char *device, struct err *err);
