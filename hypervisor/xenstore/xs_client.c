#include "hypervisor/xenstore/xs_client.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "hypervisor/xenstore/wire.h"

#define TICK_MS 250 /* between attempts to connect */
#define READ_BYTES (64u << 10)

struct request {
	struct request *next;
	xs_reply_cb cb;
	void *data;
	uint32_t type;
	int rc; /* not 0: it was never sent */
};

struct xs_client_watch {
	struct xs_client_watch *next;
	char *path, token[24];
	xs_event_cb cb;
	void *data;
};

struct xs_client {
	uv_loop_t *loop;
	uv_pipe_t *pipe; /* NULL: the next tick makes one */
	uv_connect_t connect;
	uv_write_t write;
	uv_timer_t tick;
	uv_idle_t soon; /* sends the requests of one turn of the loop together */
	bool connected, closing;
	struct buf in, out, sending;
	struct request *first, **last;
	unsigned silent_ticks; /* not time: the daemon is not blamed if this process stands still */
	struct xs_client_watch *watches;
	uint64_t tokens;
	void (*on_connection)(void *data, bool connected);
	void *data;
};

/* ---- answers ---- */

static void complete_oldest_xs_request(struct xs_client *c, int rc, const char *payload, size_t len)
{
	_cleanup_free_ struct request *r = c->first;
	char text[XS_PAYLOAD_MAX + 1];

	c->first = r->next;
	if (!c->first)
		c->last = &c->first;
	len = rc == 0 ? len : 0;
	memcpy(text, payload, len);
	text[len] = '\0';
	if (r->type == XS_GET_PERMS && len > 0)
		for (size_t i = --len; i-- > 0;)
			text[i] = text[i] ? text[i] : ' ';
	if (r->cb)
		r->cb(r->data, rc, text, len);
}

static void fail_unsent_xs_requests(struct xs_client *c)
{
	while (c->first && (c->first->rc || !c->connected))
		complete_oldest_xs_request(c, c->first->rc ? c->first->rc : -ENOTCONN, "", 0);
}

static void dispatch_xs_watch_event(struct xs_client *c, const struct xs_message *m)
{
	const char *strings[2];

	if (xs_split_strings(m, strings, 2) < 2)
		return;
	for (struct xs_client_watch *w = c->watches; w; w = w->next)
		if (!strcmp(w->token, strings[1])) {
			w->cb(w->data, strings[0]);
			return;
		}
}

/* ---- the connection ---- */

static void on_xenstored_socket_closed(uv_handle_t *handle)
{
	struct xs_client *c = handle->data;

	free(TAKE_PTR(c->pipe));
	c->closing = false;
}

static void drop_xenstored_connection(struct xs_client *c)
{
	bool was_connected = c->connected;

	if (c->closing)
		return;
	c->closing = true;
	c->connected = false;
	uv_close((uv_handle_t *)c->pipe, on_xenstored_socket_closed);
	buf_free(&c->in);
	buf_free(&c->out);
	fail_unsent_xs_requests(c);
	if (was_connected)
		c->on_connection(c->data, false);
}

static void alloc_xs_read_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct xs_client *c = handle->data;

	*ret = uv_buf_init(buf_reserve(&c->in, READ_BYTES), READ_BYTES);
}

static void on_xenstored_socket_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct xs_client *c = stream->data;
	struct xs_message m;
	size_t at = 0;
	int size = -1;

	c->in.len += n > 0 ? (size_t)n : 0;
	while (n >= 0 && (size = xs_parse_message(c->in.data + at, c->in.len - at, &m)) > 0) {
		at += (size_t)size;
		fail_unsent_xs_requests(c);
		if (m.header.type == XS_WATCH_EVENT) {
			dispatch_xs_watch_event(c, &m);
		} else if (c->first && (m.header.type == c->first->type || m.header.type == XS_ERROR)) {
			c->silent_ticks = 0;
			complete_oldest_xs_request(c, xs_message_errno(&m), m.payload, m.header.len);
		} else {
			size = -1;
			break;
		}
	}
	if (size < 0)
		drop_xenstored_connection(c);
	else
		buf_consume(&c->in, at);
	fail_unsent_xs_requests(c);
}

static void flush_xs_requests_on_idle(uv_idle_t *idle);

static void on_xs_requests_written(uv_write_t *write, int rc)
{
	struct xs_client *c = write->data;

	buf_free(&c->sending);
	if (rc < 0)
		drop_xenstored_connection(c);
	else if (c->out.len)
		uv_idle_start(&c->soon, flush_xs_requests_on_idle);
}

static void flush_xs_requests_on_idle(uv_idle_t *idle)
{
	struct xs_client *c = idle->data;
	uv_buf_t bytes;
	int rc;

	uv_idle_stop(idle);
	fail_unsent_xs_requests(c);
	if (!c->connected || c->sending.len || !c->out.len)
		return;
	c->sending = c->out;
	c->out = (struct buf){0};
	bytes = uv_buf_init((char *)c->sending.data, (unsigned)c->sending.len);
	rc = uv_write(&c->write, (uv_stream_t *)c->pipe, &bytes, 1, on_xs_requests_written);
	if (rc < 0)
		on_xs_requests_written(&c->write, rc);
}

static void send_xs_request(struct xs_client *c, enum xs_type type, uint32_t tx, const char *text, const void *rest,
			    size_t rest_len, xs_reply_cb cb, void *data)
{
	struct request *r = mem_alloc(sizeof(*r));

	*r = (struct request){.cb = cb, .data = data, .type = type, .rc = -ENOTCONN};
	if (c->connected)
		r->rc = xs_append_text_message(&c->out, (struct xs_header){.type = type, .tx_id = tx}, text, rest,
					       rest_len);
	*c->last = r;
	c->last = &r->next;
	uv_idle_start(&c->soon, flush_xs_requests_on_idle);
}

static void send_xs_watch_request(struct xs_client *c, enum xs_type type, const struct xs_client_watch *w)
{
	if (c->connected)
		send_xs_request(c, type, 0, w->path, w->token, strlen(w->token) + 1, NULL, NULL);
}

static void on_xenstored_connected(uv_connect_t *connect, int rc)
{
	struct xs_client *c = connect->data;

	if (rc < 0 || uv_read_start((uv_stream_t *)c->pipe, alloc_xs_read_buffer, on_xenstored_socket_read) < 0) {
		drop_xenstored_connection(c);
		return;
	}
	c->connected = true;
	for (const struct xs_client_watch *w = c->watches; w; w = w->next)
		send_xs_watch_request(c, XS_WATCH, w);
	c->on_connection(c->data, true);
}

static void on_xenstored_reconnect_timer(uv_timer_t *timer)
{
	struct xs_client *c = timer->data;
	const char *path = getenv("XENSTORED_PATH");

	c->silent_ticks = c->connected && c->first ? c->silent_ticks + 1 : 0;
	if (c->silent_ticks > XS_CLIENT_SILENT_MS / TICK_MS)
		drop_xenstored_connection(c);
	if (c->pipe)
		return;
	c->pipe = mem_alloc(sizeof(*c->pipe));
	uv_pipe_init(c->loop, c->pipe, 0);
	c->pipe->data = c;
	uv_pipe_connect(&c->connect, c->pipe, path && *path ? path : XS_SOCKET, on_xenstored_connected);
}

struct xs_client *xs_client_new(uv_loop_t *loop, void (*on_connection)(void *data, bool connected), void *data)
{
	struct xs_client *c = mem_alloc(sizeof(*c));

	*c = (struct xs_client){.loop = loop, .last = &c->first, .on_connection = on_connection, .data = data};
	uv_timer_init(loop, &c->tick);
	uv_idle_init(loop, &c->soon);
	c->tick.data = c->soon.data = c->connect.data = c->write.data = c;
	uv_timer_start(&c->tick, on_xenstored_reconnect_timer, 0, TICK_MS);
	return c;
}

bool xs_client_is_connected(const struct xs_client *c)
{
	return c->connected;
}

/* ---- listings ---- */

struct listing {
	struct xs_client *client;
	uint32_t tx;
	char *path, *generation;
	struct buf names;
	xs_reply_cb cb;
	void *data;
};

static void finish_xs_directory_listing(struct listing *l, int rc, const char *names, size_t len)
{
	if (l->cb)
		l->cb(l->data, rc, rc == 0 ? names : "", rc == 0 ? len : 0);
	buf_free(&l->names);
	free(l->generation);
	free(l->path);
	free(l);
}

static void on_xs_directory_part_reply(void *data, int rc, const char *reply, size_t len);

static void request_xs_directory_part(struct listing *l)
{
	_cleanup_free_ char *offset = str_printf("%zu", l->names.len);

	send_xs_request(l->client, XS_DIRECTORY_PART, l->tx, l->path, offset, strlen(offset) + 1,
			on_xs_directory_part_reply, l);
}

/* A part begins with the directory's generation. The last one ends with an empty name. */
static void on_xs_directory_part_reply(void *data, int rc, const char *reply, size_t len)
{
	struct listing *l = data;
	size_t skip = strlen(reply) + 1;
	bool is_last = len > skip && !reply[len - 2];

	if (rc < 0 || len <= skip || l->names.len > XS_CLIENT_LISTING_BYTES) {
		finish_xs_directory_listing(l, rc < 0 ? rc : -E2BIG, "", 0);
		return;
	}
	if (l->names.len && strcmp(l->generation, reply) != 0) {
		l->names.len = 0;
		request_xs_directory_part(l);
		return;
	}
	str_set(&l->generation, reply);
	buf_append(&l->names, reply + skip, len - skip);
	if (is_last)
		finish_xs_directory_listing(l, 0, (const char *)l->names.data, l->names.len - 1);
	else
		request_xs_directory_part(l);
}

static void on_xs_directory_reply(void *data, int rc, const char *reply, size_t len)
{
	if (rc == -E2BIG)
		request_xs_directory_part(data);
	else
		finish_xs_directory_listing(data, rc, reply, len);
}

void xs_client_list_directory(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data)
{
	struct listing *l = mem_alloc(sizeof(*l));

	*l = (struct listing){.client = c, .tx = tx, .path = str_dup(path), .cb = cb, .data = data};
	send_xs_request(c, XS_DIRECTORY, tx, path, NULL, 0, on_xs_directory_reply, l);
}

/* ---- other requests ---- */

void xs_client_read(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data)
{
	send_xs_request(c, XS_READ, tx, path, NULL, 0, cb, data);
}

void xs_client_write(struct xs_client *c, uint32_t tx, const char *path, const void *value, size_t len, xs_reply_cb cb,
		     void *data)
{
	send_xs_request(c, XS_WRITE, tx, path, value, len, cb, data);
}

void xs_client_mkdir(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data)
{
	send_xs_request(c, XS_MKDIR, tx, path, NULL, 0, cb, data);
}

void xs_client_rm(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data)
{
	send_xs_request(c, XS_RM, tx, path, NULL, 0, cb, data);
}

void xs_client_get_permissions(struct xs_client *c, uint32_t tx, const char *path, xs_reply_cb cb, void *data)
{
	send_xs_request(c, XS_GET_PERMS, tx, path, NULL, 0, cb, data);
}

/* The words are separated by blanks here, and end with a NUL each on the wire. */
static void send_xs_string_list_request(struct xs_client *c, enum xs_type type, uint32_t tx, const char *text,
					const char *tokens, xs_reply_cb cb, void *data)
{
	_cleanup_free_ char *list = str_dup(tokens);

	for (char *blank = list; (blank = strchr(blank, ' '));)
		*blank++ = '\0';
	send_xs_request(c, type, tx, text, list, strlen(tokens) + 1, cb, data);
}

void xs_client_set_permissions(struct xs_client *c, uint32_t tx, const char *path, const char *permissions,
			       xs_reply_cb cb, void *data)
{
	send_xs_string_list_request(c, XS_SET_PERMS, tx, path, permissions, cb, data);
}

void xs_client_transaction_start(struct xs_client *c, xs_reply_cb cb, void *data)
{
	send_xs_request(c, XS_TRANSACTION_START, 0, "", NULL, 0, cb, data);
}

void xs_client_transaction_end(struct xs_client *c, uint32_t tx, bool commit, xs_reply_cb cb, void *data)
{
	send_xs_request(c, XS_TRANSACTION_END, tx, commit ? "T" : "F", NULL, 0, cb, data);
}

struct xs_client_watch *xs_client_watch(struct xs_client *c, const char *path, xs_event_cb cb, void *data)
{
	struct xs_client_watch *w = mem_alloc(sizeof(*w));

	*w = (struct xs_client_watch){.next = c->watches, .path = str_dup(path), .cb = cb, .data = data};
	snprintf(w->token, sizeof(w->token), "%" PRIu64, ++c->tokens);
	send_xs_watch_request(c, XS_WATCH, w);
	return c->watches = w;
}

void xs_client_unwatch(struct xs_client *c, struct xs_client_watch *w)
{
	struct xs_client_watch **at = &c->watches;

	if (!w)
		return;
	while (*at != w)
		at = &(*at)->next;
	*at = w->next;
	send_xs_watch_request(c, XS_UNWATCH, w);
	free(w->path);
	free(w);
}

void xs_client_introduce_domain(struct xs_client *c, uint32_t domid, xs_reply_cb cb, void *data)
{
	_cleanup_free_ char *id = str_printf("%u", domid);

	send_xs_string_list_request(c, XS_INTRODUCE, 0, id, "0 0", cb, data);
}

void xs_client_notify_domain_shutdown(struct xs_client *c, uint32_t domid, xs_reply_cb cb, void *data)
{
	_cleanup_free_ char *id = str_printf("%u", domid);

	send_xs_string_list_request(c, XS_CONTROL, 0, "shutdown", id, cb, data);
}

void xs_client_release_domain(struct xs_client *c, uint32_t domid, xs_reply_cb cb, void *data)
{
	_cleanup_free_ char *id = str_printf("%u", domid);

	send_xs_request(c, XS_RELEASE, 0, id, NULL, 0, cb, data);
}

void xs_client_attach_domain(struct xs_client *c, uint32_t domid, const char *socket, xs_reply_cb cb, void *data)
{
	struct buf rest = {0};

	buf_printf(&rest, "%u", domid);
	buf_append(&rest, "", 1);
	buf_append(&rest, socket, strlen(socket) + 1);
	send_xs_request(c, XS_CONTROL, 0, "attach", rest.data, rest.len, cb, data);
	buf_free(&rest);
}
