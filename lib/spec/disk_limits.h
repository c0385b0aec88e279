/* The limits of a disk (DiskLimits) as users write them: "iops=500,bps=50M,bps-burst=200M". The keys are the names of
 * the fields, with '-' for '_'. Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/domain.pb-c.h"

bool disk_limits_is_option_name(const char *key);
/* Sets one of them; *limits is created if it is NULL, and stays NULL for a value of 0. -EINVAL: the text names the key.
 */
int disk_limits_set_option(Gantry__DiskLimits **limits, const char *key, const char *value, struct err *err);
/* Returns them as disk_limits_set_option() reads them, joined by commas; "" for NULL. Owner: caller. */
char *disk_limits_to_string(const Gantry__DiskLimits *limits);
/* Checks that QEMU takes the limits of this disk. -EINVAL: the text does not name the disk. */
int disk_limits_check(const Gantry__Disk *disk, struct err *err);
