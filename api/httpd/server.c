#include <errno.h>
#include <inttypes.h>
#include <libwebsockets.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/httpd/byte_range.h"
#include "api/httpd/content_coding.h"
#include "api/httpd/cookie.h"
#include "api/httpd/ctl_relay.h"
#include "api/httpd/exchange.h"
#include "api/httpd/problem.h"
#include "api/httpd/routes.h"
#include "api/httpd/display_relay.h"
#include "api/httpd/server.h"
#include "api/httpd/server_certificates.h"
#include "api/httpd/http_clients.h"
#include "lib/base/cleanup.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/rpc/ctl_send.h"

#define TOKEN_COOKIE "__Host-gantry"
#define TOKEN_CHARS 128

struct server {
	uv_loop_t *loop;
	struct server_config config;
	struct lws_context *context;
	struct server_certificates *certificates;
	struct http_clients visitors;
	struct exchange_upstream upstream;
};

/* The file in a request or in its answer. One part at a time is in memory. */
struct http_file {
	enum { FILE_NONE, FILE_UPLOAD, FILE_DOWNLOAD, FILE_RELAYED /* a download in one exchange */ } way;
	uint64_t offset;		  /* of the next part */
	uint64_t to_come;		  /* FILE_UPLOAD: bytes that the client has not sent yet */
	uint64_t to_fetch;		  /* FILE_DOWNLOAD: bytes that clusterd has not sent yet */
	uint64_t end;			  /* of the range that the client wants; 0: it wants the whole file */
	char range[80], disposition[300]; /* headers of the answer; "": none */
};

/* The state of a connection. libwebsockets allocates it, zeroed. */
struct http_session {
	struct server *server;
	struct lws *wsi;
	/* HTTP */
	struct exchange *exchange;
	char uri[512];	  /* of a request whose body has not arrived yet */
	struct buf in;	  /* the body so far */
	uint64_t late_ms; /* until when the body has to be complete */
	struct buf out;	  /* the answer, of which `sent` bytes are sent */
	size_t sent;
	struct exchange_reply reply;
	bool begun, ready, headers_sent, is_stream, ended, close_after;
	bool gzip; /* `out` is compressed */
	struct http_file file;
	char token[TOKEN_CHARS];
	/* websocket */
	struct display_relay *relay;
	struct ctl_relay *ctl;
	char domain[256]; /* "": the client is a clusterctl */
	bool vnc, read_only;
	bool opened; /* the client has to be told that it is open, even without output */
	bool taken;  /* it ended because another client has taken over the console */
	char reason[120];
};

#define FIELDS_CHARS 512 /* of a parameter with its name */
#define AFTER_CHARS 256
#define NAME_CHARS 32
#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
#define CHUNK_BYTES 32768
#define NO_GROUP 65534
#define TLS_RECORD_BYTES 16384 /* the most; what is not read at once the library reports only when more arrives */
#define CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20" /* for TLS 1.2; all of 1.3 are good */

/* ---- reading the request --------------------------------------------------------- */

static const char *http_method_name(struct lws *wsi)
{
	static const char *const names[] = {[LWSHUMETH_GET] = "GET",
					    [LWSHUMETH_POST] = "POST",
					    [LWSHUMETH_PUT] = "PUT",
					    [LWSHUMETH_PATCH] = "PATCH",
					    [LWSHUMETH_DELETE] = "DELETE"};
	char *uri;
	int len, method = lws_http_get_uri_and_method(wsi, &uri, &len);

	return method >= 0 && (size_t)method < ARRAY_SIZE(names) && names[method] ? names[method] : "?";
}

/* Reads a header. "" if it is missing or too long. */
static void read_http_header(struct lws *wsi, enum lws_token_indexes token, char *ret, size_t size)
{
	if (lws_hdr_copy(wsi, ret, (int)size, token) <= 0)
		*ret = '\0';
}

static bool client_accepts_coding(struct lws *wsi, const char *coding)
{
	char header[256];

	read_http_header(wsi, WSI_TOKEN_HTTP_ACCEPT_ENCODING, header, sizeof(header));
	return content_coding_is_accepted(header, coding);
}

/* A token that is too long is not one of ours, but must not count as missing. */
static void read_if_match_header(struct lws *wsi, char *ret, size_t size)
{
	read_http_header(wsi, WSI_TOKEN_HTTP_IF_MATCH, ret, size);
	if (!*ret && lws_hdr_total_length(wsi, WSI_TOKEN_HTTP_IF_MATCH) > 0)
		lws_strncpy(ret, "?", size);
}

/* Reads an argument of the query, such as "limit=". "" if it is missing, or too long for size with its name. */
static void read_query_parameter(struct lws *wsi, const char *name, char *ret, size_t size)
{
	const char *value = lws_get_urlarg_by_name(wsi, name, ret, (int)size);

	if (!value)
		*ret = '\0';
	else
		memmove(ret, value, strlen(value) + 1);
}

/* Reads the token of a request from its Authorization header or from the cookie (*ret_cookie). "" if it has none. */
static void read_auth_token(struct lws *wsi, char ret[TOKEN_CHARS], bool *ret_cookie)
{
	char text[REQUEST_HEADERS_BYTES + 1];

	*ret = '\0';
	*ret_cookie = false;
	read_http_header(wsi, WSI_TOKEN_HTTP_AUTHORIZATION, text, sizeof(text));
	if (strncasecmp(text, "Bearer ", 7) == 0) {
		lws_strncpy(ret, text + 7, TOKEN_CHARS);
		return;
	}
	read_http_header(wsi, WSI_TOKEN_HTTP_COOKIE, text, sizeof(text));
	*ret_cookie = cookie_find(text, TOKEN_COOKIE, ret, TOKEN_CHARS);
}

/* Returns whether the request comes from a page of this server, and not from another site open in the browser. */
static bool is_same_origin_request(struct lws *wsi)
{
	char origin[300], host[280], own[300];

	read_http_header(wsi, WSI_TOKEN_ORIGIN, origin, sizeof(origin));
	read_http_header(wsi, WSI_TOKEN_HOST, host, sizeof(host));
	snprintf(own, sizeof(own), "https://%s", host);
	return *host && strcmp(origin, own) == 0;
}

/* ---- answers --------------------------------------------------------------------- */

static struct http_client *http_client_of_connection(const struct http_session *s)
{
	return lws_get_opaque_user_data(s->wsi);
}

/* Notes that clusterd has accepted the token of this session. */
static void set_http_client_authenticated(struct http_session *s)
{
	http_client_set_authenticated(&s->server->visitors, http_client_of_connection(s), s->token);
}

static void release_http_request_body(struct http_session *s)
{
	buf_free(&s->in);
	http_client_release_body_quota(&s->server->visitors, http_client_of_connection(s));
}

static void http_session_clear(struct http_session *s)
{
	exchange_cancel_api_request(s->exchange);
	release_http_request_body(s);
	buf_free(&s->out);
	free(s->reply.set_token);
	*s = (struct http_session){.server = s->server, .wsi = s->wsi};
}

/* While a request without a body waits for its answer, the library reads nothing, but it would wake up all the time
 * for a client that has gone. The next write notices that client. */
static void suspend_http_connection(struct http_session *s)
{
	lws_rx_flow_control(s->wsi, 0);
}

/* The library does not write to a connection that rests. */
static void schedule_http_write(struct http_session *s)
{
	lws_rx_flow_control(s->wsi, LWS_RXFLOW_REASON_APPLIES_ENABLE | LWS_RXFLOW_REASON_USER_BOOL |
					    LWS_RXFLOW_REASON_FLAG_PROCESS_NOW);
	lws_callback_on_writable(s->wsi);
}

/* Answers with an error of this server itself. */
static void send_http_error(struct http_session *s, int code, Gantry__Status status, const char *text)
{
	problem_write_http_error_json(code, status, text, &s->out);
	s->reply.status = code;
	s->reply.type = "application/problem+json";
	s->ready = true;
	schedule_http_write(s);
}

/* ---- Uploads and downloads of any size. Each part is an exchange of its own, and the next one begins only when
 * clusterd has written this one, or the client has read it. */

/* The library may deliver some more before it stops reading. */
#define UPLOAD_CHUNK_BYTES (LIMIT_TRANSFER_PART_BYTES / 2)

/* Sets s->file for a request with a body of *len bytes, and reduces *len to what is in memory at a time. Returns false
 * if its Content-Range is invalid. */
static bool begin_http_file_transfer(struct http_session *s, const char *method, const char *path,
				     unsigned long long *len)
{
	bool upload = strcmp(method, "PUT") == 0;
	enum lws_token_indexes header = upload ? WSI_TOKEN_HTTP_CONTENT_RANGE : WSI_TOKEN_HTTP_RANGE;
	char range[sizeof(s->file.range)] = "";

	if (!route_is_upload_or_download(method, path))
		return true;
	if (lws_hdr_copy(s->wsi, range, sizeof(range), header) < 0)
		strcpy(range, "?");
	if (!upload) {
		s->file.way = FILE_DOWNLOAD;
		byte_range_parse_http_range(range, &s->file.offset, &s->file.end);
		return true;
	}
	if (*len == 0 || (*range && !byte_range_parse_content_range(range, *len, &s->file.offset)))
		return false;
	s->file.way = FILE_UPLOAD;
	s->file.to_come = *len;
	*len = MIN(*len, LIMIT_TRANSFER_PART_BYTES);
	return true;
}

/* ---- uploads */

static void request_next_http_file_chunk(struct http_session *s);

/* len more bytes of an upload are in s->in. */
static void on_http_upload_data(struct http_session *s, size_t len)
{
	size_t part = s->in.len;

	s->file.to_come -= len;
	if (s->exchange || (part < UPLOAD_CHUNK_BYTES && s->file.to_come > 0))
		return;
	/* If this part is refused, the rest of the body is not read. */
	s->close_after = s->file.to_come > 0;
	request_next_http_file_chunk(s);
	s->file.offset += part;
}

static bool on_upload_chunk_reply(struct http_session *s)
{
	if (s->reply.status != 200 || (s->file.to_come == 0 && s->in.len == 0))
		return true;
	buf_free(&s->out);
	if (!http_client_reserve_body_quota(&s->server->visitors, lws_get_opaque_user_data(s->wsi), s->token,
					    LIMIT_TRANSFER_PART_BYTES)) {
		s->ended = true;
		return true;
	}
	s->late_ms = uv_now(s->server->loop) + LIMIT_HTTPD_BODY_MS;
	lws_set_timeout(s->wsi, PENDING_TIMEOUT_HTTP_CONTENT, SLOW_CLIENT_S);
	lws_rx_flow_control(s->wsi, LWS_RXFLOW_REASON_APPLIES_ENABLE | LWS_RXFLOW_REASON_USER_BOOL |
					    LWS_RXFLOW_REASON_FLAG_PROCESS_NOW);
	on_http_upload_data(s, 0);
	return false;
}

/* ---- downloads */

static void refuse_http_range(struct http_session *s)
{
	snprintf(s->file.range, sizeof(s->file.range), "bytes */%" PRIu64, s->reply.file_bytes);
	s->out.len = 0;
	problem_write_http_error_json(416, STATUS(BAD_DATA), "the range begins at or behind the end of the file",
				      &s->out);
	s->reply.status = 416;
	s->reply.type = "application/problem+json";
}

static void begin_http_download(struct http_session *s)
{
	struct http_file *f = &s->file;
	uint64_t size = s->reply.file_bytes, end = f->end ? MIN(f->end, size) : size;

	f->to_fetch = end - f->offset;
	/* The name of a volume has no character that would need quoting. */
	snprintf(f->disposition, sizeof(f->disposition), "attachment; filename=\"%s\"", s->reply.file);
	if (f->end) {
		snprintf(f->range, sizeof(f->range), "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, f->offset, end - 1,
			 size);
		s->reply.status = 206;
	}
}

static void on_download_chunk_reply(struct http_session *s)
{
	struct http_file *f = &s->file;

	if (s->reply.status != 200 || s->out.len == 0) {
		/* Once the headers are sent, only a short body can tell the client of an error. */
		s->ended = s->headers_sent;
		if (s->reply.status == 200)
			refuse_http_range(s);
		return;
	}
	if (!s->headers_sent)
		begin_http_download(s);
	s->out.len = MIN(s->out.len, f->to_fetch);
	f->offset += s->out.len;
	f->to_fetch -= s->out.len;
	/* The headers of the request are released for a long download, so no other request can follow it. */
	s->close_after |= f->to_fetch > 0;
	lws_set_timeout(s->wsi, PENDING_TIMEOUT_HTTP_CONTENT, SLOW_CLIENT_S);
}

/* s->answer and s->out have clusterd's answer about a part. Returns whether the client gets them. */
static bool on_http_file_chunk_reply(struct http_session *s)
{
	s->ended |= s->file.way == FILE_RELAYED; /* an error, which the client sees as a short body */
	if (s->file.way == FILE_DOWNLOAD)
		on_download_chunk_reply(s);
	return s->file.way != FILE_UPLOAD || on_upload_chunk_reply(s);
}

/* ---- Websockets: /api/v1/domains/NAME/console and /vnc, whose messages are the bytes of the serial port and of VNC,
 * and CTL_WEBSOCKET_PATH for clusterctl. */

#define WEBSOCKET_CHUNK_BYTES 16384
#define CLOSE_CONSOLE_TAKEN_OVER 4409 /* another client has taken over the console; as 409 */
#define QUEUE_BYTES (256u << 10)      /* with more unsent, reading from the guest stops */
#define DOMAINS ROUTE_PREFIX "domains/"

static size_t websocket_queued_bytes(const struct http_session *s)
{
	return s->out.len - s->sent;
}

static void on_display_relay_data(void *data, const void *bytes, size_t len)
{
	struct http_session *s = data;

	set_http_client_authenticated(s);
	s->opened |= len == 0;
	buf_append(&s->out, bytes, len);
	if (websocket_queued_bytes(s) > QUEUE_BYTES)
		display_relay_pause(s->relay, true);
	lws_callback_on_writable(s->wsi);
}

static void on_display_relay_end(void *data, const char *reason, bool taken)
{
	struct http_session *s = data;

	lws_strncpy(s->reason, reason, sizeof(s->reason));
	s->taken = taken;
	s->relay = NULL;
	s->ended = true;
	lws_callback_on_writable(s->wsi);
}

static void on_ctl_relay_accepted(void *data)
{
	set_http_client_authenticated(data);
}

static void on_ctl_relay_data(void *data, const void *bytes, size_t len)
{
	struct http_session *s = data;

	buf_append(&s->out, bytes, len);
	if (websocket_queued_bytes(s) > QUEUE_BYTES)
		ctl_relay_pause(s->ctl, true);
	lws_callback_on_writable(s->wsi);
}

static void on_ctl_relay_end(void *data)
{
	struct http_session *s = data;

	s->ctl = NULL;
	s->ended = true;
	lws_set_timeout(s->wsi, PENDING_TIMEOUT_USER_REASON_BASE, SLOW_CLIENT_S);
}

/* An incomplete request has the limits of an HTTP body. Nonzero: close the connection. */
static int on_ctl_websocket_data(struct http_session *s, const void *in, size_t len)
{
	size_t held = ctl_relay_receive(s->ctl, in, len);

	release_http_request_body(s);
	if (s->ended)
		return 0;
	if (held == 0)
		lws_set_timeout(s->wsi, NO_PENDING_TIMEOUT, 0);
	else if (held <= len)
		lws_set_timeout(s->wsi, PENDING_TIMEOUT_USER_REASON_BASE, LIMIT_HTTPD_BODY_MS / 1000);
	return held && !http_client_reserve_body_quota(&s->server->visitors, http_client_of_connection(s), s->token,
						       held)
		       ? -1
		       : 0;
}

/* Reads the token, the domain and the kind of display from the request. Nonzero: refuse it. */
static int accept_websocket(struct lws *wsi, struct http_session *s)
{
	char path[300], read_only[24];
	bool cookie;
	char *slash;

	if (lws_hdr_copy(wsi, path, sizeof(path), WSI_TOKEN_GET_URI) <= 0)
		return -1;
	read_auth_token(wsi, s->token, &cookie);
	if (strcmp(path, CTL_WEBSOCKET_PATH) == 0) /* no page in a browser has any use for it */
		return cookie || lws_hdr_total_length(wsi, WSI_TOKEN_ORIGIN) > 0 ? -1 : 0;
	slash = strrchr(path, '/');
	if (!*s->token || (cookie && !is_same_origin_request(wsi)) || strncmp(path, DOMAINS, strlen(DOMAINS)) != 0 ||
	    slash <= path + strlen(DOMAINS))
		return -1;
	s->vnc = strcmp(slash, "/vnc") == 0;
	if (!s->vnc && strcmp(slash, "/console") != 0)
		return -1;
	read_query_parameter(wsi, "read_only=", read_only, sizeof(read_only));
	s->read_only = strcmp(read_only, "true") == 0;
	*slash = '\0';
	lws_strncpy(s->domain, path + strlen(DOMAINS), sizeof(s->domain));
	return 0;
}

/* Closes the connection with a reason. Called by a timer: if the callback for writing closes, the library takes the
 * socket for broken and sends no reason. */
static int close_websocket(struct http_session *s)
{
	lws_close_reason(s->wsi, s->taken ? CLOSE_CONSOLE_TAKEN_OVER : LWS_CLOSE_STATUS_NORMAL,
			 (unsigned char *)s->reason, strlen(s->reason));
	return -1;
}

static int write_websocket_chunk(struct http_session *s)
{
	unsigned char part[LWS_PRE + WEBSOCKET_CHUNK_BYTES];
	size_t len =
		websocket_queued_bytes(s) < WEBSOCKET_CHUNK_BYTES ? websocket_queued_bytes(s) : WEBSOCKET_CHUNK_BYTES;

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
	if (websocket_queued_bytes(s) == 0) {
		buf_free(&s->out);
		s->sent = 0;
		ctl_relay_pause(s->ctl, false);
		if (s->relay)
			display_relay_pause(s->relay, false);
	}
	if (websocket_queued_bytes(s) > 0 || s->ended)
		lws_callback_on_writable(s->wsi);
	return 0;
}

/* Handles a callback of libwebsockets. Returns nonzero to close the connection. */
static int on_websocket_event(struct lws *wsi, enum lws_callback_reasons reason, struct http_session *s, void *in,
			      size_t len)
{
	static const struct display_callbacks callbacks = {.on_data = on_display_relay_data,
							   .on_end = on_display_relay_end};
	static const struct ctl_relay_callbacks ctl_callbacks = {
		.on_accepted = on_ctl_relay_accepted, .on_data = on_ctl_relay_data, .on_end = on_ctl_relay_end};
	struct server *server = lws_context_user(lws_get_context(wsi));
	struct display_request request;
	char peer[48];

	switch (reason) {
	case LWS_CALLBACK_FILTER_PROTOCOL_CONNECTION:
		return accept_websocket(wsi, s);
	case LWS_CALLBACK_ESTABLISHED:
		s->server = server;
		s->wsi = wsi;
		lws_get_peer_simple(wsi, peer, sizeof(peer));
		if (!*s->domain) {
			s->ctl =
				ctl_relay_begin(server->loop, server->config.socket, s->token, peer, &ctl_callbacks, s);
			return s->ctl ? 0 : -1;
		}
		request = (struct display_request){s->token, s->domain, s->vnc, s->read_only, peer};
		s->relay = display_relay_begin(server->loop, server->config.socket, &request, &callbacks, s);
		return 0;
	case LWS_CALLBACK_RECEIVE:
		if (s->relay)
			display_relay_send_user_input(s->relay, in, len);
		return s->ctl && len > 0 ? on_ctl_websocket_data(s, in, len) : 0;
	case LWS_CALLBACK_SERVER_WRITEABLE:
		return write_websocket_chunk(s);
	case LWS_CALLBACK_TIMER:
		return close_websocket(s);
	case LWS_CALLBACK_CLOSED:
		ctl_relay_close(TAKE_PTR(s->ctl));
		display_relay_close(s->relay);
		s->relay = NULL;
		buf_free(&s->out);
		return 0;
	default:
		return 0;
	}
}

/* ---- Sending a response */

/* Only replies to GET: others may have a secret, such as a new token, about which the compressed size would tell. */
static bool may_compress_reply(const struct http_session *s)
{
	return s->file.way == FILE_NONE && !s->is_stream && strcmp(http_method_name(s->wsi), "GET") == 0 &&
	       client_accepts_coding(s->wsi, "gzip");
}

static void on_api_response_ready(void *data, struct exchange_reply *reply)
{
	struct http_session *s = data;

	s->exchange = NULL;
	s->reply = *reply;
	buf_free(&s->out);
	s->out = reply->body;
	reply->body = (struct buf){0};
	reply->set_token = NULL;
	s->reply.body = (struct buf){0};
	if (s->reply.accepted)
		set_http_client_authenticated(s);
	if (!on_http_file_chunk_reply(s))
		return;
	s->gzip = may_compress_reply(s) && content_coding_gzip(&s->out);
	s->ready = true;
	schedule_http_write(s);
}

static void on_http_response_chunk(void *data, const void *part, size_t len)
{
	struct http_session *s = data;

	set_http_client_authenticated(s);
	s->is_stream = s->ready = true;
	s->reply.status = 200;
	s->reply.type = "text/event-stream";
	buf_append(&s->out, part, len);
	if (s->out.len - s->sent > STREAM_QUEUE_BYTES)
		s->ended = true;
	schedule_http_write(s);
}

static void on_http_file_part(void *data, const void *part, size_t len, uint64_t left)
{
	struct http_session *s = data;

	set_http_client_authenticated(s);
	s->reply.status = 200;
	s->reply.type = "application/octet-stream";
	s->file.way = FILE_RELAYED;
	s->file.to_fetch = left;
	s->exchange = left ? s->exchange : NULL;
	s->ready = s->close_after = true;
	buf_append(&s->out, part, len);
	lws_set_timeout(s->wsi, PENDING_TIMEOUT_HTTP_CONTENT, SLOW_CLIENT_S);
	schedule_http_write(s);
}

static void on_http_response_end(void *data)
{
	struct http_session *s = data;

	s->exchange = NULL;
	s->close_after = true;
	schedule_http_write(s);
}

static int add_http_header(struct lws *wsi, const char *name, const char *value, unsigned char **p, unsigned char *end)
{
	return *value ? lws_add_http_header_by_name(wsi, (const unsigned char *)name, (const unsigned char *)value,
						    (int)strlen(value), p, end)
		      : 0;
}

static int write_http_headers(struct http_session *s)
{
	unsigned char buffer[LWS_PRE + 4096], *start = buffer + LWS_PRE, *p = start, *end = buffer + sizeof(buffer) - 1;
	lws_filepos_t len = s->is_stream ? LWS_ILLEGAL_HTTP_CONTENT_LEN : s->out.len + s->file.to_fetch;
	char cookie[TOKEN_CHARS + 100] = "";

	if (s->reply.set_token)
		snprintf(cookie, sizeof(cookie),
			 TOKEN_COOKIE "=%s; Path=/; Secure; HttpOnly; SameSite=Strict; Max-Age=%u", s->reply.set_token,
			 s->reply.set_token_s);
	if (lws_add_http_common_headers(s->wsi, (unsigned)s->reply.status, s->reply.type, len, &p, end) ||
	    add_http_header(s->wsi, "cache-control:", "no-store", &p, end) ||
	    add_http_header(s->wsi, "content-encoding:", s->gzip ? "gzip" : "", &p, end) ||
	    add_http_header(s->wsi, "etag:", s->reply.etag, &p, end) ||
	    add_http_header(s->wsi, "location:", s->reply.location, &p, end) ||
	    add_http_header(s->wsi, "idempotent-replayed:", s->reply.replayed ? "true" : "", &p, end) ||
	    add_http_header(s->wsi, "set-cookie:", cookie, &p, end) ||
	    add_http_header(s->wsi, "www-authenticate:", s->reply.status == 401 ? "Bearer" : "", &p, end) ||
	    add_http_header(s->wsi, "content-range:", s->file.range, &p, end) ||
	    add_http_header(s->wsi, "content-disposition:", s->file.disposition, &p, end) ||
	    add_http_header(s->wsi, "accept-ranges:", *s->file.disposition ? "bytes" : "", &p, end) ||
	    lws_finalize_write_http_header(s->wsi, start, &p, end))
		return -1;
	s->headers_sent = true;
	if (s->is_stream || s->file.to_fetch > 0) /* it may last for days */
		lws_http_headers_detach(s->wsi);
	if (!s->is_stream && s->out.len == 0)
		return s->close_after || lws_http_transaction_completed(s->wsi) ? -1 : 0;
	schedule_http_write(s);
	return 0;
}

static int write_http_response_chunk(struct http_session *s)
{
	unsigned char part[LWS_PRE + CHUNK_BYTES];
	size_t len = s->out.len - s->sent;
	bool last;

	if (!s->ready || (s->ended && !s->is_stream))
		return s->ended ? -1 : 0;
	if (!s->headers_sent)
		return write_http_headers(s);
	if (s->is_stream && (len == 0 || s->ended)) {
		suspend_http_connection(s);
		return s->ended || s->close_after ? -1 : 0;
	}
	len = len < CHUNK_BYTES ? len : CHUNK_BYTES;
	last = !s->is_stream && s->sent + len == s->out.len && s->file.to_fetch == 0;
	memcpy(part + LWS_PRE, s->out.data + s->sent, len);
	if (lws_write(s->wsi, part + LWS_PRE, len, last ? LWS_WRITE_HTTP_FINAL : LWS_WRITE_HTTP) < (int)len)
		return -1;
	s->sent += len;
	if (!s->is_stream)
		lws_set_timeout(s->wsi, PENDING_TIMEOUT_HTTP_CONTENT, SLOW_CLIENT_S);
	if (last)
		return s->close_after || lws_http_transaction_completed(s->wsi) ? -1 : 0;
	if (s->sent == s->out.len)
		s->out.len = s->sent = 0;
	if (s->out.len == 0 && s->file.to_fetch > 0)
		request_next_http_file_chunk(s);
	else if (s->out.len > 0 || s->close_after || s->is_stream)
		schedule_http_write(s);
	return 0;
}

/* ---- requests -------------------------------------------------------------------- */

/* Refuses a parameter that no request has, or whose value is too long: a misspelt "dry-run" would be carried out.
 * Returns whether all are known. */
static bool validate_query_string(struct http_session *s)
{
	static const struct {
		const char *name;
		size_t size;
	} known[] = {{"fields=", FIELDS_CHARS}, {"after=", AFTER_CHARS},  {"limit=", NAME_CHARS},
		     {"order=", NAME_CHARS},	{"wait=", NAME_CHARS},	  {"dry_run=", NAME_CHARS},
		     {"since=", NAME_CHARS},	{"project=", AFTER_CHARS}};

	for (int n = 0, len; (len = lws_hdr_fragment_length(s->wsi, WSI_TOKEN_HTTP_URI_ARGS, n)) > 0; n++) {
		_cleanup_free_ char *one = mem_alloc((size_t)len + 2), *text = NULL;
		size_t i = 0;

		lws_hdr_copy_fragment(s->wsi, one, len + 2, WSI_TOKEN_HTTP_URI_ARGS, n);
		while (i < ARRAY_SIZE(known) && strncmp(one, known[i].name, strlen(known[i].name)) != 0)
			i++;
		if (i < ARRAY_SIZE(known) && (size_t)len + 1 < known[i].size)
			continue;
		text = str_printf("the parameter '%.*s' %s", (int)MIN(strspn(one, NAME_LETTERS), 40), one,
				  i < ARRAY_SIZE(known) ? "is too long"
							: "is unknown or has no value; see " ROUTE_PREFIX
							  "openapi.json");
		send_http_error(s, 400, STATUS(USAGE), text);
		return false;
	}
	return true;
}

static bool route_takes_query_params(const char *method, const char *path)
{
	struct route_match match;
	bool by_query = route_find_by_url_path(method, path, &match) && match.route && match.route->by_query;

	route_url_match_clear(&match);
	return by_query;
}

/* Makes the parameters of the query the body of the request, so that they are checked like its fields. Returns false,
 * after an error was sent, if one has no value. */
static bool url_query_to_json_body(struct http_session *s)
{
	json_t *body = json_object();
	_cleanup_free_ char *text = NULL;
	bool ok = true;

	for (int n = 0, len; ok && (len = lws_hdr_fragment_length(s->wsi, WSI_TOKEN_HTTP_URI_ARGS, n)) > 0; n++) {
		_cleanup_free_ char *name = mem_alloc((size_t)len + 2);
		char *value;

		lws_hdr_copy_fragment(s->wsi, name, len + 2, WSI_TOKEN_HTTP_URI_ARGS, n);
		value = strchr(name, '=');
		if (value)
			*value++ = '\0';
		ok = value && json_object_set_new(body, name, json_string(value)) == 0;
	}
	text = json_dumps(body, JSON_COMPACT);
	json_decref(body);
	s->in.len = 0;
	if (ok)
		buf_printf(&s->in, "%s", text);
	else
		send_http_error(s, 400, STATUS(USAGE), "each parameter needs a value, in UTF-8");
	return ok;
}

/* Returns NULL if there is none. Owner: caller. */
static char *read_idempotency_key(struct lws *wsi)
{
	static const char name[] = "idempotency-key:";
	int len = lws_hdr_custom_length(wsi, name, sizeof(name) - 1);
	char *key = len < 0 ? NULL : mem_alloc((size_t)len + 2);

	if (key)
		lws_hdr_custom_copy(wsi, key, len + 2, name, sizeof(name) - 1);
	return key;
}

static void start_api_request(struct http_session *s, const char *method, const char *path, bool is_login)
{
	static const struct exchange_callbacks callbacks = {.on_reply = on_api_response_ready,
							    .on_part = on_http_response_chunk,
							    .on_end = on_http_response_end,
							    .on_file_part = on_http_file_part};
	char fields[FIELDS_CHARS], after[AFTER_CHARS], limit[NAME_CHARS], order[NAME_CHARS], wait[NAME_CHARS];
	char project[AFTER_CHARS], since[NAME_CHARS], dry[NAME_CHARS], seen[64], tag[64], peer[48], last[24] = "";
	_cleanup_free_ char *key = read_idempotency_key(s->wsi);

	read_query_parameter(s->wsi, "fields=", fields, sizeof(fields));
	read_query_parameter(s->wsi, "after=", after, sizeof(after));
	read_query_parameter(s->wsi, "limit=", limit, sizeof(limit));
	read_query_parameter(s->wsi, "order=", order, sizeof(order));
	read_query_parameter(s->wsi, "since=", since, sizeof(since));
	read_query_parameter(s->wsi, "project=", project, sizeof(project));
	read_query_parameter(s->wsi, "wait=", wait, sizeof(wait));
	read_query_parameter(s->wsi, "dry_run=", dry, sizeof(dry));
	read_if_match_header(s->wsi, seen, sizeof(seen));
	lws_get_peer_simple(s->wsi, peer, sizeof(peer));
	read_http_header(s->wsi, WSI_TOKEN_HTTP_IF_NONE_MATCH, tag, sizeof(tag));
	if (lws_hdr_custom_copy(s->wsi, last, sizeof(last), "last-event-id:", 14) < 0)
		*last = '\0';
	const struct exchange_request request = {.method = method,
						 .path = path,
						 .token = is_login ? "" : s->token,
						 .address = peer,
						 .body = s->in.data,
						 .body_len = s->in.len,
						 .offset = s->file.offset,
						 .fields = fields,
						 .after = after,
						 .limit = limit,
						 .order = order,
						 .since = since,
						 .project = project,
						 .wait = wait,
						 .dry_run = dry,
						 .if_match = seen,
						 .idempotency_key = key,
						 .if_none_match = tag,
						 .last_event_id = last};
	/* exchange.c has its own time-out for clusterd's answer. */
	lws_set_timeout(s->wsi, NO_PENDING_TIMEOUT, 0);
	s->exchange = exchange_begin_api_request(&s->server->upstream, &request, &callbacks, s);
	release_http_request_body(s);
}

static const char *api_path_of_uri(const char *uri)
{
	return strcmp(uri, "/metrics") == 0 ? uri + 1 : uri + strlen(ROUTE_PREFIX);
}

/* Returns whether clusterd answers the path without a token. It gets none then, so none can count as accepted. */
static bool is_public_api_path(const char *path)
{
	return strcmp(path, "login") == 0 || strcmp(path, ROUTE_SETUP) == 0;
}

/* Reads the token. Returns false, after an error was sent, if the path needs a token and there is no possible one. */
static bool require_auth_token(struct http_session *s, const char *path, bool *ret_cookie)
{
	read_auth_token(s->wsi, s->token, ret_cookie);
	if (is_public_api_path(path) || strcmp(path, "openapi.json") == 0 ||
	    (strlen(s->token) == CREDENTIAL_HEX && strspn(s->token, "0123456789abcdef") == CREDENTIAL_HEX))
		return true;
	send_http_error(s, 401, STATUS(PERMISSION),
			"a token is required: create one with 'clusterctl token create', or log in at " ROUTE_PREFIX
			"login");
	return false;
}

/* Starts to answer a request that is complete. uri: its path. */
static void dispatch_http_request(struct http_session *s, const char *uri)
{
	const char *method = http_method_name(s->wsi);
	const char *path = api_path_of_uri(uri);
	bool cookie;

	if (s->begun)
		return;
	s->begun = true;
	if (!require_auth_token(s, path, &cookie))
		return;
	if (cookie && strcmp(method, "GET") != 0 && !is_same_origin_request(s->wsi))
		send_http_error(s, 403, STATUS(PERMISSION), "the request came from a page of another server");
	else if (route_takes_query_params(method, path) ? url_query_to_json_body(s) : validate_query_string(s))
		start_api_request(s, method, path, is_public_api_path(path));
}

/* Asks clusterd about the next part of s->file, and does not read from the client meanwhile. */
static void request_next_http_file_chunk(struct http_session *s)
{
	suspend_http_connection(s);
	s->ready = false;
	buf_free(&s->out);
	if (s->file.way == FILE_RELAYED) {
		lws_set_timeout(s->wsi, NO_PENDING_TIMEOUT, 0);
		exchange_request_file_part(s->exchange);
		return;
	}
	if (s->begun)
		start_api_request(s, s->file.way == FILE_UPLOAD ? "PUT" : "GET", api_path_of_uri(s->uri), false);
	else
		dispatch_http_request(s, s->uri);
}

static const char *mime_type_of_file(const char *file)
{
	static const char *const types[][2] = {
		{".html", "text/html; charset=utf-8"},
		{".js", "text/javascript"},
		{".css", "text/css"},
		{".svg", "image/svg+xml"},
		{".png", "image/png"},
		{".woff2", "font/woff2"},
		{".json", "application/json"},
		{".ico", "image/x-icon"},
	};
	const char *end = strrchr(file, '.');

	for (size_t i = 0; end && i < ARRAY_SIZE(types); i++)
		if (strcmp(end, types[i][0]) == 0)
			return types[i][1];
	return "application/octet-stream";
}

/* Sends a file, or a compressed form that the console's build has put beside it. Returns like lws_serve_http_file(). */
static int send_static_file(struct lws *wsi, const char *file)
{
	static const struct {
		const char *name, *suffix;
	} codings[] = {{"br", ".br"}, {"gzip", ".gz"}};

	for (size_t i = 0; i < ARRAY_SIZE(codings); i++) {
		_cleanup_free_ char *packed = str_printf("%s%s", file, codings[i].suffix), *headers = NULL;

		if (!client_accepts_coding(wsi, codings[i].name) || access(packed, R_OK) < 0)
			continue;
		headers = str_printf("content-encoding: %s\r\nvary: accept-encoding\r\n", codings[i].name);
		return lws_serve_http_file(wsi, packed, mime_type_of_file(file), headers, (int)strlen(headers));
	}
	return lws_serve_http_file(wsi, file, mime_type_of_file(file), NULL, 0);
}

/* Serves the web console. It needs no token: its files say nothing about the cluster. */
static int serve_web_ui_static_file(struct http_session *s, const char *uri)
{
	const char *directory = s->server->config.web;
	_cleanup_free_ char *file = NULL;
	struct stat info;
	int rc;

	if (directory && !strstr(uri, "/."))
		file = str_printf("%s%s%s", directory, uri, uri[strlen(uri) - 1] == '/' ? "index.html" : "");
	if (!file || stat(file, &info) < 0 || !S_ISREG(info.st_mode)) {
		send_http_error(s, 404, STATUS(NO_SUCH), "page not found; the API is below " ROUTE_PREFIX);
		return 0;
	}
	rc = send_static_file(s->wsi, file);
	return rc < 0 || (rc > 0 && lws_http_transaction_completed(s->wsi)) ? -1 : 0;
}

/* Prepares to read the body, or sends an error. No memory is used for clients without a possible token. */
static void prepare_to_read_http_body(struct http_session *s, const char *uri, unsigned long long len)
{
	const char *path = api_path_of_uri(uri);
	bool is_login = is_public_api_path(path), cookie;

	s->begun = s->close_after = true;
	if (!require_auth_token(s, path, &cookie))
		return;
	if (len > (is_login ? LIMIT_HTTPD_LOGIN_BYTES : REQUEST_BODY_BYTES)) {
		send_http_error(s, 413, STATUS(BAD_DATA), "the request is too large");
		return;
	}
	if (!http_client_reserve_body_quota(&s->server->visitors, http_client_of_connection(s), s->token, len)) {
		send_http_error(s, 503, STATUS(RETRY), "too many large requests at the moment: try again");
		return;
	}
	s->begun = s->close_after = false;
	s->late_ms = uv_now(s->server->loop) + LIMIT_HTTPD_BODY_MS;
}

/* Returns the status code for a request whose headers are too long, or 0 if they are not. */
static int check_http_header_length(struct lws *wsi)
{
	int uri = 0, all = 0, cookies = lws_hdr_total_length(wsi, WSI_TOKEN_HTTP_COOKIE);

	for (int i = 0; i < WSI_TOKEN_COUNT; i++) {
		int len = lws_hdr_total_length(wsi, (enum lws_token_indexes)i);

		all += len;
		if (i == WSI_TOKEN_GET_URI || i == WSI_TOKEN_POST_URI || i == WSI_TOKEN_PUT_URI ||
		    i == WSI_TOKEN_PATCH_URI || i == WSI_TOKEN_DELETE_URI || i == WSI_TOKEN_HTTP_URI_ARGS)
			uri += len;
	}
	if (uri > REQUEST_HEADERS_BYTES)
		return 414;
	return cookies > REQUEST_HEADERS_BYTES || all - cookies > REQUEST_HEADERS_BYTES ? 431 : 0;
}

static int on_http_request(struct http_session *s, const char *uri)
{
	int refused = check_http_header_length(s->wsi);
	unsigned long long len;
	char length[24];

	if (refused) {
		s->begun = s->close_after = true;
		send_http_error(s, refused, STATUS(BAD_DATA),
				refused == 414 ? "the URL is longer than 8 KiB: send the rest in the body"
					       : "the headers, or the cookies of this host, are longer than 8 KiB");
		return 0;
	}
	read_http_header(s->wsi, WSI_TOKEN_HTTP_CONTENT_LENGTH, length, sizeof(length));
	if (strcmp(uri, "/metrics") != 0 && strncmp(uri, ROUTE_PREFIX, strlen(ROUTE_PREFIX)) != 0)
		return serve_web_ui_static_file(s, uri);
	len = strtoull(length, NULL, 10);
	lws_strncpy(s->uri, uri, sizeof(s->uri));
	if (!begin_http_file_transfer(s, http_method_name(s->wsi), api_path_of_uri(s->uri), &len)) {
		s->begun = s->close_after = true;
		send_http_error(
			s, 400, STATUS(BAD_DATA),
			"data need a Content-Length, and to continue an upload a Content-Range of that length: bytes "
			"FIRST-LAST/SIZE");
	} else if (len > 0) {
		prepare_to_read_http_body(s, uri, len); /* answered when its body is complete */
	} else {
		/* With other methods the library would keep waiting for a body. */
		s->close_after = !*length && strcmp(http_method_name(s->wsi), "GET") != 0 &&
				 strcmp(http_method_name(s->wsi), "DELETE") != 0;
		suspend_http_connection(s);
		dispatch_http_request(s, uri);
	}
	return 0;
}

static int on_http_body(struct http_session *s, const void *in, size_t len)
{
	/* The rest of a refused body is read and dropped until the answer is sent. */
	if (s->begun && (s->file.way != FILE_UPLOAD || s->ready))
		return 0;
	if (s->in.len + len > REQUEST_BODY_BYTES || uv_now(s->server->loop) > s->late_ms)
		return -1;
	buf_append(&s->in, in, len);
	if (s->file.way == FILE_UPLOAD)
		on_http_upload_data(s, len);
	return 0;
}

/* Returns nonzero to refuse the new connection, if its address already has too many. */
static int limit_unauthenticated_http_conns(struct server *server, int fd)
{
	struct sockaddr_storage peer = {0};
	socklen_t len = sizeof(peer);
	char address[NI_MAXHOST];

	if (getpeername(fd, (struct sockaddr *)&peer, &len) < 0 ||
	    getnameinfo((struct sockaddr *)&peer, len, address, sizeof(address), NULL, 0, NI_NUMERICHOST) != 0)
		return -1;
	return http_clients_subnet_below_limit(&server->visitors, address) ? 0 : -1;
}

static void on_http_client_connected(struct server *server, struct lws *wsi)
{
	struct http_client *surplus;
	char address[48];

	lws_get_peer_simple(wsi, address, sizeof(address));
	lws_set_opaque_user_data(wsi, http_client_new(&server->visitors, address, wsi));
	surplus = http_clients_pick_eviction(&server->visitors);
	if (surplus)
		lws_set_timeout(surplus->connection, PENDING_TIMEOUT_USER_REASON_BASE, LWS_TO_KILL_ASYNC);
}

static int on_libwebsockets_event(struct lws *wsi, enum lws_callback_reasons reason, void *user, void *in, size_t len)
{
	struct server *server = lws_context_user(lws_get_context(wsi));
	struct http_session *s = user;

	switch (reason) {
	case LWS_CALLBACK_OPENSSL_LOAD_EXTRA_SERVER_VERIFY_CERTS:
		server_certificates_attach(server->certificates, user);
		return 0;
	case LWS_CALLBACK_FILTER_NETWORK_CONNECTION:
		return limit_unauthenticated_http_conns(server, (int)(intptr_t)in);
	case LWS_CALLBACK_SERVER_NEW_CLIENT_INSTANTIATED:
		on_http_client_connected(server, wsi);
		return 0;
	case LWS_CALLBACK_WSI_DESTROY:
		http_client_free(&server->visitors, lws_get_opaque_user_data(wsi));
		lws_set_opaque_user_data(wsi, NULL);
		return 0;
	case LWS_CALLBACK_HTTP:
		s->server = server;
		s->wsi = wsi;
		http_session_clear(s);
		return on_http_request(s, in);
	case LWS_CALLBACK_HTTP_BODY:
		return on_http_body(s, in, len);
	case LWS_CALLBACK_HTTP_BODY_COMPLETION:
		dispatch_http_request(s, s->uri);
		return 0;
	case LWS_CALLBACK_HTTP_WRITEABLE:
		return write_http_response_chunk(s);
	case LWS_CALLBACK_HTTP_FILE_COMPLETION:
		return lws_http_transaction_completed(wsi) ? -1 : 0;
	case LWS_CALLBACK_HTTP_DROP_PROTOCOL:
	case LWS_CALLBACK_CLOSED_HTTP:
		if (s && s->server) /* else it has sent no request */
			http_session_clear(s);
		return 0;
	case LWS_CALLBACK_FILTER_PROTOCOL_CONNECTION:
	case LWS_CALLBACK_ESTABLISHED:
	case LWS_CALLBACK_RECEIVE:
	case LWS_CALLBACK_SERVER_WRITEABLE:
	case LWS_CALLBACK_TIMER:
	case LWS_CALLBACK_CLOSED:
		return on_websocket_event(wsi, reason, s, in, len);
	default:
		return 0;
	}
}

/* ---- start ----------------------------------------------------------------------- */

static void on_libwebsockets_log(int level, const char *line)
{
	if (level & LLL_ERR)
		log_error("%.*s", (int)strcspn(line, "\n"), line);
	else
		log_warning("%.*s", (int)strcspn(line, "\n"), line);
}

int server_start_http(uv_loop_t *loop, const struct server_config *config, struct server **ret, struct err *err)
{
	static const struct lws_protocols protocols[] = {{.name = "gantry",
							  .callback = on_libwebsockets_event,
							  .per_session_data_size = sizeof(struct http_session)},
							 {0}};
	struct server *server = mem_alloc(sizeof(*server));
	void *loops[] = {loop};
	struct lws_context_creation_info info = {
		.port = config->port,
		.iface = config->address,
		.protocols = protocols,
		.user = server,
		.foreign_loops = loops,
		.ssl_cert_filepath = config->cert,
		.ssl_private_key_filepath = config->key,
		.ssl_cipher_list = CIPHERS,
		.alpn = "http/1.1", /* with HTTP/2 the library hides headers that it does not know: Last-Event-ID */
		.ssl_options_set = SSL_OP_NO_TLSv1 | SSL_OP_NO_TLSv1_1 | SSL_OP_NO_RENEGOTIATION,
		.max_http_header_data = HEADERS_BUFFER_BYTES,
		.pt_serv_buf_size = TLS_RECORD_BYTES,
		.timeout_secs = SLOW_CLIENT_S,
		.uid = getuid() == 0 ? (int)ctl_httpd_uid() : -1,
		.gid = getuid() == 0 ? NO_GROUP : -1,
		.options = LWS_SERVER_OPTION_LIBUV | LWS_SERVER_OPTION_DO_SSL_GLOBAL_INIT |
			   LWS_SERVER_OPTION_FAIL_UPON_UNABLE_TO_BIND |
			   LWS_SERVER_OPTION_HTTP_HEADERS_SECURITY_BEST_PRACTICES_ENFORCE,
	};

	server->loop = loop;
	server->config = *config;
	server->upstream = (struct exchange_upstream){.loop = loop, .socket = config->socket};
	lws_set_log_level(LLL_ERR | LLL_WARN, on_libwebsockets_log);
	server->certificates = server_certificates_new(config->cert, config->key, PATH_PKI_CONSOLE);
	server->context = lws_create_context(&info);
	if (!server->context) {
		server_certificates_free(server->certificates);
		free(server);
		return err_set(err, EIO, "cannot listen on port %d with the certificate %s: see the lines above",
			       config->port, config->cert);
	}
	*ret = server;
	return 0;
}
