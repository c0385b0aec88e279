/* Balancing for users: the moves of a policy with their effect, why there are none, and past moves. Pure. */
#pragma once

#include "clusterd/core/manager/planner.h"

/* Fills in `steps`, `waits` and `balance`. A step's `after` names only what it depends on, whatever balance-at-once is.
 * policy: a valid one; by default the cluster's, or `even` if that is `off`. The planner keeps this policy. Returns 0
 * or -ENOMEM. */
int explain_balance(const struct model *m, struct planner *p, const struct planner_loads *loads,
		    Gantry__BalancePolicy policy, Gantry__CtlPlanned *planned);
