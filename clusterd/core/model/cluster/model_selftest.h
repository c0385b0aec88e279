/* The self-test of a cluster in the model: a task with a list of steps, which run one after another.
 *
 * The clusterd that receives SELFTEST_START plans the steps. The leader's host begins and ends each of them with
 * SELFTEST_ADVANCE (clusterd/core/manager/selftest.h), and the model does the work with the handlers of the ordinary
 * commands. Everything follows from the task, so another leader continues. The last step removes what the test has
 * created; it runs whatever has happened before, and ends only when nothing is left. */
#pragma once

#include "clusterd/core/model/model_internal.h"

#define ACTION(x) GANTRY__SELFTEST_ACTION__SELFTEST_ACTION_##x
#define SELFTEST(x) GANTRY__SELFTEST_STATE__SELFTEST_STATE_##x

/* Returns the position of the step that runs or comes next; n_steps: all have ended. */
size_t model_selftest_position(const Gantry__Selftest *t);
/* Returns the first step with this action, or NULL. */
const Gantry__SelftestStep *model_selftest_find_step(const Gantry__Selftest *t, Gantry__SelftestAction action);
/* Returns the pool of the guest's nth disk, from 0, or NULL. Disk n is "xvda" + n. */
const char *model_selftest_disk_pool(const Gantry__Selftest *t, size_t n);
/* Returns a volume of the test that still exists, or NULL. One that can be deleted now comes first. */
const Gantry__Volume *model_selftest_leftover_volume(const struct model *m, const Gantry__Selftest *t);
/* Returns whether a self-test has fenced the host, which the leader then switches on again. */
bool model_selftest_has_fenced(const struct model *m, const Gantry__Host *h);
/* Returns why a test must not switch the host off, and the remedy; or NULL. for_selftest: the self-test's own guest is
 * no obstacle. Owner: caller. */
char *model_describe_power_off_obstacle(const struct model *m, const Gantry__Host *h, bool for_selftest);
/* Skips all steps but those that restore the cluster. STATUS_CONSTRAINT: only these are left. */
int model__selftest_cancel(struct model_apply *a, Gantry__Task *task);
