/* Live updates in the model (docs/admin/live-update.md). One is a task on a running domain, whose host, generation and
 * leases stay. So the cluster has nothing to commit: the agent alone decides which QEMU continues. Pure. */
#pragma once

#include "clusterd/core/model/model.h"

struct model_apply;

/* Returns whether the domain's QEMU can be replaced on its host: STATUS_OK, STATUS_RETRY if other work has to end
 * first, or STATUS_CONSTRAINT. ret_why gets the reason and the remedy; they refer to the domain as "it". */
Gantry__Status live_update_check(const struct model *m, const Gantry__Domain *d, char ret_why[ERR_TEXT_MAX]);
/* Returns whether the domain has a QEMU from before the roll's present step. Its version does not matter: a fix may be
 * in one of its libraries. */
bool live_update_is_due_in_roll(const Gantry__Roll *roll, const Gantry__Domain *d);
/* Returns the live update that the domain's agent has to carry out; NULL if it has none, or that is still queued. */
Gantry__Task *live_update_active_task(const struct model *m, const Gantry__Domain *d);

/* The functions of struct task_kind. */
void model__live_update_ended(struct model_apply *a, Gantry__Task *task, Gantry__Domain *d);
/* Cannot fail. */
int model__live_update_cancel(struct model_apply *a, Gantry__Task *task);
