/* TLS connections to other clusterds, at most one to each. The API of the other side hands a connection over
 * (member_links_accept()). Messages of one loop iteration to a host are sent as one frame. There are two sets:
 *   - Between the members of the view, in addition to corosync. The host with the lower node id connects.
 *     clusterd/core/log/clog_normal.c explains their purpose, and what happens when one ends.
 *   - Between workers and members. The worker connects when the core says so (docs/internals/workers.md). */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "proto/model.pb-c.h"
#include "lib/rpc/rpc.h"

struct member_links;

struct member_links_callbacks {
	/* closed: the other side's process or kernel has ended the connection, so its host still runs. */
	void (*on_link)(void *data, uint32_t node_id, bool up, bool closed);
	void (*on_message)(void *data, uint32_t node_id, const uint8_t *message, size_t len);
};

struct member_links *member_links_new(uv_loop_t *loop, const struct member_links_callbacks *callbacks, void *data);
/* Connects to those of these members that have a higher node id and no connection, with a pause after failures. Call
 * this at each tick. */
void member_links_connect_missing(struct member_links *links, uint32_t own_id, const Gantry__ClusterModel *model,
				  const uint32_t *members, size_t n);
/* Connects this worker to a member. on_link reports a failure, too, perhaps before this returns. */
void member_links_connect_as_worker(struct member_links *links, uint32_t own_id, const Gantry__Host *member);
/* Ends or gives up the connection to this host. No callback follows. */
void member_links_disconnect_host(struct member_links *links, uint32_t node_id);
/* Takes ownership of a connection that another host has opened, and closes an older one to the same host. */
void member_links_accept(struct member_links *links, uint32_t node_id, struct rpc_conn *conn);
/* Makes the connection to this host, if there is one, end when its link dies and another of the host's links works.
 * Call this for an accepted connection, and when the links have changed. */
void member_links_watch(struct member_links *links, const Gantry__Host *host);
/* Does nothing if there is no connection, which on_link has reported. A message that may wait is sent with the next
 * one to that host, or after a millisecond for each five connections. */
void member_links_send(struct member_links *links, uint32_t node_id, const uint8_t *message, size_t len, bool may_wait);
/* Closes all connections, frees links, and then calls on_closed once. No other callback is called any more. */
void member_links_close(struct member_links *links, void (*on_closed)(void *data), void *data);
