/* Syncs repositories to others while this host is the leader: when a user asks for it (TASK_KIND_REPOSITORY_SYNC), and
 * regularly as Repository.sync says. gantry-backup does the work. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"
#include "proto/ctl.pb-c.h"

struct repo_syncer;

struct repo_syncer *repo_syncer_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void repo_syncer_close(struct repo_syncer *k, void (*on_closed)(void *data), void *data);
void repo_syncer_free(struct repo_syncer *k);

/* Adds the progress of tasks to what the host tells the others. It stays the syncer's. */
void repo_syncer_progress(const struct repo_syncer *k, Gantry__HostSoft *soft);
