/* What a worker may do without a user's token: it speaks only for itself, as a kubelet does under Kubernetes' Node
 * authorizer and NodeRestriction. Whatever access_worker.c does not list is denied. Pure. */
#pragma once

#include "clusterd/core/model/model.h"
#include "proto/ctl.pb-c.h"

/* Returns whether a member takes this command from the worker. */
bool access_worker_may_propose(const struct model *m, const Gantry__Host *worker, const Gantry__Command *c);
/* Returns whether another host's clusterd answers this request of a worker. */
bool access_worker_may_request(const Gantry__CtlMessage *request);
/* Returns whether the worker's own clusterd answers this request of root. This protects nothing. It only gives a clear
 * error for what other hosts would refuse, or what needs a secret. */
bool access_worker_serves_root(const struct model *m, const char *worker, const Gantry__CtlMessage *request);
