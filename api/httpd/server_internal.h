/* What server.c (HTTP), server_transfer.c (uploads, downloads) and server_socket.c (websockets) share. */
#pragma once

#include <libwebsockets.h>

#include "api/httpd/exchange.h"
#include "api/httpd/screen_relay.h"
#include "api/httpd/server.h"
#include "api/httpd/visitors.h"

#define TOKEN_COOKIE "__Host-gantry"
#define TOKEN_CHARS 128

struct server {
	uv_loop_t *loop;
	struct server_config config;
	struct lws_context *context;
	struct visitors visitors;
	struct exchange_upstream upstream;
};

/* The file in a request or in its answer. One part at a time is in memory. */
struct http_file {
	enum { FILE_NONE, FILE_UP, FILE_DOWN } way;
	uint64_t offset;		  /* of the next part */
	uint64_t to_come;		  /* FILE_UP: bytes that the client has not sent yet */
	uint64_t to_fetch;		  /* FILE_DOWN: bytes that clusterd has not sent yet */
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
	struct exchange_answer answer;
	bool begun, ready, headers_sent, is_stream, ended, close_after;
	struct http_file file;
	char token[TOKEN_CHARS];
	/* websocket */
	struct screen_relay *relay;
	char domain[256];
	bool vnc, read_only;
	bool opened; /* the client has to be told that it is open, even without output */
	bool taken;  /* it ended because another client has taken over the console */
	char reason[120];
};

/* ---- server.c */
/* Reads an argument of the query, such as "limit=". "" if it is missing, or too long for size with its name. */
void server__argument(struct lws *wsi, const char *name, char *ret, size_t size);
/* Reads the token of a request from its Authorization header or from the cookie (*ret_cookie). "" if it has none. */
void server__token(struct lws *wsi, char ret[TOKEN_CHARS], bool *ret_cookie);
/* Notes that clusterd has accepted the token of this session. */
void server__accepted(struct http_session *s);
/* Returns whether the request comes from a page of this server, and not from another site open in the browser. */
bool server__same_origin(struct lws *wsi);

/* Asks clusterd about the next part of s->file, and does not read from the client meanwhile. */
void server__ask_part(struct http_session *s);

/* ---- server_transfer.c */
/* Sets s->file for a request with a body of *len bytes, and reduces *len to what is in memory at a time. Returns false
 * if its Content-Range is invalid. */
bool server__file_begin(struct http_session *s, const char *method, const char *path, unsigned long long *len);
/* len more bytes of an upload are in s->in. */
void server__file_received(struct http_session *s, size_t len);
/* s->answer and s->out have clusterd's answer about a part. Returns whether the client gets them. */
bool server__file_answered(struct http_session *s);

/* ---- server_socket.c */
/* Handles a callback of libwebsockets. Returns nonzero to close the connection. */
int server__on_socket(struct lws *wsi, enum lws_callback_reasons reason, struct http_session *s, void *in, size_t len);
