/* Keeps this host's ca.crt and host.crt as the model wants them, and reports them. On the leader it also records the
 * first CA and retires earlier ones (docs/internals/certificates.md). */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"

struct cert_controller;

struct cert_controller *cert_controller_new(uv_loop_t *loop, struct cluster_node *node);
/* See controller_close(). */
void cert_controller_close(struct cert_controller *k, void (*on_closed)(void *data), void *data);
/* Call this after the node is closed. */
void cert_controller_free(struct cert_controller *k);
/* Writes the keys of the hosts at once if they have changed (lib/rpc/host_keys.h). */
void cert_controller_model_changed(struct cert_controller *k);
