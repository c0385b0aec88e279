#include "lib/rpc/cluster_backup_file.h"

#include <errno.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/rpc/pki.h"

#define TITLE "gantry cluster backup "
#define MAGIC TITLE "2\n"
#define COST_MAX 20 /* 1 GiB */
#define KEY_BYTES 32
#define NONCE_BYTES 12
#define TAG_BYTES 16

struct file_header {
	char magic[sizeof(MAGIC) - 1];
	uint8_t cost, salt[32];
};
#define OVERHEAD_BYTES (sizeof(struct file_header) + TAG_BYTES + SHA256_DIGEST_LENGTH)

int cluster_backup_file_check_passphrase(const char *passphrase, struct err *err)
{
	if (strlen(passphrase) < LIMIT_PASSPHRASE_MIN_CHARS || strlen(passphrase) >= LIMIT_PASSPHRASE_CHARS ||
	    strpbrk(passphrase, "\r\n"))
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "the passphrase of a cluster backup must be one line of %d to %d characters",
				      LIMIT_PASSPHRASE_MIN_CHARS, LIMIT_PASSPHRASE_CHARS - 1);
	return 0;
}

/* Works in place on a header and len bytes of content, which the tag follows. -EKEYREJECTED: that does not match. */
static int crypt_cluster_backup(uint8_t *file, size_t len, const char *passphrase, bool encrypt, struct err *err)
{
	const struct file_header *h = (const struct file_header *)file;
	uint8_t key[KEY_BYTES + NONCE_BYTES], *content = file + sizeof(*h), *tag = content + len;
	EVP_CIPHER_CTX *c;
	bool ok;
	int n;

	if (EVP_PBE_scrypt(passphrase, strlen(passphrase), h->salt, sizeof(h->salt), UINT64_C(1) << h->cost, 8, 1,
			   UINT64_C(2048) << COST_MAX, key, sizeof(key)) != 1)
		return err_set(err, ENOMEM, "there is not enough memory to derive a key from the passphrase");
	c = EVP_CIPHER_CTX_new();
	if (!c || EVP_CipherInit_ex(c, EVP_aes_256_gcm(), NULL, key, key + KEY_BYTES, encrypt) != 1 ||
	    EVP_CipherUpdate(c, NULL, &n, file, sizeof(*h)) != 1 ||
	    EVP_CipherUpdate(c, content, &n, content, (int)len) != 1 ||
	    (!encrypt && EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag) != 1))
		abort();
	ok = EVP_CipherFinal_ex(c, tag, &n) == 1;
	if (encrypt && (!ok || EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, tag) != 1))
		abort();
	EVP_CIPHER_CTX_free(c);
	explicit_bzero(key, sizeof(key));
	return ok ? 0 : -EKEYREJECTED;
}

int cluster_backup_file_encrypt(const struct buf *packed, const char *passphrase, uint8_t cost, struct buf *out,
				struct err *err)
{
	struct file_header h = {.cost = cost};
	size_t len = packed->len + OVERHEAD_BYTES;
	int rc;

	if (len > LIMIT_CLUSTER_BACKUP_BYTES)
		return err_set(err, EFBIG, "the cluster's state has more than %u MiB",
			       LIMIT_CLUSTER_BACKUP_BYTES >> 20);
	if (RAND_bytes(h.salt, sizeof(h.salt)) != 1)
		return err_set(err, EIO, "the host has no random numbers");
	memcpy(h.magic, MAGIC, sizeof(h.magic));
	buf_reserve(out, len);
	buf_append(out, &h, sizeof(h));
	buf_append(out, packed->data, packed->len);
	rc = crypt_cluster_backup(out->data, packed->len, passphrase, true, err);
	if (rc < 0) {
		pki_wipe(out);
		return rc;
	}
	SHA256(out->data, len - SHA256_DIGEST_LENGTH, out->data + len - SHA256_DIGEST_LENGTH);
	out->len = len;
	return 0;
}

int cluster_backup_file_check(const struct buf *file, const char *name, struct err *err)
{
	const struct file_header *h = (const struct file_header *)file->data;
	uint8_t sum[SHA256_DIGEST_LENGTH];

	if (file->len < sizeof(h->magic) || memcmp(file->data, TITLE, strlen(TITLE)) != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s is not a cluster backup from 'clusterctl cluster backup'", name);
	if (memcmp(file->data, MAGIC, sizeof(h->magic)) != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA),
				      "%s has the format of another release: see docs/admin/upgrade.md", name);
	if (file->len < OVERHEAD_BYTES || file->len > LIMIT_CLUSTER_BACKUP_BYTES || !h->cost || h->cost > COST_MAX ||
	    memcmp(SHA256(file->data, file->len - sizeof(sum), sum), file->data + file->len - sizeof(sum),
		   sizeof(sum)) != 0)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s is damaged or incomplete: use another backup",
				      name);
	return 0;
}

int cluster_backup_file_decrypt(const struct buf *file, const char *name, const char *passphrase,
				Gantry__ClusterBackup **ret, struct err *err)
{
	struct buf plain = {0};
	int rc = cluster_backup_file_check(file, name, err);

	if (rc < 0)
		return rc;
	buf_append(&plain, file->data, file->len);
	rc = crypt_cluster_backup(plain.data, file->len - OVERHEAD_BYTES, passphrase, false, err);
	if (rc == 0)
		*ret = pb_unpack(&gantry__cluster_backup__descriptor, file->len - OVERHEAD_BYTES,
				 plain.data + sizeof(struct file_header));
	pki_wipe(&plain);
	if (rc == -EKEYREJECTED)
		return err_set_status(err, EKEYREJECTED, STATUS(PERMISSION),
				      "the passphrase of %s is wrong, or somebody has altered the file", name);
	if (rc == 0 && !*ret)
		return err_set_status(err, EINVAL, STATUS(BAD_DATA), "%s is decrypted, but cannot be parsed", name);
	return rc;
}
