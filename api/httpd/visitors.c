#include "api/httpd/visitors.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

/* A text that is not an address counts as a site of its own. */
static void site_of(const char *address, char ret[IP_SITE_CHARS])
{
	if (!ip_prefix_site(address, ret))
		snprintf(ret, IP_SITE_CHARS, "%s", address);
}

/* Counts the visitors of a site; NULL: of all sites. */
static unsigned strangers(const struct visitors *v, const char *site)
{
	unsigned n = 0;

	for (const struct visitor *at = v->newest; at; at = at->next)
		n += !at->known && (!site || strcmp(at->site, site) == 0);
	return n;
}

bool visitors_admit(const struct visitors *v, const char *address)
{
	char site[IP_SITE_CHARS];

	site_of(address, site);
	return strangers(v, site) < LIMIT_HTTPD_SITE_STRANGERS;
}

struct visitor *visitor_new(struct visitors *v, const char *address, void *connection)
{
	struct visitor *visitor = mem_alloc(sizeof(*visitor));

	site_of(address, visitor->site);
	visitor->connection = connection;
	visitor->next = v->newest;
	v->newest = visitor;
	return visitor;
}

void visitor_free(struct visitors *v, struct visitor *visitor)
{
	struct visitor **at = &v->newest;

	if (!visitor)
		return;
	visitor_body_end(v, visitor);
	while (*at != visitor)
		at = &(*at)->next;
	*at = visitor->next;
	free(visitor);
}

struct visitor *visitors_surplus(const struct visitors *v)
{
	struct visitor *found = NULL;
	unsigned most = 0;

	if (strangers(v, NULL) <= LIMIT_HTTPD_STRANGERS)
		return NULL;
	for (struct visitor *at = v->newest; at; at = at->next) {
		unsigned n = at->known ? 0 : strangers(v, at->site);

		if (n > 0 && n >= most) {
			found = at;
			most = n;
		}
	}
	return found;
}

static bool is_accepted(const struct visitors *v, const char *token)
{
	for (size_t i = 0; *token && i < VISITORS_TOKENS; i++)
		if (v->tokens[i] == str_hash(token))
			return true;
	return false;
}

void visitor_accepted(struct visitors *v, struct visitor *visitor, const char *token)
{
	visitor->known = true;
	if (!*token || is_accepted(v, token))
		return;
	v->tokens[v->next_token] = str_hash(token);
	v->next_token = (v->next_token + 1) % VISITORS_TOKENS;
}

bool visitor_body_begin(struct visitors *v, struct visitor *visitor, const char *token, size_t len)
{
	bool known = is_accepted(v, token);

	if (v->bodies + len > LIMIT_HTTPD_BODIES_BYTES ||
	    (!known && v->strangers_bodies + len > LIMIT_HTTPD_STRANGERS_BYTES))
		return false;
	visitor->body = len;
	visitor->body_known = known;
	v->bodies += len;
	v->strangers_bodies += known ? 0 : len;
	return true;
}

void visitor_body_end(struct visitors *v, struct visitor *visitor)
{
	v->bodies -= visitor->body;
	v->strangers_bodies -= visitor->body_known ? 0 : visitor->body;
	visitor->body = 0;
}
