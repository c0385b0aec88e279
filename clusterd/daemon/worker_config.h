/* The file that makes a host a worker (PATH_WORKER). It has what a worker needs until it has the cluster's state:
 *
 *   node 4
 *   member 1 hostA 192.0.2.1,198.51.100.1
 *
 * `cluster join --worker` and a demotion create it, and role_controller.c keeps it current. Pure. */
#pragma once

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "proto/model.pb-c.h"

#define WORKER_FILE_MAX (64u << 10)

struct worker_file {
	uint32_t node_id;
	Gantry__Host **members; /* only node id, name, address and links */
	size_t n_members;
};

/* Appends the file of the worker with this node id. Returns the number of members in it. */
size_t worker_config_render(const Gantry__ClusterModel *s, uint32_t node_id, struct buf *out);
/* Parses the file. -EINVAL: the text names the line. Call worker_config_free() in any case. */
int worker_config_parse(const char *text, struct worker_file *ret, struct err *err);
void worker_config_free(struct worker_file *f);
