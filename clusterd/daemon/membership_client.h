/* Asks other hosts' clusterds whether this host still belongs to the cluster (clusterd/core/member/node_membership.c).
 * This uses TLS, because they may have removed the host from corosync's ring. A promoted worker asks for corosync's
 * files in the same way. Each question gets exactly one result within MEMBERSHIP_CHECK_MS, unless it is closed before.
 */
#pragma once

#include <uv.h>

#include "proto/ctl.pb-c.h"

#define MEMBERSHIP_CHECK_MS 2000

struct membership_client;

/* rc 0: the host is running, because its clusterd has answered or the machine has refused the connection. Otherwise
 * it could not be reached, and text has the reason. answer: borrowed; NULL: there is none. */
typedef void (*membership_client_cb)(void *data, uint32_t node_id, int rc, const Gantry__CtlMessage *reply,
				     const char *text);

struct membership_client *membership_client_new(uv_loop_t *loop, membership_client_cb cb, void *data);
void membership_client_send_query(struct membership_client *client, const Gantry__Host *host,
				  const Gantry__CtlMessage *query);
/* Returns whether a query to this node has no result yet. */
bool membership_client_is_pending(const struct membership_client *client, uint32_t node_id);
/* Closes all connections, frees the client, and then calls on_closed once. */
void membership_client_close(struct membership_client *client, void (*on_closed)(void *data), void *data);
