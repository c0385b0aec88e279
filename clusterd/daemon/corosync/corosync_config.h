/* Keeps corosync.conf in line with the model: every member rewrites its own file when hosts are added or removed,
 * and reloads it (lib/base/corosync_conf.h says what is preserved). Only the nodes are read from the file. The caller
 * frees a corosync_seen. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "clusterd/core/model/model.h"
#include "lib/base/buf.h"
#include "lib/base/err.h"

struct corosync_seen_node {
	uint32_t node_id;
	char *name, *address;
};

struct corosync_seen {
	struct corosync_seen_node *nodes;
	size_t n_nodes;
};

#define COROSYNC_CONF_MAX (256u << 10)

/* Reads corosync.conf. -ENOENT: there is no file. Also fails like atomic_file_read(). */
int corosync_config_read(const char *path, struct corosync_seen *ret, struct err *err);
void corosync_config_parse(const char *text, struct corosync_seen *ret);
void corosync_parsed_config_free(struct corosync_seen *seen);
/* Returns the node with this name, or else the one with this address, or else NULL. */
const struct corosync_seen_node *corosync_parsed_config_find_node(const struct corosync_seen *seen, const char *name,
								  const char *address);

/* Creates the file for the hosts of the model. old: its current text, or NULL if there is none. -EINVAL: as in
 * corosync_conf_render() and corosync_conf_update(). */
int corosync_config_render(const struct model *m, const char *old, struct buf *out, struct err *err);

struct corosync_config;
struct corosync_config *corosync_config_new(uv_loop_t *loop, const char *path, const char *own_host);
void corosync_config_free(struct corosync_config *cc);
/* Call this with the node ids of each new ring. A reload waits up to 10 s for demoted hosts to leave the ring. */
void corosync_config_on_ring(struct corosync_config *cc, const struct model *m, const uint32_t *nodes, size_t n);
/* Call this when the model may have changed. Rewrites and reloads the file if it names other hosts than the model. A
 * host that is no longer in the model keeps its file. Logs changes and errors; the next call repeats what has
 * failed. */
void corosync_config_update_from_model(struct corosync_config *cc, const struct model *m);
