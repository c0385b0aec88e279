#include "api/httpd/http_clients.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

/* A text that is not an address counts as a site of its own. */
static void http_client_ip_subnet(const char *address, char ret[IP_SITE_CHARS])
{
	if (!ip_prefix_of_client(address, ret))
		snprintf(ret, IP_SITE_CHARS, "%s", address);
}

/* Counts the visitors of a site; NULL: of all sites. */
static unsigned count_unauthenticated_clients(const struct http_clients *v, const char *site)
{
	unsigned n = 0;

	for (const struct http_client *at = v->newest; at; at = at->next)
		n += !at->known && (!site || strcmp(at->site, site) == 0);
	return n;
}

bool http_clients_subnet_below_limit(const struct http_clients *v, const char *address)
{
	char site[IP_SITE_CHARS];

	http_client_ip_subnet(address, site);
	return count_unauthenticated_clients(v, site) < LIMIT_HTTPD_SITE_UNAUTHENTICATED;
}

struct http_client *http_client_new(struct http_clients *v, const char *address, void *connection)
{
	struct http_client *visitor = mem_alloc(sizeof(*visitor));

	http_client_ip_subnet(address, visitor->site);
	visitor->connection = connection;
	visitor->next = v->newest;
	v->newest = visitor;
	return visitor;
}

void http_client_free(struct http_clients *v, struct http_client *visitor)
{
	struct http_client **at = &v->newest;

	if (!visitor)
		return;
	http_client_release_body_quota(v, visitor);
	while (*at != visitor)
		at = &(*at)->next;
	*at = visitor->next;
	free(visitor);
}

struct http_client *http_clients_pick_eviction(const struct http_clients *v)
{
	struct http_client *found = NULL;
	unsigned most = 0;

	if (count_unauthenticated_clients(v, NULL) <= LIMIT_HTTPD_UNAUTHENTICATED)
		return NULL;
	for (struct http_client *at = v->newest; at; at = at->next) {
		unsigned n = at->known ? 0 : count_unauthenticated_clients(v, at->site);

		if (n > 0 && n >= most) {
			found = at;
			most = n;
		}
	}
	return found;
}

static bool is_auth_token_cached_as_valid(const struct http_clients *v, const char *token)
{
	for (size_t i = 0; *token && i < HTTP_TOKEN_CACHE_SIZE; i++)
		if (v->tokens[i] == str_hash(token))
			return true;
	return false;
}

void http_client_set_authenticated(struct http_clients *v, struct http_client *visitor, const char *token)
{
	visitor->known = true;
	if (!*token || is_auth_token_cached_as_valid(v, token))
		return;
	v->tokens[v->next_token] = str_hash(token);
	v->next_token = (v->next_token + 1) % HTTP_TOKEN_CACHE_SIZE;
}

bool http_client_reserve_body_quota(struct http_clients *v, struct http_client *visitor, const char *token, size_t len)
{
	bool known = is_auth_token_cached_as_valid(v, token);

	if (v->bodies + len > LIMIT_HTTPD_BODIES_BYTES ||
	    (!known && v->unauthenticated_bodies + len > LIMIT_HTTPD_UNAUTHENTICATED_BYTES))
		return false;
	visitor->body = len;
	visitor->body_known = known;
	v->bodies += len;
	v->unauthenticated_bodies += known ? 0 : len;
	return true;
}

void http_client_release_body_quota(struct http_clients *v, struct http_client *visitor)
{
	v->bodies -= visitor->body;
	v->unauthenticated_bodies -= visitor->body_known ? 0 : visitor->body;
	visitor->body = 0;
}
