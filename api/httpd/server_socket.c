/* Websockets: /api/v1/domains/NAME/console and /vnc, whose messages are the bytes of the serial port and of VNC. */
#include <stdlib.h>
#include <string.h>

#include "api/httpd/routes.h"
#include "api/httpd/server_internal.h"

#define PART_BYTES 16384
#define CLOSE_TAKEN 4409	 /* another client has taken over the console; as 409 */
#define QUEUE_BYTES (256u << 10) /* with more unsent, reading from the guest stops */
#define DOMAINS ROUTE_PREFIX "domains/"

static size_t queued(const struct http_session *s)
{
	return s->out.len - s->sent;
}

static void on_data(void *data, const void *bytes, size_t len)
{
	struct http_session *s = data;

	server__accepted(s);
	s->opened |= len == 0;
	buf_append(&s->out, bytes, len);
	if (queued(s) > QUEUE_BYTES)
		screen_relay_pause(s->relay, true);
	lws_callback_on_writable(s->wsi);
}

static void on_end(void *data, const char *reason, bool taken)
{
	struct http_session *s = data;

	lws_strncpy(s->reason, reason, sizeof(s->reason));
	s->taken = taken;
	s->relay = NULL;
	s->ended = true;
	lws_callback_on_writable(s->wsi);
}

/* Reads the token, the domain and the kind of screen from the request. Nonzero: refuse it. */
static int admit(struct lws *wsi, struct http_session *s)
{
	char path[300], read_only[24];
	bool cookie;
	char *slash;

	if (lws_hdr_copy(wsi, path, sizeof(path), WSI_TOKEN_GET_URI) <= 0)
		return -1;
	server__token(wsi, s->token, &cookie);
	slash = strrchr(path, '/');
	if (!*s->token || (cookie && !server__same_origin(wsi)) || strncmp(path, DOMAINS, strlen(DOMAINS)) != 0 ||
	    slash <= path + strlen(DOMAINS))
		return -1;
	s->vnc = strcmp(slash, "/vnc") == 0;
	if (!s->vnc && strcmp(slash, "/console") != 0)
		return -1;
	server__argument(wsi, "read_only=", read_only, sizeof(read_only));
	s->read_only = strcmp(read_only, "true") == 0;
	*slash = '\0';
	lws_strncpy(s->domain, path + strlen(DOMAINS), sizeof(s->domain));
	return 0;
}

/* Closes the connection with a reason. Called by a timer: if the callback for writing closes, the library takes the
 * socket for broken and sends no reason. */
static int say_goodbye(struct http_session *s)
{
	lws_close_reason(s->wsi, s->taken ? CLOSE_TAKEN : LWS_CLOSE_STATUS_NORMAL, (unsigned char *)s->reason,
			 strlen(s->reason));
	return -1;
}

static int write_part(struct http_session *s)
{
	unsigned char part[LWS_PRE + PART_BYTES];
	size_t len = queued(s) < PART_BYTES ? queued(s) : PART_BYTES;

	if (len == 0 && !s->opened) {
		if (s->ended)
			lws_set_timer_usecs(s->wsi, 1);
		return 0;
	}
	s->opened = false;
	if (len > 0)
		memcpy(part + LWS_PRE, s->out.data + s->sent, len);
	if (lws_write(s->wsi, part + LWS_PRE, len, LWS_WRITE_BINARY) < (int)len)
		return -1;
	s->sent += len;
	if (queued(s) == 0) {
		s->out.len = s->sent = 0;
		screen_relay_pause(s->relay, false);
	}
	if (queued(s) > 0 || s->ended)
		lws_callback_on_writable(s->wsi);
	return 0;
}

int server__on_socket(struct lws *wsi, enum lws_callback_reasons reason, struct http_session *s, void *in, size_t len)
{
	static const struct screen_callbacks callbacks = {.on_data = on_data, .on_end = on_end};
	struct server *server = lws_context_user(lws_get_context(wsi));
	struct screen_request request;
	char peer[48];

	switch (reason) {
	case LWS_CALLBACK_FILTER_PROTOCOL_CONNECTION:
		return admit(wsi, s);
	case LWS_CALLBACK_ESTABLISHED:
		s->server = server;
		s->wsi = wsi;
		lws_get_peer_simple(wsi, peer, sizeof(peer));
		request = (struct screen_request){s->token, s->domain, s->vnc, s->read_only, peer};
		s->relay = screen_relay_begin(server->loop, server->config.socket, &request, &callbacks, s);
		return 0;
	case LWS_CALLBACK_RECEIVE:
		if (s->relay)
			screen_relay_send(s->relay, in, len);
		return 0;
	case LWS_CALLBACK_SERVER_WRITEABLE:
		return write_part(s);
	case LWS_CALLBACK_TIMER:
		return say_goodbye(s);
	case LWS_CALLBACK_CLOSED:
		screen_relay_drop(s->relay);
		s->relay = NULL;
		buf_free(&s->out);
		return 0;
	default:
		return 0;
	}
}
