/* The leader's housekeeping in the repositories of backups: it deletes what a plan does not keep any more, counts the
 * backups of a domain after each change, collects the garbage of each repository once a day, probes it each hour, and
 * verifies it. gantry-backup does the work; the model gets a report of each job. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct backup_controller;

struct backup_controller *backup_controller_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void backup_controller_close(struct backup_controller *k, void (*on_closed)(void *data), void *data);
void backup_controller_free(struct backup_controller *k);
