/* Predicts the leader's decisions by running its code on a copy of the model. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "lib/base/err.h"
#include "proto/ctl.pb-c.h"

/* Predicts what happens if these hosts fail now and are confirmed dead: a move for each of their domains, and for each
 * other domain that must free capacity. failed: names. The caller owns *ret (gantry__ctl_plan__free_unpacked). Returns
 * -ENOENT for an unknown host. */
int whatif_fail_hosts(const struct model *m, char *const *failed, size_t n, Gantry__CtlPlan **ret, struct err *err);
/* The same at this time of the wall clock, which decides how old asynchronous replicas are. For whatif_fail_hosts()
 * they are new. Fails like whatif_fail_hosts(). */
int whatif_fail_hosts_at_time(const struct model *m, uint64_t wall_ms, char *const *failed, size_t n,
			      Gantry__CtlPlan **ret, struct err *err);
