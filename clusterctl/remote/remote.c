#include "clusterctl/remote/remote.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "clusterctl/remote/context_store.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/credential.h"
#include "lib/base/limits.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "lib/rpc/ctl_send.h"
#include "lib/rpc/tls.h"

#define SCHEME "https://"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"
#define IPV6_CHARS "abcdefABCDEF0123456789:."
#define FALLBACK_MS 300000 /* for so long further commands do not wait for a host that was down */

/* ---- the context */

static const char *getenv_nonempty(const char *name)
{
	const char *value = getenv(name);

	return value && *value ? value : NULL;
}

struct remote *remote_select(const char *context, const char *host)
{
	const char *given = context ?: getenv_nonempty("GANTRY_CONTEXT"), *hosts = getenv_nonempty("GANTRY_HOSTS");
	_cleanup_free_ char *name = given ? str_dup(given) : hosts ? NULL : context_store_current();
	struct remote *r;

	if (name && strcmp(name, CONTEXT_LOCAL) == 0)
		return NULL;
	r = mem_alloc(sizeof(*r));
	/* The token for GANTRY_HOSTS must not go to another cluster. */
	r->token = name && hosts ? NULL : getenv_nonempty("GANTRY_TOKEN");
	r->name = TAKE_PTR(name);
	r->host = host;
	return r;
}

void remote_free(struct remote *r)
{
	if (!r)
		return;
	gantry__client_context__free_unpacked(r->context, NULL);
	free(r->endpoints);
	free(r->name);
	free(r);
}

Gantry__ClientContext *remote_new_context(void)
{
	Gantry__ClientContext *context = PB_NEW(Gantry__ClientContext, gantry__client_context__init);

	context->cluster = PB_NEW(Gantry__CtlEndpoints, gantry__ctl_endpoints__init);
	return context;
}

int remote_trust_ca_file(Gantry__ClientContext *context, const char *path, struct err *err)
{
	struct buf pem = {0};
	int rc = atomic_file_read(path, LIMIT_PEM_BYTES, &pem, err);

	if (rc == 0 && !strstr(buf_str(&pem), "BEGIN CERTIFICATE"))
		rc = err_set_status(err, EINVAL, STATUS(BAD_DATA),
				    "%s has no certificate in PEM format: copy " PATH_PKI_CA " from a host", path);
	if (rc == 0)
		pb_set_string(&context->own_ca, buf_str(&pem));
	buf_free(&pem);
	return rc;
}

/* The variables are those of the Python package. */
static int context_from_environment(Gantry__ClientContext **ret, struct err *err)
{
	const char *ca = getenv_nonempty("GANTRY_CA");
	_cleanup_free_ char *hosts = str_dup(getenv("GANTRY_HOSTS"));
	char *rest = NULL;

	*ret = remote_new_context();
	(*ret)->system_trust = !ca;
	for (char *url = strtok_r(hosts, ", ", &rest); url; url = strtok_r(NULL, ", ", &rest))
		pb_string_append(&(*ret)->urls, &(*ret)->n_urls, url);
	if (!(*ret)->n_urls || !getenv_nonempty("GANTRY_TOKEN"))
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "GANTRY_HOSTS needs a host, and a token in GANTRY_TOKEN");
	return ca || access(PATH_PKI_CA, R_OK) == 0 ? remote_trust_ca_file(*ret, ca ?: PATH_PKI_CA, err) : 0;
}

static const char *remote_token(const struct remote *r)
{
	return r->unverified ? "" : r->token ?: r->context->token;
}

static int load_remote_context(struct remote *r, struct err *err)
{
	const char *token;
	int rc = 0;

	if (!r->context)
		rc = r->name ? context_store_load(r->name, &r->context, err)
			     : context_from_environment(&r->context, err);
	if (rc < 0) {
		gantry__client_context__free_unpacked(TAKE_PTR(r->context), NULL);
		return rc;
	}
	token = remote_token(r);
	if (r->name && !*token)
		return err_set_status(err, EACCES, STATUS(PERMISSION),
				      "you are logged out of context '%s': run 'clusterctl login'", r->name);
	if (*token && (strspn(token, "0123456789abcdef") != CREDENTIAL_HEX || token[CREDENTIAL_HEX]))
		return err_set_status(err, EACCES, STATUS(PERMISSION),
				      "this token is invalid: 'clusterctl token create' prints %d hexadecimal digits",
				      CREDENTIAL_HEX);
	return 0;
}

/* ---- endpoints */

int remote_parse_url(const char *url, struct remote_endpoint *ret, struct err *err)
{
	const char *host = strncasecmp(url, SCHEME, strlen(SCHEME)) == 0 ? url + strlen(SCHEME) : url, *rest;
	bool brackets = *host == '[', ipv6 = brackets || strchr(host, ':') != strrchr(host, ':');
	size_t len = strspn(host + brackets, ipv6 ? IPV6_CHARS : NAME_CHARS);
	bool valid = len > 0 && len < sizeof(ret->address) && (!brackets || host[1 + len] == ']');
	uint64_t port = PORT_HTTPS;

	rest = valid ? host + len + 2 * brackets : "";
	if (*rest == ':') {
		rest++;
		valid = str_parse_number(&rest, &port) && port > 0 && port <= UINT16_MAX;
	}
	if (!valid || rest[*rest == '/'])
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid URL '%.100s': use https://HOST, with :PORT if that is not %d", url,
				      PORT_HTTPS);
	*ret = (struct remote_endpoint){.port = (int)port};
	memcpy(ret->address, host + brackets, len);
	memcpy(ret->server_name, host + brackets, len);
	return 0;
}

static int add_remote_endpoint(struct remote *r, const char *url, const char *server_name, bool is_url, struct err *err)
{
	struct remote_endpoint *e = &r->endpoints[r->n_endpoints];
	int rc = remote_parse_url(url, e, err);

	if (rc < 0)
		return rc;
	if (*server_name)
		snprintf(e->server_name, sizeof(e->server_name), "%s", server_name);
	e->is_url = is_url;
	e->is_fallback = r->n_endpoints++ > 0 && !r->host;
	return 0;
}

static bool is_dns_name_of_host(const char *name, const char *host)
{
	size_t len = strlen(host);

	return strncasecmp(host, name, len) == 0 && (name[len] == '\0' || name[len] == '.');
}

static bool is_member_at(const Gantry__Endpoint *member, const char *name)
{
	return strcmp(member->address, name) == 0 || is_dns_name_of_host(name, member->host);
}

/* Adds the members that have this name or address, or all others. */
static void add_member_endpoints(struct remote *r, const char *name, bool matching)
{
	const Gantry__CtlEndpoints *cluster = r->context->cluster;

	for (size_t i = 0; i < cluster->n_members; i++)
		if (is_member_at(cluster->members[i], name) == matching)
			add_remote_endpoint(r, cluster->members[i]->address, cluster->members[i]->host, false, NULL);
}

static bool is_recent_fallback(const Gantry__ClientContext *context, const struct remote_endpoint *e)
{
	return e->is_fallback && strcmp(e->address, context->fallback) == 0 &&
	       clock_wall_ms() - context->fallback_ms < FALLBACK_MS;
}

static void move_recent_fallback_first(struct remote *r)
{
	for (size_t i = 0; i < r->n_endpoints; i++) {
		const struct remote_endpoint e = r->endpoints[i];

		if (is_recent_fallback(r->context, &e)) {
			memmove(r->endpoints + 1, r->endpoints, i * sizeof(e));
			r->endpoints[0] = e;
			return;
		}
	}
}

/* A member's address is in the cluster network, which this machine may not reach. */
static int add_endpoints_of_chosen_host(struct remote *r, struct err *err)
{
	const Gantry__ClientContext *c = r->context;
	struct remote_endpoint e;
	bool has_url;

	for (size_t i = 0; i < c->n_urls; i++)
		if (remote_parse_url(c->urls[i], &e, NULL) == 0 && is_dns_name_of_host(e.address, r->host))
			add_remote_endpoint(r, c->urls[i], c->server_name, true, NULL);
	has_url = r->n_endpoints > 0;
	add_member_endpoints(r, r->host, true);
	return has_url ? 0 : add_remote_endpoint(r, r->host, "", true, err);
}

int remote_list_endpoints(struct remote *r, struct err *err)
{
	int rc = load_remote_context(r, err);
	const Gantry__ClientContext *c = r->context;

	if (rc < 0)
		return rc;
	r->n_endpoints = 0;
	r->endpoints = mem_realloc(r->endpoints, (c->n_urls + c->cluster->n_members + 1) * sizeof(*r->endpoints));
	if (r->host)
		return add_endpoints_of_chosen_host(r, err);
	for (size_t i = 0; rc == 0 && i < (r->no_fallback ? 1 : c->n_urls); i++)
		rc = add_remote_endpoint(r, c->urls[i], c->server_name, true, err);
	if (rc < 0 || r->no_fallback)
		return rc;
	/* The host of the first URL comes last: it is probably down, but perhaps only DNS has failed. */
	add_member_endpoints(r, r->endpoints[0].address, false);
	add_member_endpoints(r, r->endpoints[0].address, true);
	move_recent_fallback_first(r);
	return 0;
}

int remote_get_target(struct remote *r, size_t endpoint, struct rpc_websocket_target *ret, struct err *err)
{
	const struct remote_endpoint *e = &r->endpoints[endpoint];
	const Gantry__ClientContext *c = r->context;
	_cleanup_free_ char *cas = str_printf("%s%s", c->cluster->ca, e->is_url ? c->own_ca : "");
	enum tls_trust trust = e->is_url && c->system_trust ? TLS_TRUST_SYSTEM : TLS_TRUST_GIVEN;

	*ret = (struct rpc_websocket_target){.address = e->address,
					     .port = e->port,
					     .server_name = e->server_name,
					     .path = CTL_WEBSOCKET_PATH,
					     .token = remote_token(r)};
	return tls_context_for_https(cas, r->unverified ? TLS_TRUST_ANY : trust, &ret->tls, err);
}

/* The user may have logged in or out meanwhile. A context that cannot be written still works. */
static void store_remote_context(const struct remote *r)
{
	Gantry__ClientContext *stored = NULL;

	if (context_store_load(r->name, &stored, NULL) == 0 && strcmp(stored->token, r->context->token) == 0)
		context_store_save(r->name, r->context, NULL);
	gantry__client_context__free_unpacked(stored, NULL);
}

void remote_on_connected(struct remote *r, size_t endpoint, const Gantry__CtlEndpoints *cluster)
{
	const struct remote_endpoint *e = &r->endpoints[endpoint];
	Gantry__ClientContext *c = r->context, *before = pb_clone(c);

	if (e->is_fallback && !r->announced)
		fprintf(stderr, "clusterctl: %s was not available, so %s answers\n", c->urls[0], e->server_name);
	r->announced |= e->is_fallback;
	if (endpoint > 0 && !r->host) {
		pb_set_string(&c->fallback, e->is_fallback ? e->address : NULL);
		c->fallback_ms = clock_wall_ms();
	}
	/* A host without a quorum may still list a CA that is retired, and strangers get no members. */
	if ((cluster->quorate && *cluster->user) || !*c->cluster->user) {
		gantry__ctl_endpoints__free_unpacked(c->cluster, NULL);
		c->cluster = pb_clone(cluster);
	}
	if (r->name && !r->token && !pb_equal(before, c))
		store_remote_context(r);
	gantry__client_context__free_unpacked(before, NULL);
}
