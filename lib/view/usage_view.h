/* The usage history as users see it: averages and rates instead of sums (docs/admin/usage.md). Pure. */
#pragma once

#include <jansson.h>

#include "lib/cluster/usage.h"
#include "lib/base/err.h"

/* A figure is factor * sum[of] / sum[per], or factor * sum[of] if both are the same. */
struct usage_metric {
	const char *key, *description;
	enum usage_sum of, per;
	double factor;
};
extern const struct usage_metric usage_figures[]; /* the last one has no key */

/* Reads how far back a user asks: "90m", "1d". -EINVAL: the text names `what`. */
int usage_view_parse_since(const char *what, const char *text, uint64_t *ret_s, struct err *err);
/* Returns a history: step_s, note, and the lists time_ms and one for each figure, with an item for each step. What was
 * not measured is null. Owner: caller. */
json_t *usage_view_history_json(const Gantry__CtlUsage *usage);
/* Returns totals: since_ms, note, and the lists hosts and domains of those that were measured, the busiest first.
 * Owner: caller. */
json_t *usage_view_totals_json(const Gantry__CtlUsage *usage);
