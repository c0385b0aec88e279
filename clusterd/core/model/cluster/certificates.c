#include "clusterd/core/model/cluster/certificates.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define RENEW_BEFORE_MS (365 * UINT64_C(86400000)) /* half of its life: no host ever holds one near its end */
#define DNS_NAME_CHARS 253
#define DNS_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"

static bool is_short_printable(const char *text)
{
	for (const char *at = text; *at; at++)
		if (*at < ' ' || *at > '~' || at - text == LIMIT_CERTIFICATE_TEXT_CHARS)
			return false;
	return true;
}

bool certificate_is_well_formed(const Gantry__Certificate *c)
{
	if (!c || c->n_names > LIMIT_CERTIFICATE_NAMES || !*c->fingerprint || !*c->key_fingerprint)
		return false;
	for (size_t i = 0; i < c->n_names; i++)
		if (!is_short_printable(c->names[i]))
			return false;
	return is_short_printable(c->fingerprint) && is_short_printable(c->key_fingerprint) &&
	       is_short_printable(c->subject) && is_short_printable(c->issuer);
}

/* ---- names */

static bool is_same_address(const char *canonical, const char *text)
{
	char other[IP_SITE_CHARS];

	/* An IPv4 address has only one notation. */
	if (!strchr(text, ':'))
		return strcmp(canonical, text) == 0;
	return ip_canonical_address(text, other) && strcmp(canonical, other) == 0;
}

static bool is_name_or_prefix(const char *host, const char *name)
{
	size_t len = strlen(host);

	return strncasecmp(name, host, len) == 0 && (name[len] == '.' || name[len] == '\0');
}

bool certificate_is_full_name_of(const char *host, const char *name)
{
	char address[IP_SITE_CHARS];
	size_t len = strlen(name);

	return is_name_or_prefix(host, name) && len > strlen(host) && len <= DNS_NAME_CHARS &&
	       strspn(name, DNS_CHARS) == len && name[len - 1] != '.' && !strstr(name, "..") &&
	       !ip_canonical_address(name, address);
}

/* Host names may have dots, and DNS ignores their case. The longer name has the better claim. */
static bool is_name_of_other_host(const Gantry__ClusterModel *s, const Gantry__Host *h, const char *name)
{
	for (size_t i = 0; i < s->n_hosts; i++)
		if (s->hosts[i] != h && is_name_or_prefix(s->hosts[i]->name, name) &&
		    strlen(s->hosts[i]->name) >= strlen(h->name))
			return true;
	return false;
}

static bool is_address_of_other_host(const Gantry__ClusterModel *s, const Gantry__Host *h, const char *address)
{
	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *other = s->hosts[i];

		if (other == h)
			continue;
		if (is_same_address(address, other->address) || is_same_address(address, other->migration_address))
			return true;
		for (size_t k = 0; k < other->n_links; k++)
			if (is_same_address(address, other->links[k]))
				return true;
	}
	return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

static void add_address(Gantry__Certificate *c, const char *text)
{
	char address[IP_SITE_CHARS];

	if (ip_canonical_address(text, address) && !pb_strings_contain(c->names + 1, c->n_names - 1, address))
		pb_string_append(&c->names, &c->n_names, address);
}

Gantry__Certificate *certificate_wanted_names(const Gantry__ClusterModel *s, const Gantry__Host *h,
					      const char *full_name)
{
	Gantry__Certificate *c = PB_NEW(Gantry__Certificate, gantry__certificate__init);
	char address[IP_SITE_CHARS];

	pb_string_append(&c->names, &c->n_names, h->name);
	if (certificate_is_full_name_of(h->name, full_name) && !is_name_of_other_host(s, h, full_name))
		pb_string_append(&c->names, &c->n_names, full_name);
	add_address(c, h->address);
	for (size_t i = 0; i < h->n_links; i++)
		add_address(c, h->links[i]);
	if (ip_canonical_address(h->migration_address, address) && !is_address_of_other_host(s, h, address))
		add_address(c, address);
	return c;
}

static bool has_same_names(const Gantry__Certificate *a, const Gantry__Certificate *b)
{
	for (size_t i = 0; a->n_names == b->n_names && i < a->n_names; i++)
		if (strcmp(a->names[i], b->names[i]) != 0)
			return false;
	return a->n_names == b->n_names;
}

static bool is_signed_by_newest_ca(const Gantry__ClusterModel *s, const Gantry__HostCertificates *has)
{
	return has && strcmp(has->ca, s->authorities[0]->certificate->fingerprint) == 0;
}

const char *certificate_renewal_reason(const Gantry__ClusterModel *s, const Gantry__HostCertificates *has,
				       const Gantry__Certificate *wanted, uint64_t now_ms)
{
	if (!is_signed_by_newest_ca(s, has))
		return "the cluster has a new CA";
	if (now_ms < has->host->not_before_ms || now_ms >= has->host->not_after_ms)
		return "it is not valid at this time";
	if (has->host->not_after_ms - now_ms < RENEW_BEFORE_MS)
		return "it expires within a year";
	return has_same_names(has->host, wanted) ? NULL : "the host's names or addresses have changed";
}

/* ---- the CAs */

void certificates_append_trusted(const Gantry__ClusterModel *s, struct buf *out)
{
	for (size_t i = 0; i < s->n_authorities; i++)
		if (!s->authorities[i]->retired)
			buf_printf(out, "%s", s->authorities[i]->pem);
}

/* The cross-certificates come first, because OpenSSL takes the first issuer that fits. The CAs' own certificates are
 * for clients that know only a fingerprint. */
void certificates_append_chain(const Gantry__ClusterModel *s, struct buf *out)
{
	for (size_t i = 0; i + 1 < s->n_authorities; i++)
		buf_printf(out, "%s", s->authorities[i]->cross_pem);
	for (size_t i = 0; s->n_authorities > 1 && i < s->n_authorities; i++)
		buf_printf(out, "%s", s->authorities[i]->pem);
}

bool certificates_host_can_sign(const Gantry__ClusterModel *s, const Gantry__Host *h)
{
	return h->state == GANTRY__HOST_STATE__HOST_STATE_ONLINE && s->n_authorities &&
	       is_signed_by_newest_ca(s, h->certificates) && h->certificates->has_ca_key;
}

bool certificates_is_rotating(const Gantry__ClusterModel *s)
{
	return s->n_authorities > 1 && !s->authorities[1]->retired;
}

/* A host that is away gets a new certificate when it returns, if the cluster knows its key. */
bool certificates_rotation_waits_for(const Gantry__ClusterModel *s, const Gantry__Host *h)
{
	if (!certificates_is_rotating(s))
		return false;
	if (h->state != GANTRY__HOST_STATE__HOST_STATE_ONLINE)
		return !h->certificates;
	return h->worker ? !is_signed_by_newest_ca(s, h->certificates) : !certificates_host_can_sign(s, h);
}

const Gantry__Host *certificates_rotation_obstacle(const Gantry__ClusterModel *s)
{
	for (size_t i = 0; i < s->n_hosts; i++)
		if (certificates_rotation_waits_for(s, s->hosts[i]))
			return s->hosts[i];
	return NULL;
}

void certificates_revoke_host_key(Gantry__ClusterModel *s, Gantry__Host *h)
{
	if (!*h->key_fingerprint)
		return;
	if (s->n_revoked_keys == LIMIT_REVOKED_KEYS) {
		free(s->revoked_keys[0]);
		memmove(s->revoked_keys, s->revoked_keys + 1, --s->n_revoked_keys * sizeof(*s->revoked_keys));
	}
	pb_string_append(&s->revoked_keys, &s->n_revoked_keys, h->key_fingerprint);
	pb_set_string(&h->key_fingerprint, NULL);
}
