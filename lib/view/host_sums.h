/* Sums over the domains of each host, in one pass over the domains. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "proto/ctl.pb-c.h"

/* A prediction copies the whole state. So all of them together may handle about so many domains. */
#define HOST_SUMS_PREDICTED_DOMAINS 200000
#define HOST_SUMS_OVERVIEW_DOMAINS 5000 /* the same for the overview, which clusterd makes in one go */

struct host_sum {
	size_t domains;
	uint64_t ha_memory_bytes;
};

/* Returns one sum for each of m->model->hosts. Owner: caller. */
struct host_sum *host_sums_of_domain_resources(const Gantry__CtlModel *m);
/* Returns for each of m->model->hosts whether `cluster verify` and `ha status` predict its failure. They do for all
 * hosts that are online; but in a large cluster only for the members and for the workers whose HA domains have the most
 * memory. Owner: caller. */
bool *host_sums_pick_failures_to_simulate(const Gantry__CtlModel *m);
/* The same for the overview: in a large cluster only the fullest hosts, and in a very large one none.
 * Owner: caller. */
bool *host_sums_pick_worst_failures(const Gantry__CtlModel *m);
