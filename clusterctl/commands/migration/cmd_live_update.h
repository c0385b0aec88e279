/* What `cluster roll --live-update` shares with `live-update`. */
#pragma once

#include "clusterctl/command.h"

/* Prints how a roll would update each domain of these hosts. Returns 113 if any cannot be updated. Fails like
 * ctl_call() or output_table_print_and_free(). */
int live_update_print_roll_plan(struct invocation *inv, const char *const *hosts, size_t n);
