/* Sends notifications while this host is the leader, or has no quorum. clusterd/core/manager/notices.h decides;
 * `clusterctl cluster verify` and gantry-notify do the slow work in processes of their own. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct notify_keeper;

struct notify_keeper *notify_keeper_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void notify_keeper_close(struct notify_keeper *k, void (*on_closed)(void *data), void *data);
void notify_keeper_free(struct notify_keeper *k);
