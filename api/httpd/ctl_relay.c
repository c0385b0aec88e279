#include "api/httpd/ctl_relay.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/ctl_send.h"

#define BODY(x) GANTRY__CTL_MESSAGE__BODY_##x

/* It lives as long as its connection to clusterd. */
struct ctl_relay {
	struct ctl_relay_callbacks callbacks;
	void *data;
	struct rpc_conn *conn;
	struct frame_parser requests;
	char *token, *address;
	bool open, accepted, over;
	bool outstanding; /* a stranger has one request at a time */
};

void ctl_relay_close(struct ctl_relay *r)
{
	if (!r || r->over)
		return;
	r->over = true;
	rpc_conn_close(r->conn, NULL);
}

void ctl_relay_pause(struct ctl_relay *r, bool paused)
{
	if (r)
		rpc_conn_pause_reading(r->conn, paused);
}

static void send_frame_to_client(struct ctl_relay *r, enum frame_kind kind, const void *payload, size_t len)
{
	uint8_t header[FRAME_HEADER_BYTES];

	frame_header_encode(header, kind, (uint32_t)len);
	r->callbacks.on_data(r->data, header, sizeof(header));
	r->callbacks.on_data(r->data, payload, len);
}

static void end_ctl_relay(struct ctl_relay *r, const char *reason)
{
	if (r->over)
		return;
	send_frame_to_client(r, FRAME_REFUSAL, reason, strlen(reason));
	r->callbacks.on_end(r->data);
	ctl_relay_close(r);
}

/* Returns why the request must not reach clusterd, or NULL. */
static const char *ctl_relay_refusal(const struct ctl_relay *r, const Gantry__CtlMessage *m)
{
	if (r->outstanding)
		return "wait for the answer to the first request";
	switch (m->body_case) {
	case BODY(ENDPOINTS_REQUEST):
		return NULL;
	case BODY(LOGIN):
		return *r->token ? "a login needs a connection without a token" : NULL;
	/* clusterd refuses users all requests of hosts. But it judges these by the certificate of the connection, and
	 * a worker would pass them on with its own. */
	case BODY(LINK):
	case BODY(MEMBERSHIP_CHECK):
	case BODY(COROSYNC_KEY_REQUEST):
		return "only hosts of the cluster may ask that";
	default:
		return r->accepted ? NULL : "this request needs a valid token: log in first";
	}
}

static void relay_request(struct ctl_relay *r, const struct frame *frame)
{
	Gantry__CtlMessage *m = frame->kind == FRAME_CTL
					? pb_unpack(&gantry__ctl_message__descriptor, frame->len, frame->payload)
					: NULL;
	const char *refusal = m ? ctl_relay_refusal(r, m) : "the request is unreadable, or a text in it is not UTF-8";

	if (!refusal) {
		pb_set_string(&m->credential, r->token);
		pb_set_string(&m->address, r->address);
		if (m->body_case == BODY(LOGIN))
			pb_set_string(&m->login->address, r->address);
		m->forwarded = false;
		m->relayed = true;
		r->outstanding = !r->accepted;
		if (rpc_send_message(r->conn, FRAME_CTL, &m->base) == -EMSGSIZE)
			refusal = "the request is too large";
	}
	if (refusal)
		end_ctl_relay(r, refusal);
	gantry__ctl_message__free_unpacked(m, NULL);
}

static void relay_complete_requests(struct ctl_relay *r)
{
	struct err err = {0};
	struct frame frame;
	int rc = 0;

	while (r->open && !r->over && (rc = frame_parser_next(&r->requests, &frame, &err)) == 1)
		relay_request(r, &frame);
	if (rc < 0)
		end_ctl_relay(r, err.text);
	if (!frame_parser_pending_bytes(&r->requests))
		frame_parser_free(&r->requests);
}

size_t ctl_relay_receive(struct ctl_relay *r, const void *bytes, size_t len)
{
	frame_parser_feed(&r->requests, bytes, len);
	relay_complete_requests(r);
	return frame_parser_pending_bytes(&r->requests);
}

static void on_ctl_relay_open(struct rpc_conn *conn, void *data)
{
	struct ctl_relay *r = data;

	r->open = true;
	relay_complete_requests(r);
}

static bool is_endpoints_reply(const struct frame *frame)
{
	Gantry__CtlMessage *m = gantry__ctl_message__unpack(NULL, frame->len, frame->payload);
	bool is = m && m->body_case == BODY(ENDPOINTS);

	gantry__ctl_message__free_unpacked(m, NULL);
	return is;
}

static void on_ctl_relay_reply(struct rpc_conn *conn, const struct frame *frame, void *data)
{
	struct ctl_relay *r = data;

	r->outstanding = false;
	if (!r->accepted && *r->token && is_endpoints_reply(frame)) {
		r->accepted = true;
		r->requests.max_payload = LIMIT_FRAME_BYTES;
		r->callbacks.on_accepted(r->data);
	}
	send_frame_to_client(r, FRAME_CTL, frame->payload, frame->len);
}

static void on_ctl_relay_close(struct rpc_conn *conn, int rc, const struct err *err, void *data)
{
	struct ctl_relay *r = data;

	end_ctl_relay(r, r->open && rc == -ECONNREFUSED ? err->text : "its clusterd does not answer");
	frame_parser_free(&r->requests);
	free(r->token);
	free(r->address);
	free(r);
}

struct ctl_relay *ctl_relay_begin(uv_loop_t *loop, const char *socket, const char *token, const char *address,
				  const struct ctl_relay_callbacks *callbacks, void *data)
{
	static const struct rpc_callbacks rpc = {
		.on_open = on_ctl_relay_open, .on_frame = on_ctl_relay_reply, .on_close = on_ctl_relay_close};
	struct ctl_relay *r = mem_alloc(sizeof(*r));

	*r = (struct ctl_relay){.callbacks = *callbacks, .data = data};
	if (rpc_connect_unix(loop, socket, 1u << FRAME_CTL, &rpc, r, &r->conn, NULL) < 0) {
		free(r);
		return NULL;
	}
	rpc_conn_set_size_limits(r->conn, LIMIT_FRAME_BYTES, LIMIT_FRAME_BYTES);
	frame_parser_init(&r->requests, LIMIT_HTTPD_LOGIN_BYTES, 1u << FRAME_CTL);
	r->token = str_dup(token);
	r->address = str_dup(address);
	return r;
}
