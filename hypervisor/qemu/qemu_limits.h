/* The limits of a disk in QEMU. They belong to the guest's device, so backups and moves are not slowed down, and they
 * stay when its nodes are replaced. No argument sets them and no migration carries them: each QEMU is told before its
 * guest runs. Pure. */
#pragma once

#include <jansson.h>

#include "proto/domain.pb-c.h"

#define QEMU_LIMITS_COMMAND "block_set_io_throttle"

/* Returns the arguments of that command; for a disk without limits they remove all. Owner: caller. */
json_t *qemu_io_throttle_args(const Gantry__DomainSpec *spec, const Gantry__Disk *disk);
