/* Selects the part of the model that a client has requested, as far as it fits into one answer. Pure.
 * Limits: LIMIT_API_PAGE_BYTES, LIMIT_API_NAMES. */
#pragma once

#include "clusterd/core/model/model.h"
#include "clusterd/daemon/soft_state.h"
#include "proto/ctl.pb-c.h"

/* Returns the model and the hosts' reports about its items, without the hosts' long facts and without secrets,
 * except those of request->secrets_of. The caller fills in which host answers and whether it has a quorum, and frees
 * the result (gantry__ctl_model__free_unpacked). user: gets only what this user may see; NULL: root, who gets
 * everything. */
Gantry__CtlModel *model_build_paginated_reply(const struct model *m, const struct soft_state *soft,
					      const Gantry__CtlModelRequest *request, const Gantry__User *user);
