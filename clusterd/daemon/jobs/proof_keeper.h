/* Restores the backup that is to be tried for a promise, on the leader's host: gantry-backup shows what is in the
 * backup, and this proposes its restore. clusterd/core/model/backups/model_proofs.c has the other steps. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct proof_keeper;

struct proof_keeper *proof_keeper_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void proof_keeper_close(struct proof_keeper *k, void (*on_closed)(void *data), void *data);
void proof_keeper_free(struct proof_keeper *k);
