/* The clients that are connected, and limits for strangers: those whose token clusterd has not accepted yet. Addresses
 * of one site (lib/base/ip_prefix.h) count together. Pure.
 * Limits: LIMIT_HTTPD_*. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/ip_prefix.h"

#define HTTP_TOKEN_CACHE_SIZE 1024 /* remembered as accepted; with more of them the oldest is forgotten */

struct http_client {
	struct http_client *next;
	void *connection; /* for the owner */
	char site[IP_SITE_CHARS];
	bool known;
	size_t body; /* bytes reserved for the body of its request */
	bool body_known;
};

struct http_clients {
	struct http_client *newest;
	size_t bodies, unauthenticated_bodies;
	uint32_t tokens[HTTP_TOKEN_CACHE_SIZE]; /* hashes; they only decide which limits apply */
	size_t next_token;
};

/* Returns whether one more client of this address may connect. */
bool http_clients_subnet_below_limit(const struct http_clients *v, const char *address);
struct http_client *http_client_new(struct http_clients *v, const char *address, void *connection);
void http_client_free(struct http_clients *v, struct http_client *visitor);
/* Returns the stranger to disconnect if there are too many, the oldest of the site that has most; else NULL. */
struct http_client *http_clients_pick_eviction(const struct http_clients *v);
/* Notes that clusterd has accepted the visitor's token. */
void http_client_set_authenticated(struct http_clients *v, struct http_client *visitor, const char *token);
/* Reserves space for the body of a request. False: others are sending too much at the moment. */
bool http_client_reserve_body_quota(struct http_clients *v, struct http_client *visitor, const char *token, size_t len);
void http_client_release_body_quota(struct http_clients *v, struct http_client *visitor);
