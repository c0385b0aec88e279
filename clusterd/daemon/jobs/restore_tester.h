/* Restores the backup that is to be tested for a recovery objective, on the leader's host: gantry-backup shows what is
 * in the backup, and this proposes its restore. clusterd/core/model/backups/model_restore_tests.c has the other steps.
 */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct restore_tester;

struct restore_tester *restore_tester_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends running jobs; on_closed comes once. Free it when the node is closed. */
void restore_tester_close(struct restore_tester *k, void (*on_closed)(void *data), void *data);
void restore_tester_free(struct restore_tester *k);
