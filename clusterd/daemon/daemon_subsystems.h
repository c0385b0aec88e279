/* Starts and stops the parts of clusterd: the member, the connection to the agent, the quorum device, the API. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"
#include "lib/base/hostconf.h"

struct daemon_parts;

/* Starts the parts of clusterd. conf must stay valid until the parts have stopped. If *ret is set, call
 * daemon_subsystems_stop() even after an error. Fails like role_load_worker_and_purge_member_files(),
 * cluster_node_new() or api_listen_unix(), with the remedy. restart: stop the parts and start them anew, because this
 * host has changed its role, or its full disk has space again. */
int daemon_subsystems_start(uv_loop_t *loop, const struct hostconf *conf, void (*restart)(void *data), void *data,
			    struct daemon_parts **ret, struct err *err);
/* Leaves the group, completes pending writes, frees everything, and then calls on_stopped once. */
void daemon_subsystems_stop(struct daemon_parts *parts, void (*on_stopped)(void *data), void *data);
