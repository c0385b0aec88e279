/* Describes the self-test of a cluster as text. Pure. The caller owns all results. */
#pragma once

#include "proto/model.pb-c.h"

/* Returns "ok       migrate to hostB: from hostA (1.2 s, downtime 31 ms)". */
char *selftest_view_step_line(const Gantry__SelftestStep *s);
/* Returns "the self-test has passed: 14 steps in 21 s, 2 skipped; ...", for a task that is done. */
char *selftest_view_summary(const Gantry__Task *task);
