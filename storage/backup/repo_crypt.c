#include "storage/backup/repo_crypt.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* An object: salt, encrypted zstd frame, tag. */
#define SALT_BYTES 24
#define TAG_BYTES 16
#define NONCE_BYTES 12
#define ZSTD_LEVEL 1 /* half the time of level 3, for 10 % more space */

struct repo_crypt {
	uint8_t name_key[REPO_KEY_BYTES], object_keys[LIMIT_REPO_KEYS][REPO_KEY_BYTES];
	size_t n_keys, last_used;
	EVP_CIPHER_CTX *cipher;
	ZSTD_CCtx *pack;
	ZSTD_DCtx *unpack;
};

static void repo_hmac_sha256(const uint8_t key[REPO_KEY_BYTES], const void *data, size_t len,
			     uint8_t ret[REPO_DIGEST_BYTES])
{
	if (!HMAC(EVP_sha256(), key, REPO_KEY_BYTES, data, len, ret, NULL))
		abort();
}

struct repo_crypt *repo_crypt_new(const uint8_t *keys, size_t n)
{
	static const char names[] = "gantry repository: names", objects[] = "gantry repository: objects";
	struct repo_crypt *c = mem_alloc(sizeof(*c));

	repo_hmac_sha256(keys, names, strlen(names), c->name_key);
	for (; c->n_keys < n; c->n_keys++)
		repo_hmac_sha256(keys + c->n_keys * REPO_KEY_BYTES, objects, strlen(objects),
				 c->object_keys[c->n_keys]);
	c->cipher = EVP_CIPHER_CTX_new();
	c->pack = ZSTD_createCCtx();
	c->unpack = ZSTD_createDCtx();
	if (!c->cipher || !c->pack || !c->unpack ||
	    ZSTD_isError(ZSTD_CCtx_setParameter(c->pack, ZSTD_c_compressionLevel, ZSTD_LEVEL)))
		abort();
	return c;
}

void repo_crypt_free(struct repo_crypt *c)
{
	if (!c)
		return;
	EVP_CIPHER_CTX_free(c->cipher);
	ZSTD_freeCCtx(c->pack);
	ZSTD_freeDCtx(c->unpack);
	OPENSSL_cleanse(c, sizeof(*c));
	free(c);
}

void repo_crypt_key_check_value(const uint8_t key[REPO_KEY_BYTES], const Gantry__RepositoryMark *mark,
				uint8_t ret[REPO_DIGEST_BYTES])
{
	_cleanup_free_ char *text =
		str_printf("gantry repository: %" PRIu32 " %s %" PRIu32, mark->version, mark->id, mark->chunk_bytes);

	repo_hmac_sha256(key, text, strlen(text), ret);
}

void repo_crypt_digest(const void *data, size_t len, uint8_t ret[REPO_DIGEST_BYTES])
{
	if (EVP_Digest(data, len, ret, NULL, EVP_sha256(), NULL) != 1)
		abort();
}

void repo_crypt_chunk_name(const struct repo_crypt *c, const uint8_t digest[REPO_DIGEST_BYTES], uint32_t round,
			   struct chunk_name *ret)
{
	uint8_t text[4 + REPO_DIGEST_BYTES] = {(uint8_t)round, (uint8_t)(round >> 8), (uint8_t)(round >> 16),
					       (uint8_t)(round >> 24)};

	memcpy(text + 4, digest, REPO_DIGEST_BYTES);
	repo_hmac_sha256(c->name_key, text, sizeof(text), ret->bytes);
}

/* Each object has a key of its own, so the nonce is always zero. */
static void init_repo_object_cipher(struct repo_crypt *c, const uint8_t salt[SALT_BYTES], const char *path,
				    bool encrypt)
{
	static const uint8_t nonce[NONCE_BYTES];
	uint8_t key[REPO_DIGEST_BYTES];
	int n;

	repo_hmac_sha256(c->object_keys[encrypt ? 0 : c->last_used], salt, SALT_BYTES, key);
	if (EVP_CipherInit_ex(c->cipher, EVP_aes_256_gcm(), NULL, key, nonce, encrypt) != 1 ||
	    EVP_CipherUpdate(c->cipher, NULL, &n, (const uint8_t *)path, (int)strlen(path)) != 1)
		abort();
	OPENSSL_cleanse(key, sizeof(key));
}

void repo_crypt_encrypt_object(struct repo_crypt *c, const char *path, const void *data, size_t len, struct buf *ret)
{
	size_t capacity = ZSTD_compressBound(len), packed;
	uint8_t *object, *frame;
	int n;

	ret->len = 0;
	object = buf_reserve(ret, repo_crypt_max_object_size(len));
	frame = object + SALT_BYTES;
	packed = ZSTD_compress2(c->pack, frame, capacity, data, len);
	if (ZSTD_isError(packed) || RAND_bytes(object, SALT_BYTES) != 1)
		abort();
	init_repo_object_cipher(c, object, path, true);
	if (EVP_CipherUpdate(c->cipher, frame, &n, frame, (int)packed) != 1 ||
	    EVP_CipherFinal_ex(c->cipher, frame + n, &n) != 1 ||
	    EVP_CIPHER_CTX_ctrl(c->cipher, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, frame + packed) != 1)
		abort();
	ret->len = SALT_BYTES + packed + TAG_BYTES;
}

size_t repo_crypt_max_object_size(size_t len)
{
	return SALT_BYTES + ZSTD_compressBound(len) + TAG_BYTES;
}

/* An object does not say which key it has. Those that are read together mostly have the same one. */
static bool decrypt_with_any_key(struct repo_crypt *c, const char *path, uint8_t *object, size_t packed)
{
	uint8_t *frame = object + SALT_BYTES;
	int n;

	for (size_t i = 0; i < c->n_keys; i++) {
		init_repo_object_cipher(c, object, path, false);
		if (EVP_CipherUpdate(c->cipher, frame, &n, frame, (int)packed) != 1 ||
		    EVP_CIPHER_CTX_ctrl(c->cipher, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, frame + packed) != 1)
			abort();
		if (EVP_CipherFinal_ex(c->cipher, frame + n, &n) == 1)
			return true;
		/* The same key stream once more restores the object. */
		init_repo_object_cipher(c, object, path, false);
		if (EVP_CipherUpdate(c->cipher, frame, &n, frame, (int)packed) != 1)
			abort();
		c->last_used = (c->last_used + 1) % c->n_keys;
	}
	return false;
}

int repo_crypt_decrypt_object(struct repo_crypt *c, const char *path, struct buf *object, uint64_t *ret_size)
{
	uint8_t *frame = object->data + SALT_BYTES;
	size_t packed = object->len - SALT_BYTES - TAG_BYTES;
	unsigned long long size;

	if (object->len <= SALT_BYTES + TAG_BYTES || !decrypt_with_any_key(c, path, object->data, packed))
		return -EBADMSG;
	size = ZSTD_getFrameContentSize(frame, packed);
	*ret_size = size;
	return size == ZSTD_CONTENTSIZE_UNKNOWN || size == ZSTD_CONTENTSIZE_ERROR ? -EBADMSG : 0;
}

int repo_crypt_decompress(struct repo_crypt *c, const struct buf *object, void *into, size_t size)
{
	size_t got = ZSTD_decompressDCtx(c->unpack, into, size, object->data + SALT_BYTES,
					 object->len - SALT_BYTES - TAG_BYTES);

	return got == size ? 0 : -EBADMSG;
}

int repo_crypt_decrypt_message(struct repo_crypt *c, const char *path, struct buf *object,
			       const ProtobufCMessageDescriptor *type, void **ret)
{
	uint64_t size;
	void *content;
	int rc = repo_crypt_decrypt_object(c, path, object, &size);

	if (rc < 0 || size > LIMIT_REPO_RECORD_BYTES)
		return -EBADMSG;
	content = mem_alloc(size + 1);
	rc = repo_crypt_decompress(c, object, content, size);
	*ret = rc == 0 ? pb_unpack(type, size, content) : NULL;
	free(content);
	return *ret ? 0 : -EBADMSG;
}
