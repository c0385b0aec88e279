#include "lib/rpc/host_keys.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/rpc/file_stamp.h"

#define HOST_KEYS_BYTES ((LIMIT_HOSTS + LIMIT_REVOKED_KEYS) * (LIMIT_NAME_CHARS + 2u * TLS_FINGERPRINT_HEX))

struct host_key {
	char *path, *host;
	char fingerprint[TLS_FINGERPRINT_HEX + 1];
	bool may_be_unlisted;
	uint64_t stamp; /* of the file that has last accepted it; 0: none */
};

void host_keys_render(const Gantry__ClusterModel *s, struct buf *out)
{
	buf_printf(out, "# Written by clusterd.\n");
	for (size_t i = 0; i < s->n_hosts; i++) {
		const Gantry__Host *h = s->hosts[i];

		if (!h->given_up)
			buf_printf(out, "host %s %s\n", h->name, *h->key_fingerprint ? h->key_fingerprint : "*");
		else if (*h->key_fingerprint)
			buf_printf(out, "revoked %s\n", h->key_fingerprint);
	}
	for (size_t i = 0; i < s->n_revoked_keys; i++)
		buf_printf(out, "revoked %s\n", s->revoked_keys[i]);
}

struct host_key *host_key_new(const struct tls_context *tls, const char *host, const X509 *cert)
{
	struct host_key *key;

	if (!tls->host_keys_path)
		return NULL;
	key = mem_alloc(sizeof(*key));
	key->path = str_dup(tls->host_keys_path);
	key->host = str_dup(host);
	key->may_be_unlisted = tls->accepts_unlisted_keys;
	pki_key_fingerprint(cert, key->fingerprint);
	return key;
}

static bool is_host_key_accepted(const struct host_key *key, const char *text)
{
	_cleanup_free_ char *listed = str_printf("\nhost %s %s\n", key->host, key->fingerprint);
	_cleanup_free_ char *any = str_printf("\nhost %s *\n", key->host);
	_cleanup_free_ char *revoked = str_printf("\nrevoked %s\n", key->fingerprint);

	return strstr(text, listed) || (!strstr(text, revoked) && (key->may_be_unlisted || strstr(text, any)));
}

int host_key_check(struct host_key *key, struct err *err)
{
	uint64_t stamp = key ? file_stamp_add(FNV_BASIS, key->path) : 0;
	struct buf text = {0};
	int rc;

	if (!key || stamp == key->stamp)
		return 0;
	rc = atomic_file_read(key->path, HOST_KEYS_BYTES, &text, err);
	if (rc == 0 && !is_host_key_accepted(key, buf_str(&text)))
		rc = err_set(err, EKEYREVOKED,
			     "the key of host '%s' is not in %s: if that machine was removed or replaced, it has to "
			     "join again",
			     key->host, key->path);
	else if (rc == 0 || rc == -ENOENT)
		key->stamp = stamp;
	buf_free(&text);
	/* A lack of descriptors must not end the connections that exist. */
	return rc == -EKEYREVOKED || !key->stamp ? rc : 0;
}

void host_key_free(struct host_key *key)
{
	if (!key)
		return;
	free(key->path);
	free(key->host);
	free(key);
}
