/* Whether a planned machine would boot here. Reads its disks at the source, where it may still run. */
#pragma once

#include "clusterctl/import/takeover/source.h"

/* Adds an obstacle if it would not, or if that is unknown. Only errors of the connection (-ENOTCONN, -EINTR) are
 * errors. */
int boot_check_machine(struct source *s, struct machine *m);
