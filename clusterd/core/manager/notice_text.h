/* The words of notifications. Pure. Owner of each notice: caller. */
#pragma once

#include "clusterd/core/model/model.h"

/* Returns whether the event is worth a notification. States are not: `cluster verify` finds those. */
bool notice_text_is_notifiable_event(const Gantry__Event *e);
/* Returns the notice about what the command has, and about the events that have not been told. */
Gantry__Notice *notice_text_build_notification(const struct model *m, const Gantry__CmdNotifyQueue *c);
/* Returns the notice of a host that has no quorum. state: node_state_text(). */
Gantry__Notice *notice_text_no_quorum(const char *host, const char *state);
/* Returns the notice of `clusterctl notify test`. */
Gantry__Notice *notice_text_test_notification(const char *host, const char *target);
