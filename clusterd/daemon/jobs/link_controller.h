/* Keeps corosync and host.yaml in line with the hosts' addresses in the model, and reports the state of this host's
 * cluster links (docs/internals/links.md). */
#pragma once

#include <uv.h>

#include "clusterd/daemon/cluster_node.h"
#include "lib/base/hostconf.h"

struct link_controller;

/* conf: the settings that clusterd has started with; borrowed. */
struct link_controller *link_controller_new(uv_loop_t *loop, struct cluster_node *node, const struct hostconf *conf);
/* Returns an address that this host should have and lacks, or NULL. Works without a quorum. Borrowed. */
const char *link_controller_missing_address(const struct link_controller *k);
/* See controller_close(). */
void link_controller_close(struct link_controller *k, void (*on_closed)(void *data), void *data);
void link_controller_free(struct link_controller *k);
