/* Sends requests to clusterd within its limits for unauthenticated clients. */
#pragma once

#include <sys/types.h>

#include "proto/ctl.pb-c.h"
#include "lib/rpc/rpc.h"

#define CTL_WEBSOCKET_PATH "/api/v1/ctl" /* where gantry-httpd relays these messages */

/* Sends a message to clusterd, and fails like rpc_send(). A message that exceeds the limit for unauthenticated clients
 * is preceded by one that contains the token. */
int ctl_send_to_clusterd(struct rpc_conn *conn, const Gantry__CtlMessage *message);
/* The user that gantry-httpd runs as. clusterd only trusts this user to report the client address of a login. */
uid_t ctl_httpd_uid(void);
