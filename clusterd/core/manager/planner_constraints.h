/* Constraints that only the model knows (pools, ISO images, CPUs, saved images), for all domains of a snapshot. Most
 * domains are alike and have none, so similar domains are examined only once, and only for the hosts that
 * somebody asks about. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "clusterd/core/sched/sched.h"

struct planner_constraints;

/* Valid until the model changes. */
struct planner_constraints *planner_constraints_new(const struct model *m);
/* As sched_constraint_fn; positions are those of the model. */
bool planner_constraints_forbid_host(struct planner_constraints *all, size_t domain, size_t host, bool runs, char *why,
				     size_t size);
struct planner_constraints *planner_constraints_free(struct planner_constraints *constraints);
/* Returns whether balancing leaves the domain where it is: it considers only those that can and may be moved now. */
bool planner_constraints_is_vm_pinned(const struct model *m, const Gantry__Domain *d, const struct sched_domain *s,
				      uint64_t wall_ms);
/* Returns the domain's sched_domain.alike. */
uint32_t planner_constraints_domain_class(const struct planner_constraints *all, size_t domain);
