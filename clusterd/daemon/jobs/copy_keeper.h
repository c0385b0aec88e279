/* Copies repositories to others while this host is the leader: when a user asks for it (TASK_KIND_REPOSITORY_COPY), and
 * regularly as Repository.copy says. gantry-backup does the work. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"
#include "proto/ctl.pb-c.h"

struct copy_keeper;

struct copy_keeper *copy_keeper_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void copy_keeper_close(struct copy_keeper *k, void (*on_closed)(void *data), void *data);
void copy_keeper_free(struct copy_keeper *k);

/* Adds the progress of tasks to what the host tells the others. It stays the keeper's. */
void copy_keeper_progress(const struct copy_keeper *k, Gantry__HostSoft *soft);
