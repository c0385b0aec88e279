/* On the leader: asks other clusters what the migrations to them need (peer_next_migration_request_type()), until the
 * answers are in the log. It keeps nothing that the next leader would need. */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct peer_controller;

struct peer_controller *peer_controller_new(uv_loop_t *loop, struct cluster_node *node);
/* Ends its requests, and calls on_closed once. */
void peer_controller_close(struct peer_controller *k, void (*on_closed)(void *data), void *data);
/* Frees the controller, only after the node is closed. */
void peer_controller_free(struct peer_controller *k);
