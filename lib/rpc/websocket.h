/* The client's side of a websocket (RFC 6455) that carries a stream of bytes: the boundaries of messages mean nothing,
 * and there are no extensions. It works between buffers, without I/O. */
#pragma once

#include "lib/rpc/frame.h"

struct websocket {
	struct buf in;	/* the owner appends what the server has sent */
	struct buf out; /* the owner sends and empties it */
	char accept[32];
	uint64_t payload_left; /* of the data frame that is arriving */
};

/* Puts the HTTP request into `out`. token: a bearer token, or "". Owner: caller. */
struct websocket *websocket_new(const char *host, int port, const char *path, const char *token);
/* NULL is allowed. */
void websocket_free(struct websocket *ws);
/* Returns 1 once `in` had the server's consent, 0 if more is needed. -EPROTO: it has answered otherwise. */
int websocket_read_upgrade(struct websocket *ws, struct err *err);
/* Moves the payload from `in` to the parser, and answers pings. Returns 1 if the server has closed the websocket,
 * otherwise 0. -EPROTO: a frame is invalid. */
int websocket_read(struct websocket *ws, struct frame_parser *parser, struct err *err);
void websocket_write(struct websocket *ws, const void *data, size_t len);
