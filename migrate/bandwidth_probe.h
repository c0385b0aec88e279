/* Measures how fast data reaches another host, with a short test over the connection that migrations use: TLS from
 * agent to agent. It takes BANDWIDTH_PROBE_MS and LIMIT_PROBE_BYTES at most. It belongs to no task, and the data is
 * discarded. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"
#include "lib/rpc/rpc.h"
#include "lib/rpc/tls.h"

#define BANDWIDTH_PROBE_MS 200

typedef void (*bandwidth_probe_cb)(void *data, int rc, uint64_t bytes_per_s, const struct err *err);
/* Measures the bandwidth to another host. Either fails like rpc_connect_tls(), or calls back once, within some seconds.
 * cb gets -ETIMEDOUT: no reply; -EPROTO: an unexpected one; or the connection's error, such as -ECONNRESET. port: of
 * the other host's agent. */
int bandwidth_probe_start(uv_loop_t *loop, struct tls_context *tls, const char *host, const char *address, int port,
			  bandwidth_probe_cb cb, void *data, struct err *err);
/* The receiving side, for a connection whose first message was a MigrationProbe: answers it by itself. Owns conn from
 * now on. */
void bandwidth_probe_receive(uv_loop_t *loop, struct rpc_conn *conn);
