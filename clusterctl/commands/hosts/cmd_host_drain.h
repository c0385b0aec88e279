/* The part of `host drain` that `cluster roll` uses. */
#pragma once

#include "clusterctl/command.h"

/* Lists the domains that a drain would save or shut down, and adds their number to *ret_n. Errors: as
 * cmd_query_placement_planner(). Fails like ctl_call(). */
int host_drain_list_domains_to_stop(struct invocation *inv, const char *host, size_t *ret_n);
