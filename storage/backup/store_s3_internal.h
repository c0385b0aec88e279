/* Shared by store_s3.c (the store) and store_s3_lock.c (object locks and old versions). */
#pragma once

#include <curl/curl.h>
#include <libxml/parser.h>
#include <stdbool.h>

#include "storage/backup/repo_store.h"

struct store_s3 {
	struct store store;
	struct store_ops ops; /* with the list_lag_s of this server */
	CURL *curl;	      /* keeps its connection between requests */
	char *server;	      /* "HOST:PORT" for messages */
	char *bucket;	      /* "https://HOST:PORT/BUCKET" */
	char *prefix;	      /* of the objects' keys: empty, or ends with '/' */
	char *signer;	      /* for libcurl: "aws:amz:REGION:s3" */
	char *access_key, *secret_key;
	bool answered; /* the server has answered once, so that it is worth waiting for */
};

struct s3_request {
	const char *verb, *what; /* for messages: "cannot VERB WHAT" */
	const char *method;	 /* NULL: GET */
	const char *name;	 /* of the object; NULL: the bucket */
	const char *query;	 /* encoded; NULL: none */
	const void *body;
	size_t body_len;
	size_t max; /* size of the answer's body */
};

/* Sends a request, also again if the server is busy. Appends the answer to body. */
int s3__do(struct store_s3 *s, const struct s3_request *r, struct buf *body, struct err *err);
/* Encodes everything but letters, digits, "-_.~" and the characters of keep, as signatures require it. */
void s3__encode(struct buf *to, const char *text, const char *keep);
/* Parses an answer; NULL: it is no valid XML. Owner: caller, xmlFreeDoc(). */
xmlDoc *s3__parse(const struct buf *text, size_t begin);
/* Returns the text of a child element, "" if there is none. It may be printed on a terminal, and no key of ours has
 * control characters, so they are replaced. Owner: caller. */
char *s3__text(const xmlNode *node, const char *name);

/* ---- store_s3_lock.c: see struct store_ops */
int s3__prove_lock(struct store *store, struct err *err);
int s3__recover(struct store *store, uint64_t since_s, uint64_t *ret_n, struct err *err);
