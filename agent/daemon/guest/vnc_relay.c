#include "agent/daemon/guest/vnc_relay.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/rpc/socket_address.h"

#define VNC_READ_BYTES (64u << 10)

struct vnc_relay {
	struct client *client; /* NULL: the client has disconnected; freed when the socket is closed */
	char *uuid;	       /* the uuid of the domain */
	union {
		uv_stream_t stream;
		uv_pipe_t pipe;
		uv_tcp_t tcp;
	};
	uv_connect_t connect;
	bool up;
	size_t unsent_bytes; /* memory of the input that QEMU has not taken */
	struct buf early;    /* input from before the connection to QEMU */
	uint8_t chunk[VNC_READ_BYTES];
};

struct vnc_write {
	uv_write_t write;
	size_t bytes;
	uint8_t data[];
};

static void vnc_relay_on_closed(uv_handle_t *handle)
{
	struct vnc_relay *r = handle->data;

	buf_free(&r->early);
	free(r->uuid);
	free(r);
}

void vnc_relay_detach_client(struct client *c)
{
	struct vnc_relay *r = TAKE_PTR(c->vnc);

	if (!r)
		return;
	r->client = NULL;
	uv_close((uv_handle_t *)&r->stream, vnc_relay_on_closed);
}

static void vnc_relay_end(struct vnc_relay *r, const char *why)
{
	Gantry__ConsoleClose body = GANTRY__CONSOLE_CLOSE__INIT;
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;
	struct client *c = r->client;

	body.reason = (char *)why;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_CLOSE;
	message.console_close = &body;
	vnc_relay_detach_client(c);
	client_send(c, &message);
}

void vnc_relay_detach_viewers(struct domain *d, const char *why)
{
	for (struct client *c = d->host->clients, *next; c; c = next) {
		next = c->next;
		if (c->vnc && strcmp(c->vnc->uuid, d->uuid) == 0)
			vnc_relay_end(c->vnc, why);
	}
}

static void vnc_relay_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct vnc_relay *r = handle->data;

	*ret = uv_buf_init((char *)r->chunk, sizeof(r->chunk));
}

static void vnc_relay_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *chunk)
{
	Gantry__ConsoleData body = GANTRY__CONSOLE_DATA__INIT;
	Gantry__AgentMessage message = GANTRY__AGENT_MESSAGE__INIT;
	struct vnc_relay *r = stream->data;

	if (!r->client || n == 0)
		return;
	if (n < 0) {
		vnc_relay_end(r, "QEMU closed the display");
		return;
	}
	body.data.data = (uint8_t *)chunk->base;
	body.data.len = (size_t)n;
	message.body_case = GANTRY__AGENT_MESSAGE__BODY_CONSOLE_DATA;
	message.console_data = &body;
	client_send(r->client, &message);
	if (r->client && r->client->conn && rpc_conn_queued_bytes(r->client->conn) > LIMIT_CONSOLE_QUEUE_BYTES)
		uv_read_stop(stream);
}

void vnc_relay_client_drained(struct client *c)
{
	if (c->vnc && c->vnc->up)
		uv_read_start(&c->vnc->stream, vnc_relay_on_alloc, vnc_relay_on_read);
}

static void vnc_relay_on_written(uv_write_t *write, int status)
{
	struct vnc_relay *r = write->handle->data;
	struct vnc_write *w = write->data;

	r->unsent_bytes -= w->bytes;
	free(w);
}

static void vnc_relay_send_to_qemu(struct vnc_relay *r, const uint8_t *data, size_t len)
{
	struct vnc_write *w = mem_alloc(sizeof(*w) + len);
	uv_buf_t buf;

	w->write.data = w;
	w->bytes = sizeof(*w) + len;
	memcpy(w->data, data, len);
	buf = uv_buf_init((char *)w->data, (unsigned)len);
	if (uv_write(&w->write, &r->stream, &buf, 1, vnc_relay_on_written) < 0)
		free(w);
	else
		r->unsent_bytes += w->bytes;
}

void vnc_relay_client_input(struct client *c, const uint8_t *data, size_t len)
{
	struct vnc_relay *r = c->vnc;

	if (!r || len == 0)
		return;
	if (r->unsent_bytes > LIMIT_CONSOLE_QUEUE_BYTES)
		vnc_relay_end(r, "QEMU does not read the input for its display");
	else if (r->up)
		vnc_relay_send_to_qemu(r, data, len);
	else if (r->early.len + len <= LIMIT_CONSOLE_QUEUE_BYTES)
		buf_append(&r->early, data, len);
}

static void vnc_relay_on_connected(uv_connect_t *connect, int status)
{
	struct vnc_relay *r = connect->data;

	if (!r->client)
		return;
	if (status < 0) {
		vnc_relay_end(r, uv_strerror(status));
		return;
	}
	r->up = true;
	if (r->early.len > 0)
		vnc_relay_send_to_qemu(r, r->early.data, r->early.len);
	buf_free(&r->early);
	vnc_relay_client_drained(r->client);
}

/* QEMU reports "127.0.0.1:5901", "0.0.0.0:5901" or "::1:5901". */
static int vnc_relay_parse_address(const char *vnc, struct sockaddr_storage *ret)
{
	const char *colon = strrchr(vnc, ':');
	_cleanup_free_ char *host = colon ? str_printf("%.*s", (int)(colon - vnc), vnc) : NULL;
	int port = colon ? atoi(colon + 1) : 0;

	if (!host || port == 0)
		return -EINVAL;
	if (strcmp(host, "0.0.0.0") == 0)
		str_set(&host, "127.0.0.1");
	else if (strcmp(host, "::") == 0)
		str_set(&host, "::1");
	return socket_address_parse(host, port, ret) ? 0 : -EINVAL;
}

int vnc_relay_open(struct client *c, const Gantry__ConsoleOpen *open, struct err *err)
{
	const struct domain *d = host_find_domain_by_name_or_uuid(c->host, open->domain);
	struct sockaddr_storage to = {0};
	struct vnc_relay *r;
	int rc;

	if (!domain_has_qemu(d))
		return err_set(err, ENOENT, "domain '%s' does not run on host '%s'", open->domain, c->host->conf.name);
	if (!d->vnc || (*d->vnc != '/' && vnc_relay_parse_address(d->vnc, &to) < 0))
		return err_set(err, ENOENT, "domain '%s' has no VNC display: it needs vnc=1 in its configuration",
			       d->name);
	if (c->vnc)
		return err_set(err, EBUSY, "this connection shows a display already");
	r = mem_alloc(sizeof(*r));
	r->stream.data = r;
	r->connect.data = r;
	r->client = c;
	r->uuid = str_dup(d->uuid);
	c->vnc = r;
	if (*d->vnc == '/') {
		uv_pipe_init(c->host->loop, &r->pipe, 0);
		uv_pipe_connect(&r->connect, &r->pipe, d->vnc, vnc_relay_on_connected);
		return 0;
	}
	uv_tcp_init(c->host->loop, &r->tcp);
	rc = uv_tcp_connect(&r->connect, &r->tcp, (const struct sockaddr *)&to, vnc_relay_on_connected);
	if (rc < 0) {
		vnc_relay_detach_client(c);
		return err_set(err, -rc, "domain '%s': its display at %s cannot be reached: %s", d->name, d->vnc,
			       uv_strerror(rc));
	}
	return 0;
}
