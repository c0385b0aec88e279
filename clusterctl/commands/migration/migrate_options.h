/* Reads the options of `migrate`. Pure. */
#pragma once

#include "clusterctl/command.h"
#include "proto/model.pb-c.h"

/* Fills *ret without allocating. -EINVAL, status 64: an invalid value, or options that exclude each other. */
int migrate_options_read(const struct invocation *inv, Gantry__MigrationOptions *ret, struct err *err);
