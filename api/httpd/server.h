/* The HTTPS server: connections, TLS, HTTP/1.1 and websockets, by libwebsockets on our loop. exchange.h answers the
 * requests; the files of the web console come from a directory.
 *
 * Limits: REQUEST_HEADERS_BYTES for the headers of a request and as much for its cookies, REQUEST_BODY_BYTES for its
 * body unless that is an upload; those of http_clients.h. A client that reads nothing for SLOW_CLIENT_S is
 * disconnected, and so is one with STREAM_QUEUE_BYTES of a stream unread. */
#pragma once

#include <uv.h>

#include "lib/base/err.h"

#define REQUEST_HEADERS_BYTES 8192
#define HEADERS_BUFFER_BYTES 65535 /* with more the library closes the connection without an answer */
#define REQUEST_BODY_BYTES (1u << 20)
#define SLOW_CLIENT_S 30
#define STREAM_QUEUE_BYTES (1u << 20)

struct server_config {
	const char *address; /* NULL: all */
	int port;
	const char *cert, *key; /* PEM files, read before the process gives up root */
	const char *web;	/* directory of the web console; NULL: none */
	const char *socket;	/* clusterd's */
};

struct server;

/* Starts to listen, and gives up root: the process becomes the user gantry-httpd, or nobody. The strings of config have
 * to stay valid as long as the server. -EIO: it cannot listen on the port with this certificate. */
int server_start_http(uv_loop_t *loop, const struct server_config *config, struct server **ret, struct err *err);
