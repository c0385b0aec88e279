#include "api/httpd/http_clients.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

/* A text that is not an address counts as a site of its own. */
static void client_network_prefix(const char *address, char ret[IP_SITE_CHARS])
{
	if (!ip_prefix_of_client(address, ret))
		snprintf(ret, IP_SITE_CHARS, "%s", address);
}

/* Counts the visitors of a site; NULL: of all sites. */
static unsigned count_unauthenticated_clients(const struct visitors *v, const char *site)
{
	unsigned n = 0;

	for (const struct visitor *at = v->newest; at; at = at->next)
		n += !at->known && (!site || strcmp(at->site, site) == 0);
	return n;
}

bool http_clients_can_accept(const struct visitors *v, const char *address)
{
	char site[IP_SITE_CHARS];

	client_network_prefix(address, site);
	return count_unauthenticated_clients(v, site) < LIMIT_HTTPD_SITE_UNAUTHENTICATED;
}

struct visitor *http_client_new(struct visitors *v, const char *address, void *connection)
{
	struct visitor *visitor = mem_alloc(sizeof(*visitor));

	client_network_prefix(address, visitor->site);
	visitor->connection = connection;
	visitor->next = v->newest;
	v->newest = visitor;
	return visitor;
}

void http_client_free(struct visitors *v, struct visitor *visitor)
{
	struct visitor **at = &v->newest;

	if (!visitor)
		return;
	http_client_release_body(v, visitor);
	while (*at != visitor)
		at = &(*at)->next;
	*at = visitor->next;
	free(visitor);
}

struct visitor *http_clients_pick_eviction(const struct visitors *v)
{
	struct visitor *found = NULL;
	unsigned most = 0;

	if (count_unauthenticated_clients(v, NULL) <= LIMIT_HTTPD_UNAUTHENTICATED)
		return NULL;
	for (struct visitor *at = v->newest; at; at = at->next) {
		unsigned n = at->known ? 0 : count_unauthenticated_clients(v, at->site);

		if (n > 0 && n >= most) {
			found = at;
			most = n;
		}
	}
	return found;
}

static bool is_accepted_auth_token(const struct visitors *v, const char *token)
{
	for (size_t i = 0; *token && i < VISITORS_TOKENS; i++)
		if (v->tokens[i] == str_hash(token))
			return true;
	return false;
}

void http_client_set_authenticated(struct visitors *v, struct visitor *visitor, const char *token)
{
	visitor->known = true;
	if (!*token || is_accepted_auth_token(v, token))
		return;
	v->tokens[v->next_token] = str_hash(token);
	v->next_token = (v->next_token + 1) % VISITORS_TOKENS;
}

bool http_client_reserve_body(struct visitors *v, struct visitor *visitor, const char *token, size_t len)
{
	bool known = is_accepted_auth_token(v, token);

	if (v->bodies + len > LIMIT_HTTPD_BODIES_BYTES ||
	    (!known && v->unauthenticated_bodies + len > LIMIT_HTTPD_UNAUTHENTICATED_BYTES))
		return false;
	visitor->body = len;
	visitor->body_known = known;
	v->bodies += len;
	v->unauthenticated_bodies += known ? 0 : len;
	return true;
}

void http_client_release_body(struct visitors *v, struct visitor *visitor)
{
	v->bodies -= visitor->body;
	v->unauthenticated_bodies -= visitor->body_known ? 0 : visitor->body;
	visitor->body = 0;
}
