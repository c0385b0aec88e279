#include "api/httpd/idle_conns.h"

#include <string.h>

static void close_idle_clusterd_conn(struct idle_conn *place)
{
	if (place->conn)
		rpc_conn_close(place->conn, NULL);
	place->conn = NULL;
}

/* Nobody has asked for this frame, and the next request would take it for its answer. */
static void close_idle_conn_on_stray_data(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	close_idle_clusterd_conn(data);
}

/* The place may have another connection by now. */
static void on_idle_clusterd_conn_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct idle_conn *place = data;

	if (place->conn == conn)
		place->conn = NULL;
}

void idle_conns_keep_for_reuse(struct idle_conns *idle, struct rpc_conn *conn, const char *token)
{
	static const struct rpc_callbacks callbacks = {.on_frame = close_idle_conn_on_stray_data,
						       .on_close = on_idle_clusterd_conn_close};
	struct idle_conn *place = NULL;

	for (size_t i = 0; i < IDLE_CONNS_MAX && !place; i++)
		if (!idle->all[i].conn)
			place = &idle->all[i];
	if (!place)
		place = &idle->all[idle->next++ % IDLE_CONNS_MAX];
	close_idle_clusterd_conn(place);
	place->conn = conn;
	credential_hash(token, place->token_hash);
	rpc_conn_set_callbacks(conn, &callbacks, place);
}

struct rpc_conn *idle_conns_take_for_reuse(struct idle_conns *idle, const char *token)
{
	char hash[CREDENTIAL_HEX + 1];

	credential_hash(token, hash);
	for (struct idle_conn *place = idle->all; place < idle->all + IDLE_CONNS_MAX; place++) {
		struct rpc_conn *conn = place->conn;

		if (conn && strcmp(place->token_hash, hash) == 0) {
			place->conn = NULL;
			return conn;
		}
	}
	return NULL;
}

void idle_conns_close_all(struct idle_conns *idle)
{
	for (size_t i = 0; i < IDLE_CONNS_MAX; i++)
		close_idle_clusterd_conn(&idle->all[i]);
}
