/* The devices of the hosts in the planner's snapshot. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "clusterd/core/sched/sched.h"

/* Adds how many devices of each kind the hosts have, and which ones the domains need. newcomer: the domain after those
 * of the model, or NULL. Returns the memory that the domains point into, or NULL; the caller frees it. */
uint8_t *planner_devices_add_passthrough(const struct model *m, const Gantry__Domain *newcomer,
					 struct sched_cluster *cluster, struct sched_host *hosts,
					 struct sched_domain *domains);
