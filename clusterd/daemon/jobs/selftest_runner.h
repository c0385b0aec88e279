/* Drives the cluster's self-test on the leader's host: proposes what clusterd/core/manager/selftest.h decides, and
 * queries the fence devices. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct selftest_runner;

struct selftest_runner *selftest_runner_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends a query that runs; on_closed comes once. Free it when the node is closed. */
void selftest_runner_close(struct selftest_runner *k, void (*on_closed)(void *data), void *data);
void selftest_runner_free(struct selftest_runner *k);
/* Sets the plan of a client's command, whatever the client has put there. -ENOENT: this host does not have the guest's
 * file; -EIO: there are no random numbers. */
int selftest_runner_fill_plan(const struct model *m, Gantry__CmdSelftestStart *c, struct err *err);
