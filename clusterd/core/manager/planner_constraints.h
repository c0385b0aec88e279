/* Constraints that only the model knows (pools, ISO images, CPUs, saved images), for all domains of a snapshot. Most
 * domains are alike and have none, so similar domains are examined only once. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "clusterd/core/sched/sched.h"

struct planner_constraints;

/* Sets `bars` and `n_bars` of all domains, which are as many as in the model; they live as long as what is returned. */
struct planner_constraints *planner_constraints_find(const struct model *m, struct sched_domain *domains);
struct planner_constraints *planner_constraints_free(struct planner_constraints *constraints);
/* Returns whether balancing leaves the domain where it is: it considers only those that can and may be moved now. */
bool planner_constraints_stays(const struct model *m, const Gantry__Domain *d, const struct sched_domain *s,
			       uint64_t wall_ms);
