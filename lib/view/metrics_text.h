/* Metrics in OpenMetrics text format, for Prometheus and the textfile collector of node_exporter. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "proto/ctl.pb-c.h"

/* Appends all metrics from the model and the latest reports, up to the last line "# EOF". docs/admin/metrics.md lists
 * names and meanings. */
void metrics_render_prometheus(const Gantry__CtlModel *m, struct buf *out);
