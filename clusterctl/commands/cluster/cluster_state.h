/* Plans with a cluster state from a file, without a cluster: the code is that of clusterd. */
#pragma once

#include "clusterctl/command.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Runs a query of the planner on an exported state. path: a file from `cluster export --state`, or "-" for stdin.
 * -EINVAL: the file is no state of a cluster. Also fails like cmd_read_file(), model_load_snapshot() or
 * explain_placement_query(). Owner of *ret: caller (gantry__ctl_planned__free_unpacked). */
int cluster_state_simulate_placement(const char *path, const Gantry__CtlPlanRequest *request, Gantry__CtlPlanned **ret,
				     struct err *err);
/* Reads the state for such a file, without secrets. Fails like ctl_call(). Owner of *ret: caller. */
int cluster_state_fetch(struct invocation *inv, Gantry__CtlModel **ret);
