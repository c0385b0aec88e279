/* Decides how a domain gets the QEMU that is installed on its host: in place, by a migration, or not at all. Commands,
 * dry runs and rolls use the same decision. Pure. */
#pragma once

#include "clusterd/core/manager/planner.h"

struct manager;

enum update_fallback {
	FALLBACK_NONE,
	FALLBACK_ONE_WAY,    /* to a host whose QEMU is at least as new */
	FALLBACK_ROUND_TRIP, /* to any host and back, with its affinity group */
};

/* Owner: caller. */
Gantry__PlanUpdate *manager_plan_live_update(const struct model *m, struct planner *p, const Gantry__Domain *d,
					     enum update_fallback fallback);
/* Answers PLAN_QUERY_LIVE_UPDATE and its variants for hosts. The domain or host must exist. */
void manager_predict_live_updates(const struct model *m, struct planner *p, const Gantry__CtlPlanRequest *request,
				  Gantry__CtlPlanned *planned);

/* Returns whether a live update of the roll has failed on the host. ret_why: which one, and why. */
bool manager__has_roll_update_failed(const struct model *m, const Gantry__Host *h, struct buf *ret_why);
/* Proposes the next updates of the roll's step UPDATE. Returns whether all that can be updated are. all_back: no domain
 * is on a round trip from this host. */
bool manager__update_host_domains(struct manager *mgr, const struct model *m, const Gantry__Host *h, bool all_back);
