/* Connections to clusterd that wait for the next request. Opening one costs both programs about as much as a small
 * request. A connection only serves the token that it has served before, because clusterd remembers that token. */
#pragma once

#include "lib/base/credential.h"
#include "lib/rpc/rpc.h"

#define IDLE_CONNS_MAX 8

/* Zeroed: empty. It must not move or end while it has connections. */
struct idle_conns {
	struct idle_conn {
		struct rpc_conn *conn; /* NULL: a free place */
		char token_hash[CREDENTIAL_HEX + 1];
	} all[IDLE_CONNS_MAX];
	unsigned next; /* the place that is emptied if none is free */
};

/* Takes over an open connection on which no answer is outstanding and nothing is watched. Its former callbacks are not
 * called again. */
void idle_conns_keep_for_reuse(struct idle_conns *idle, struct rpc_conn *conn, const char *token);
/* Returns a connection that has served this token, or NULL. Owner: caller, who sets its callbacks at once. */
struct rpc_conn *idle_conns_take_for_reuse(struct idle_conns *idle, const char *token);
void idle_conns_close_all(struct idle_conns *idle);
