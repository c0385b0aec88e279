/* The planner's answers with their reasons, for users. Pure. */
#pragma once

#include "clusterd/core/manager/planner.h"
#include "clusterd/core/model/model.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Information besides the model. */
struct explain_by {
	struct planner_loads loads;
	uint64_t wall_ms;
};

/* Answers without changing anything. The caller owns *ret (gantry__ctl_planned__free_unpacked). Returns -ENOENT if the
 * domain or host does not exist; a domain or host mode that the real command would refuse is refused, too, with the
 * errors of model_dry_run(). */
int explain_placement_query(const struct model *m, const struct explain_by *by, const Gantry__CtlPlanRequest *request,
			    Gantry__CtlPlanned **ret, struct err *err);
