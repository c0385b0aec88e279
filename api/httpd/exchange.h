/* Handles one request below /api/v1/: looks it up in the table of routes, asks clusterd on a connection of its own with
 * the client's token, and answers in JSON. Errors have the same text as on the command line (RFC 9457). Independent of
 * the HTTP library. */
#pragma once

#include <uv.h>

#include "api/httpd/idle_conns.h"
#include "lib/base/buf.h"

struct exchange;

/* How exchanges reach clusterd. It outlives them. */
struct exchange_upstream {
	uv_loop_t *loop;
	const char *socket;
	struct idle_conns idle;
};

/* All texts are borrowed for the duration of the call. "": not given. */
struct exchange_request {
	const char *method, *path; /* path: after the prefix, still encoded */
	const char *token;
	const char *address; /* of the client */
	const void *body;
	size_t body_len;
	uint64_t offset; /* in the file of a transfer: of the body, or of the part to answer with */
	const char *fields, *after, *limit, *order, *since, *wait, *dry_run; /* of the query */
	const char *project;						     /* likewise; may be NULL */
	const char *if_match, *if_none_match, *last_event_id;
	const char *idempotency_key; /* NULL: none */
};

struct exchange_reply {
	int status;
	const char *type;
	struct buf body;
	char etag[48], location[64]; /* "": none */
	char *set_token;	     /* new value of the cookie; "": delete it; NULL: keep it. Owner: the exchange */
	unsigned set_token_s;
	bool replayed; /* that of an earlier request with the same idempotency key */
	bool accepted; /* clusterd has accepted the token */

	/* If the body is a part of a download: its name and its whole size. */
	char file[256];
	uint64_t file_bytes;
};

struct exchange_callbacks {
	/* Called once, unless the exchange is dropped; the exchange ends with it. The callback may take the body. */
	void (*on_reply)(void *data, struct exchange_reply *reply);
	/* Called for each part of the stream of events, in place of on_reply. The first part may be empty. */
	void (*on_part)(void *data, const void *part, size_t len);
	/* Called when the stream has ended; the exchange ends with it. */
	void (*on_end)(void *data);
	/* Called for each part of a file, in place of on_reply, which only follows after an error. left: the bytes that
	 * are still to come; with 0 the exchange ends, otherwise it waits for exchange_request_file_part(). */
	void (*on_file_part)(void *data, const void *part, size_t len, uint64_t left);
};

/* Callbacks are called from the loop, never from within this function. Owner: caller, until on_reply or on_end
 * returns. */
struct exchange *exchange_begin_api_request(struct exchange_upstream *upstream, const struct exchange_request *request,
					    const struct exchange_callbacks *callbacks, void *data);
void exchange_request_file_part(struct exchange *x);
/* Cancels the request: no callback is called after this. NULL is allowed. */
void exchange_cancel_api_request(struct exchange *x);
