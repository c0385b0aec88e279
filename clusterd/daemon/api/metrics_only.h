/* Reduces an answer to what /metrics shows, for users who may only read metrics. Pure. */
#pragma once

#include "proto/ctl.pb-c.h"

/* Removes everything that metrics_render_prometheus() does not show (lib/view/metrics_text.h). */
void metrics_strip_unused_fields(Gantry__CtlModel *m);
/* Returns whether metrics use items of this kind. */
bool metrics_uses_object_kind(Gantry__ModelKind kind);
