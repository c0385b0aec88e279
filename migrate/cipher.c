#include "migrate/cipher.h"

#include <errno.h>
#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#ifdef HAVE_IPSEC_MB
#include <intel-ipsec-mb.h>
#endif

#include "lib/base/buf.h"

#define KEY_BYTES 16
#define NONCE_BYTES 12

struct record {
	uint8_t *bytes;
	size_t len;
	const void *aad;
	size_t aad_len;
	uint8_t nonce[NONCE_BYTES];
};

/* An implementation of AES-128-GCM that works in place. decrypt() returns whether the tag is right. */
struct backend {
	void (*set_key)(struct cipher *s, const uint8_t *key);
	void (*encrypt)(struct cipher *s, const struct record *r, uint8_t *ret_tag);
	bool (*decrypt)(struct cipher *s, const struct record *r, const uint8_t *tag);
};

struct cipher {
#ifdef HAVE_IPSEC_MB
	struct gcm_key_data key; /* first member: it needs an alignment of 64 bytes */
#endif
	EVP_CIPHER_CTX *openssl;
	const struct backend *backend;
	uint8_t start[NONCE_BYTES];
	uint8_t secret[CIPHER_SECRET_BYTES]; /* from which the next key is derived */
	uint64_t records, bytes;	     /* encrypted with this key */
	bool reply;
};

static void gcm_openssl_set_key(struct cipher *s, const uint8_t *key)
{
	if (!s->openssl)
		s->openssl = EVP_CIPHER_CTX_new();
	if (!s->openssl || EVP_EncryptInit_ex(s->openssl, EVP_aes_128_gcm(), NULL, key, NULL) != 1)
		abort();
}

static void gcm_openssl_update(struct cipher *s, const struct record *r, bool encrypt)
{
	int n;

	if (r->len > INT_MAX || r->aad_len > INT_MAX ||
	    EVP_CipherInit_ex(s->openssl, NULL, NULL, NULL, r->nonce, encrypt) != 1 ||
	    EVP_CipherUpdate(s->openssl, NULL, &n, r->aad, (int)r->aad_len) != 1 ||
	    EVP_CipherUpdate(s->openssl, r->bytes, &n, r->bytes, (int)r->len) != 1)
		abort();
}

static void gcm_openssl_encrypt(struct cipher *s, const struct record *r, uint8_t *ret_tag)
{
	int n;

	gcm_openssl_update(s, r, true);
	if (EVP_EncryptFinal_ex(s->openssl, r->bytes + r->len, &n) != 1 ||
	    EVP_CIPHER_CTX_ctrl(s->openssl, EVP_CTRL_GCM_GET_TAG, CIPHER_TAG_BYTES, ret_tag) != 1)
		abort();
}

static bool gcm_openssl_decrypt(struct cipher *s, const struct record *r, const uint8_t *tag)
{
	int n;

	gcm_openssl_update(s, r, false);
	return EVP_CIPHER_CTX_ctrl(s->openssl, EVP_CTRL_GCM_SET_TAG, CIPHER_TAG_BYTES, (void *)tag) == 1 &&
	       EVP_DecryptFinal_ex(s->openssl, r->bytes + r->len, &n) == 1;
}

static const struct backend openssl_backend = {gcm_openssl_set_key, gcm_openssl_encrypt, gcm_openssl_decrypt};
static const struct backend *fastest_backend = &openssl_backend;

#ifdef HAVE_IPSEC_MB
/* The library's table of functions for this processor; it is never written to after its initialization. */
static IMB_MGR *functions;

static void gcm_ipsec_mb_set_key(struct cipher *s, const uint8_t *key)
{
	IMB_AES128_GCM_PRE(functions, key, &s->key);
}

static void gcm_ipsec_mb_encrypt(struct cipher *s, const struct record *r, uint8_t *ret_tag)
{
	struct gcm_context_data context;

	IMB_AES128_GCM_ENC(functions, &s->key, &context, r->bytes, r->bytes, r->len, r->nonce, r->aad, r->aad_len,
			   ret_tag, CIPHER_TAG_BYTES);
}

static bool gcm_ipsec_mb_decrypt(struct cipher *s, const struct record *r, const uint8_t *tag)
{
	struct gcm_context_data context;
	uint8_t found[CIPHER_TAG_BYTES];

	IMB_AES128_GCM_DEC(functions, &s->key, &context, r->bytes, r->bytes, r->len, r->nonce, r->aad, r->aad_len,
			   found, CIPHER_TAG_BYTES);
	return CRYPTO_memcmp(found, tag, CIPHER_TAG_BYTES) == 0;
}

/* Leaves OpenSSL selected on a processor without AES instructions. */
static void detect_ipsec_mb(void)
{
	static const struct backend backend = {gcm_ipsec_mb_set_key, gcm_ipsec_mb_encrypt, gcm_ipsec_mb_decrypt};
	IMB_ARCH arch = IMB_ARCH_NONE;

	functions = alloc_mb_mgr(0);
	if (functions)
		init_mb_mgr_auto(functions, &arch);
	if (arch >= IMB_ARCH_SSE && imb_get_errno(functions) == 0)
		fastest_backend = &backend;
}
#endif

/* HKDF-Expand (RFC 5869 section 2.3). */
static void hkdf_expand(const uint8_t secret[CIPHER_SECRET_BYTES], const char *info, uint8_t *out, size_t len)
{
	EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
	EVP_KDF_CTX *ctx = EVP_KDF_CTX_new(kdf);
	int mode = EVP_KDF_HKDF_MODE_EXPAND_ONLY;
	OSSL_PARAM params[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char *)"SHA256", 0),
		OSSL_PARAM_construct_int(OSSL_KDF_PARAM_MODE, &mode),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)secret, CIPHER_SECRET_BYTES),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *)info, strlen(info)),
		OSSL_PARAM_construct_end(),
	};

	if (!ctx || EVP_KDF_derive(ctx, out, len, params) != 1)
		abort();
	EVP_KDF_CTX_free(ctx);
	EVP_KDF_free(kdf);
}

static void derive_next_cipher_key(struct cipher *s)
{
	uint8_t block[CIPHER_SECRET_BYTES + KEY_BYTES + NONCE_BYTES];

	hkdf_expand(s->secret, s->reply ? "gantry migration reply" : "gantry migration forward", block, sizeof(block));
	memcpy(s->secret, block, CIPHER_SECRET_BYTES);
	memcpy(s->start, block + CIPHER_SECRET_BYTES + KEY_BYTES, NONCE_BYTES);
	s->backend->set_key(s, block + CIPHER_SECRET_BYTES);
	OPENSSL_cleanse(block, sizeof(block));
	s->records = s->bytes = 0;
}

static struct cipher *create_migration_cipher(const struct backend *backend, const uint8_t secret[CIPHER_SECRET_BYTES],
					      bool reply)
{
	struct cipher *s = aligned_alloc(64, (sizeof(*s) + 63) & ~(size_t)63);

	if (!s)
		abort();
	memset(s, 0, sizeof(*s));
	memcpy(s->secret, secret, CIPHER_SECRET_BYTES);
	s->backend = backend;
	s->reply = reply;
	derive_next_cipher_key(s);
	return s;
}

struct cipher *cipher_new(const uint8_t secret[CIPHER_SECRET_BYTES], bool reply)
{
#ifdef HAVE_IPSEC_MB
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, detect_ipsec_mb);
#endif
	return create_migration_cipher(fastest_backend, secret, reply);
}

struct cipher *cipher_new_openssl(const uint8_t secret[CIPHER_SECRET_BYTES], bool reply)
{
	return create_migration_cipher(&openssl_backend, secret, reply);
}

struct cipher *cipher_free(struct cipher *s)
{
	if (!s)
		return NULL;
	EVP_CIPHER_CTX_free(s->openssl);
	OPENSSL_cleanse(s, sizeof(*s));
	free(s);
	return NULL;
}

/* Computes the nonce of the next record; both sides count records in the same way. */
static void next_gcm_nonce(struct cipher *s, size_t len, uint8_t nonce[NONCE_BYTES])
{
	if (s->bytes >= CIPHER_KEY_BYTES)
		derive_next_cipher_key(s);
	memcpy(nonce, s->start, NONCE_BYTES);
	for (int i = 0; i < 8; i++)
		nonce[NONCE_BYTES - 1 - i] ^= (uint8_t)(s->records >> 8 * i);
	s->records++;
	s->bytes += len;
}

void cipher_encrypt(struct cipher *s, uint8_t *bytes, size_t len, const void *aad, size_t aad_len,
		    uint8_t ret_tag[CIPHER_TAG_BYTES])
{
	struct record r = {bytes, len, aad, aad_len};

	next_gcm_nonce(s, len, r.nonce);
	s->backend->encrypt(s, &r, ret_tag);
}

int cipher_decrypt(struct cipher *s, uint8_t *bytes, size_t len, const void *aad, size_t aad_len,
		   const uint8_t tag[CIPHER_TAG_BYTES])
{
	struct record r = {bytes, len, aad, aad_len};

	next_gcm_nonce(s, len, r.nonce);
	return s->backend->decrypt(s, &r, tag) ? 0 : -EBADMSG;
}
