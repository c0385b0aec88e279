/* Keeps the files of this host in line with its role, and carries out a promotion or demotion. The worker's file
 * (worker_config.h) decides the role at each start. Writing or deleting it is the only step that changes the role, and
 * all others can be repeated, so a crash may come at any time.
 *
 *   demotion    write the file | start anew | delete the log and the keys, stop corosync
 *   promotion   fetch corosync's files, start corosync, wait for its ring | delete the file | start anew
 *
 * A promoted host goes on as a worker until its corosync has found the others. A demoted host that cannot write
 * the file writes it below /run instead, and is a provisional worker: it follows the members and keeps trying. Until it
 * succeeds it keeps all that a member has, with which it learns of its demotion again after a reboot. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"
#include "clusterd/daemon/worker_config.h"

struct role_controller;

/* Reads this host's role before the node starts: ret->node_id is 0 on a member. On a worker that is not provisional
 * it deletes the log and the CA's key. Call worker_config_free() in any case. -EINVAL: the worker's file is damaged.
 * Also fails like atomic_file_read() or atomic_file_delete(). */
int role_load_worker_and_purge_member_files(struct worker_file *ret, struct err *err);
/* Creates the controller of this host's role. on_changed: called once, when the role has changed. The caller then ends
 * all parts, and starts them anew. */
struct role_controller *role_controller_new(uv_loop_t *loop, struct cluster_node *node, void (*on_changed)(void *data),
					    void *data);
/* Returns why this host cannot take its new role, or NULL. Borrowed. */
const char *role_controller_failure_reason(const struct role_controller *k);
/* See controller_close(). */
void role_controller_close(struct role_controller *k, void (*on_closed)(void *data), void *data);
void role_controller_free(struct role_controller *k);
