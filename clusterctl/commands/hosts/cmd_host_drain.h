/* The part of `host drain` that `cluster roll` uses. */
#pragma once

#include "clusterctl/command.h"

/* Lists the domains that a drain would save or shut down, and adds their number to *ret_n. Errors: as
 * cmd_query_planner(). Fails like ctl_call(). */
int host_drain_predict_stops(struct invocation *inv, const char *host, size_t *ret_n);
