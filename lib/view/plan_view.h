/* The planner's answers (CtlPlan) for users and programs. Pure. */
#pragma once

#include <jansson.h>

#include "proto/ctl.pb-c.h"

struct plan_sum {
	size_t starts;	    /* HA domains that restart on another host */
	size_t no_capacity; /* HA domains without enough capacity */
	size_t bound;	    /* HA domains that no other host can run */
	size_t no_quorum;   /* HA domains that are stopped or not started because the quorum is lost */
	size_t unfenced;    /* HA domains whose host cannot be fenced */
	size_t down;	    /* not HA: not restarted automatically */
};

/* Returns the domain of a move (borrowed from m), or NULL. */
const Gantry__Domain *plan_find_failover_domain(const Gantry__CtlModel *m, const Gantry__PlanMove *move);
/* Returns whether an HA domain runs now and would not run afterwards. */
bool plan_failover_lacks_capacity(const Gantry__CtlModel *m, const Gantry__PlanMove *move);
struct plan_sum plan_count_failover_outcomes(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan);
/* Returns whether the remaining hosts may start domains: they have the quorum, or they are half of the voters, which
 * are enough once the others are confirmed off. */
bool plan_survivors_can_start_domains(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan, const char *const *failed,
				      size_t n);
/* {failed, quorate, quorum_text, moves: [...], notes, starts, no_capacity, bound, no_quorum, unfenced}. New reference.
 */
json_t *plan_failover_to_json(const Gantry__CtlModel *m, const Gantry__CtlPlan *plan, const char *const *failed,
			      size_t n);
