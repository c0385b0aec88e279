/* Asks the fence devices of each host for its status when they have been set, and then every hour. The leader's host
 * does that, because it would have to use them. Failures become conditions of the host. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct fence_monitor;

struct fence_monitor *fence_monitor_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends the queries that run; on_closed comes once. Free it when the node is closed. */
void fence_monitor_close(struct fence_monitor *k, void (*on_closed)(void *data), void *data);
void fence_monitor_free(struct fence_monitor *k);
