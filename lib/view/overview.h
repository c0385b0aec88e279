/* The cluster at a glance, for `clusterctl status` and the console's first page (docs/admin/status.md). Pure. */
#pragma once

#include "lib/view/cluster_verify.h"

#define OVERVIEW_FINDINGS_MAX 500
#define OVERVIEW_TASKS_MAX 20

/* in->m has what the user may see. If that is not `cluster` itself, the result is only about its domains and tasks;
 * `cluster` then tells which of them are on a host that is down. Owner: caller (gantry__overview__free_unpacked). */
Gantry__Overview *overview_build(const struct verify_input *in, const Gantry__CtlModel *cluster);
