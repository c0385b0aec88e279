/* The corosync.conf that the model calls for, and how a running corosync gets there (docs/internals/links.md). Pure. */
#pragma once

#include <stdint.h>

#include "clusterd/core/model/model.h"
#include "lib/base/buf.h"
#include "lib/base/corosync_conf.h"
#include "lib/base/err.h"

/* Returns the members of the model with their addresses, and its revision. */
void corosync_config_nodes_of_model(const struct model *m, struct corosync_nodes *ret);
/* The same for a list of hosts, without a revision. */
void corosync_config_nodes_of_hosts(Gantry__Host *const *hosts, size_t n, struct corosync_nodes *ret);
/* Returns a host with the node's ID, name and addresses. Owner: caller. */
Gantry__Host *corosync_config_host_of_node(const struct corosync_node *node);
/* Creates the file for these nodes in the empty `out`. old: its current text, or NULL if there is none. A text that
 * needs no other change keeps its revision. -EINVAL: as in corosync_conf_render() and corosync_conf_update(). */
int corosync_config_render(const char *cluster, const struct corosync_nodes *nodes, const char *old, struct buf *out,
			   struct err *err);
/* Returns whether an administrator has changed nodes of the file, and then appends the first difference to `what`. */
bool corosync_config_find_edit(const struct corosync_nodes *file, const struct corosync_nodes *wanted,
			       struct buf *what);

/* What a running corosync uses. */
struct corosync_status {
	struct corosync_nodes nodes;
	/* The other nodes in the ring, and a bit for each link to them that works. */
	struct corosync_peer {
		uint32_t node_id;
		unsigned connected;
	} peers[LIMIT_MEMBERS];
	size_t n_peers;
};

/* A reload adds and removes nodes and links, but fails if an address has changed. */
enum corosync_step {
	COROSYNC_STEP_RELOAD,
	COROSYNC_STEP_DROP_LINKS, /* first reload without the links that change: another one carries the ring */
	COROSYNC_STEP_DROP_NODES, /* first reload without the nodes that change: they are not in the ring */
	COROSYNC_STEP_RESTART,	  /* this host's address on the only link changes */
	COROSYNC_STEP_WAIT,
};

/* Returns the next step from `running` to `wanted`. For DROP_LINKS and DROP_NODES, *ret_interim has the nodes of the
 * first reload. For WAIT it appends the reason to `why`. */
enum corosync_step corosync_config_next_step(const struct corosync_status *running, const struct corosync_nodes *wanted,
					     uint32_t own_id, struct corosync_nodes *ret_interim, struct buf *why);
