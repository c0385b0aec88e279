#include <errno.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "migrate/bandwidth_probe.h"
#include "lib/pb/pb.h"
#include "proto/migration.pb-c.h"

#define CONNECT_TIMEOUT_MS 3000
#define PROBE_TIMEOUT_MS 5000 /* limit for the whole probe, on either side */
#define CHUNK_BYTES (256u << 10)
#define SEND_AHEAD_BYTES (1u << 20) /* the low-water mark of rpc.h: on_drain is called after it was passed */

struct probe {
	uv_loop_t *loop;
	struct rpc_conn *conn;
	uv_timer_t timer;
	bandwidth_probe_cb cb; /* NULL: the receiving side */
	void *data;
	uint8_t *chunk;
	uint64_t began_ns, bytes;
	bool ended; /* sender: the end was sent; receiver: it has arrived */
	int rc;	    /* 1: no answer yet */
	uint64_t bytes_per_s;
	struct err err;
};

static void on_bandwidth_probe_timer_closed(uv_handle_t *handle)
{
	struct probe *p = handle->data;

	free(p->chunk);
	free(p);
}

static void on_bandwidth_probe_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct probe *p = data;

	if (p->cb) {
		if (p->rc > 0)
			p->rc = rc < 0 ? err_set(&p->err, -rc, "%s", err->text)
				       : err_set(&p->err, ECONNRESET, "the connection ended before the answer");
		p->cb(p->data, p->rc, p->bytes_per_s, &p->err);
	}
	uv_close((uv_handle_t *)&p->timer, on_bandwidth_probe_timer_closed);
}

static void on_bandwidth_probe_timeout(uv_timer_t *timer)
{
	struct probe *p = timer->data;

	if (p->rc > 0)
		p->rc = err_set(&p->err, ETIMEDOUT, "no answer within %d s", PROBE_TIMEOUT_MS / 1000);
	rpc_conn_close(p->conn, NULL);
}

static void send_bandwidth_probe_message(struct probe *p, Gantry__MigrationMessage__BodyCase kind, void *body)
{
	Gantry__MigrationMessage m = GANTRY__MIGRATION_MESSAGE__INIT;

	m.body_case = kind;
	m.probe = body; /* all bodies are pointers in one union */
	rpc_send_message(p->conn, FRAME_MIGRATION, &m.base);
}

static struct probe *bandwidth_probe_new(uv_loop_t *loop)
{
	struct probe *p = mem_alloc(sizeof(*p));

	p->loop = loop;
	p->rc = 1;
	uv_timer_init(loop, &p->timer);
	p->timer.data = p;
	uv_timer_start(&p->timer, on_bandwidth_probe_timeout, PROBE_TIMEOUT_MS, 0);
	return p;
}

/* ---- sending ---- */

static void fill_bandwidth_probe_queue(struct probe *p)
{
	Gantry__MigrationProbe end = GANTRY__MIGRATION_PROBE__INIT;

	while (!p->ended && rpc_conn_queued_bytes(p->conn) <= SEND_AHEAD_BYTES) {
		if (uv_hrtime() - p->began_ns >= BANDWIDTH_PROBE_MS * UINT64_C(1000000) ||
		    p->bytes >= LIMIT_PROBE_BYTES) {
			p->ended = true;
			send_bandwidth_probe_message(p, GANTRY__MIGRATION_MESSAGE__BODY_PROBE, &end);
		} else if (rpc_send(p->conn, FRAME_DATA, p->chunk, CHUNK_BYTES) == 0) {
			p->bytes += CHUNK_BYTES;
		} else {
			return; /* on_close reports why */
		}
	}
}

static void on_bandwidth_probe_open(struct rpc_conn *conn, void *data)
{
	struct probe *p = data;
	Gantry__MigrationProbe begin = GANTRY__MIGRATION_PROBE__INIT;

	send_bandwidth_probe_message(p, GANTRY__MIGRATION_MESSAGE__BODY_PROBE, &begin);
	p->began_ns = uv_hrtime();
	fill_bandwidth_probe_queue(p);
}

static void on_bandwidth_probe_drain(struct rpc_conn *conn, void *data)
{
	fill_bandwidth_probe_queue(data);
}

static void on_bandwidth_probe_reply(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct probe *p = data;
	Gantry__MigrationMessage *m =
		frame->kind == FRAME_MIGRATION
			? pb_unpack_bounded(&gantry__migration_message__descriptor, frame->len, frame->payload)
			: NULL;

	if (m && m->body_case == GANTRY__MIGRATION_MESSAGE__BODY_PROBED && m->probed->took_us) {
		p->bytes_per_s = (uint64_t)((double)m->probed->bytes * 1e6 / (double)m->probed->took_us);
		p->rc = 0;
	} else if (p->rc > 0) {
		p->rc = err_set(&p->err, EPROTO, "its agent does not answer bandwidth probes; is it older?");
	}
	if (m)
		gantry__migration_message__free_unpacked(m, NULL);
	rpc_conn_close(conn, NULL);
}

int bandwidth_probe_start(uv_loop_t *loop, struct tls_context *tls, const char *host, const char *address, int port,
			  bandwidth_probe_cb cb, void *data, struct err *err)
{
	static const struct rpc_callbacks callbacks = {.on_open = on_bandwidth_probe_open,
						       .on_frame = on_bandwidth_probe_reply,
						       .on_close = on_bandwidth_probe_close,
						       .on_drain = on_bandwidth_probe_drain};
	struct probe *p = bandwidth_probe_new(loop);
	int rc;

	p->cb = cb;
	p->data = data;
	p->chunk = mem_alloc(CHUNK_BYTES);
	rc = rpc_connect_tls(loop, address, port, tls, host, CONNECT_TIMEOUT_MS, 1u << FRAME_MIGRATION, &callbacks, p,
			     &p->conn, err);
	if (rc < 0)
		uv_close((uv_handle_t *)&p->timer, on_bandwidth_probe_timer_closed);
	return rc;
}

/* ---- receiving ---- */

static void on_bandwidth_probe_data(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct probe *p = data;
	Gantry__MigrationProbed probed = GANTRY__MIGRATION_PROBED__INIT;

	if (p->ended)
		return;
	if (frame->kind == FRAME_DATA) {
		/* The clock starts with the first data: the connection's setup says nothing about its speed. */
		if (!p->began_ns)
			p->began_ns = uv_hrtime();
		else
			p->bytes += frame->len;
		if (p->bytes > LIMIT_PROBE_BYTES)
			rpc_conn_close(conn, "this is more than a probe");
		return;
	}
	p->ended = true;
	probed.bytes = p->bytes;
	probed.took_us = p->began_ns ? (uv_hrtime() - p->began_ns) / 1000 + 1 : 1;
	send_bandwidth_probe_message(p, GANTRY__MIGRATION_MESSAGE__BODY_PROBED, &probed);
}

void bandwidth_probe_receive(uv_loop_t *loop, struct rpc_conn *conn)
{
	static const struct rpc_callbacks callbacks = {.on_frame = on_bandwidth_probe_data,
						       .on_close = on_bandwidth_probe_close};
	struct probe *p = bandwidth_probe_new(loop);

	p->conn = conn;
	rpc_conn_set_callbacks(conn, &callbacks, p);
}
