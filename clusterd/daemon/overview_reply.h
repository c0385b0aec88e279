/* Answers a request for the overview (lib/view/overview.h) from the model in place, without sending it anywhere. Pure.
 */
#pragma once

#include "clusterd/core/model/model.h"
#include "clusterd/daemon/soft_state.h"
#include "proto/ctl.pb-c.h"

/* user: gets only what this user may see; NULL: root. Owner: caller (gantry__overview__free_unpacked). */
Gantry__Overview *overview_reply_build(const struct model *m, const struct soft_state *soft,
				       const Gantry__CtlStatus *status, const Gantry__User *user, uint64_t wall_ms);
