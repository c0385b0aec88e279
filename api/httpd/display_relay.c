#include "api/httpd/display_relay.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/rpc/ctl_send.h"
#include "lib/pb/pb.h"
#include "lib/rpc/rpc.h"

#define HISTORY_BYTES 16384 /* of earlier console output, sent first */

struct display_relay {
	struct display_callbacks callbacks;
	void *data;
	struct rpc_conn *conn;
	uv_timer_t timer; /* reports from the loop that the connection failed */
	unsigned handles;
	bool open, over, vnc, read_only;
	char *token, *address, *domain;
	struct buf early; /* input from before the connection was open */
};

static void free_display_relay_if_closed(struct display_relay *s)
{
	if (--s->handles > 0)
		return;
	free(s->token);
	free(s->address);
	free(s->domain);
	buf_free(&s->early);
	free(s);
}

static void on_display_relay_timer_closed(uv_handle_t *handle)
{
	free_display_relay_if_closed(handle->data);
}

void display_relay_close(struct display_relay *s)
{
	if (!s || s->over)
		return;
	s->over = true;
	if (s->conn)
		rpc_conn_close(s->conn, NULL);
	uv_close((uv_handle_t *)&s->timer, on_display_relay_timer_closed);
}

static void end_display_relay(struct display_relay *s, const char *reason, bool taken)
{
	if (s->over)
		return;
	s->callbacks.on_end(s->data, reason, taken);
	display_relay_close(s);
}

static void display_relay_send_to_clusterd(struct display_relay *s, Gantry__CtlMessage *m)
{
	m->id = 1;
	m->credential = s->token;
	m->address = s->address;
	ctl_send_to_clusterd(s->conn, m);
}

void display_relay_send_user_input(struct display_relay *s, const void *bytes, size_t len)
{
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleData body = GANTRY__CONSOLE_DATA__INIT;

	if (s->over)
		return;
	if (!s->open) {
		buf_append(&s->early, bytes, len);
		return;
	}
	body.data = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)bytes, .len = len};
	m.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA;
	m.console_data = &body;
	display_relay_send_to_clusterd(s, &m);
}

void display_relay_pause(struct display_relay *s, bool paused)
{
	if (s->conn && !s->over)
		rpc_conn_pause_reading(s->conn, paused);
}

static void on_display_relay_open(struct rpc_conn *conn, void *data)
{
	struct display_relay *s = data;
	Gantry__CtlMessage m = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleOpen body = GANTRY__CONSOLE_OPEN__INIT;

	if (s->over)
		return;
	body.domain = s->domain;
	body.vnc = s->vnc;
	body.read_only = s->read_only;
	body.history_bytes = s->vnc ? 0 : HISTORY_BYTES;
	m.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN;
	m.console_open = &body;
	display_relay_send_to_clusterd(s, &m);
	s->open = true;
	if (s->early.len > 0)
		display_relay_send_user_input(s, s->early.data, s->early.len);
	buf_free(&s->early);
}

static void on_display_relay_rpc_message(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct display_relay *s = data;
	Gantry__CtlMessage *m = s->over ? NULL : gantry__ctl_message__unpack(NULL, frame->len, frame->payload);

	if (!m)
		return;
	if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA)
		s->callbacks.on_data(s->data, m->console_data->data.data, m->console_data->data.len);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE)
		end_display_relay(s, m->console_close->reason, false);
	else if (m->body_case == GANTRY__CTL_MESSAGE__BODY_ERROR)
		end_display_relay(s, m->error->text, m->error->status == STATUS(EXISTS));
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void on_display_relay_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct display_relay *s = data;

	s->conn = NULL;
	end_display_relay(s, "clusterd on this host does not answer", false);
	free_display_relay_if_closed(s);
}

static void on_display_relay_connect_failed(uv_timer_t *timer)
{
	end_display_relay(timer->data, "clusterd does not run on this host", false);
}

struct display_relay *display_relay_begin(uv_loop_t *loop, const char *socket, const struct display_request *request,
					  const struct display_callbacks *callbacks, void *data)
{
	static const struct rpc_callbacks rpc = {.on_open = on_display_relay_open,
						 .on_frame = on_display_relay_rpc_message,
						 .on_close = on_display_relay_close};
	struct display_relay *s = mem_alloc(sizeof(*s));

	s->callbacks = *callbacks;
	s->data = data;
	s->token = str_dup(request->token);
	s->address = str_dup(request->address);
	s->domain = str_dup(request->domain);
	s->vnc = request->vnc;
	s->read_only = request->read_only;
	s->handles = 1;
	uv_timer_init(loop, &s->timer);
	s->timer.data = s;
	if (rpc_connect_unix(loop, socket, 1u << FRAME_CTL, &rpc, s, &s->conn, NULL) < 0)
		uv_timer_start(&s->timer, on_display_relay_connect_failed, 0, 0);
	else
		s->handles++;
	return s;
}
