#include "clusterd/daemon/corosync/corosync_key.h"

#include <endian.h>
#include <errno.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stddef.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/corosync_conf.h"
#include "lib/cluster/derived.h"
#include "lib/rpc/pki.h"

#define MAGIC "gantry1"
#define KEY_MIN 128

/* The file ends after the last holder. */
struct rotated_key {
	uint8_t random[COROSYNC_CONF_AUTHKEY_BYTES];
	char magic[sizeof(MAGIC)];
	uint64_t generation; /* big-endian */
	char holders[LIMIT_MEMBERS][CREDENTIAL_HEX];
};
#define HOLDERS_AT offsetof(struct rotated_key, holders)
static_assert(sizeof(struct rotated_key) <= COROSYNC_KEY_MAX, "corosync reads the whole file");

int corosync_key_generate(const Gantry__ClusterModel *s, uint64_t generation, struct corosync_key *ret, struct err *err)
{
	struct rotated_key file = {.magic = MAGIC, .generation = htobe64(generation)};
	size_t n = 0;

	if (RAND_priv_bytes(file.random, sizeof(file.random)) != 1)
		return err_set(err, EIO, "the host has no random numbers");
	for (size_t i = 0; i < s->n_hosts && n < LIMIT_MEMBERS; i++) {
		const Gantry__Host *h = s->hosts[i];
		const char *holder = h->certificates ? h->certificates->host->key_fingerprint : h->key_fingerprint;

		if (derived_is_corosync_member(h) && strlen(holder) == CREDENTIAL_HEX)
			memcpy(file.holders[n++], holder, CREDENTIAL_HEX);
	}
	corosync_key_parse((const uint8_t *)&file, HOLDERS_AT + n * CREDENTIAL_HEX, ret);
	explicit_bzero(&file, sizeof(file));
	return 0;
}

void corosync_key_parse(const uint8_t *data, size_t len, struct corosync_key *ret)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];

	*ret = (struct corosync_key){0};
	if (len < KEY_MIN || len > COROSYNC_KEY_MAX)
		return;
	memcpy(ret->bytes, data, len);
	ret->len = len;
	credential_bytes_to_hex(SHA256(data, len, digest), sizeof(digest), ret->fingerprint);
	if (len >= HOLDERS_AT && memcmp(data + offsetof(struct rotated_key, magic), MAGIC, sizeof(MAGIC)) == 0)
		memcpy(&ret->generation, data + offsetof(struct rotated_key, generation), sizeof(ret->generation));
	ret->generation = be64toh(ret->generation);
}

int corosync_key_read(const char *path, struct corosync_key *ret, struct err *err)
{
	struct buf file = {0};
	int rc = atomic_file_read(path, COROSYNC_KEY_MAX, &file, err);

	corosync_key_parse(file.data, rc == 0 ? file.len : 0, ret);
	pki_wipe(&file);
	return rc;
}

bool corosync_key_is_for(const struct corosync_key *key, const char *key_fingerprint)
{
	if (!key->generation || strlen(key_fingerprint) != CREDENTIAL_HEX)
		return false;
	for (size_t at = HOLDERS_AT; at + CREDENTIAL_HEX <= key->len; at += CREDENTIAL_HEX)
		if (memcmp(key->bytes + at, key_fingerprint, CREDENTIAL_HEX) == 0)
			return true;
	return false;
}

bool corosync_key_is(const struct corosync_key *key, const char *fingerprint)
{
	return key->len && strcmp(key->fingerprint, fingerprint) == 0;
}
