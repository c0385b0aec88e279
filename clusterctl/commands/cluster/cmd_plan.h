/* What the commands that ask the planner share. */
#pragma once

#include "clusterctl/command.h"
#include "proto/ctl.pb-c.h"

/* Asks the cluster's planner, or with --state plans from that file. Fails like ctl_call() or
 * cluster_state_simulate_placement(). Owner of *ret: caller. */
int cmd_plan_query(struct invocation *inv, Gantry__CtlPlanRequest *request, Gantry__CtlPlanned **ret);
