/* Sends notifications while this host is the leader, or has no quorum. clusterd/core/manager/notices.h decides;
 * `clusterctl cluster verify` and gantry-notify do the slow work in processes of their own. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct notify_controller;

struct notify_controller *notify_controller_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void notify_controller_close(struct notify_controller *k, void (*on_closed)(void *data), void *data);
void notify_controller_free(struct notify_controller *k);
