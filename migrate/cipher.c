#include "migrate/cipher.h"

#include <errno.h>
#include <intel-ipsec-mb.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"

#define KEY_BYTES 16
#define NONCE_BYTES 12

struct cipher {
	struct gcm_key_data key; /* first member: it needs an alignment of 64 bytes */
	uint8_t start[NONCE_BYTES];
	uint8_t secret[CIPHER_SECRET_BYTES]; /* from which the next key is derived */
	uint64_t records, bytes;	     /* encrypted with this key */
	bool reply;
};

/* The library's table of functions for this processor; it is never written to after its initialization. */
static IMB_MGR *functions;

static void functions_find(void)
{
	IMB_ARCH arch;

	functions = alloc_mb_mgr(0);
	if (!functions)
		abort();
	init_mb_mgr_auto(functions, &arch);
	if (imb_get_errno(functions))
		abort(); /* no AES instructions: current guests would not run on such a processor either */
}

/* HKDF-Expand (RFC 5869 section 2.3). */
static void expand(const uint8_t secret[CIPHER_SECRET_BYTES], const char *info, uint8_t *out, size_t len)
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

static void next_key(struct cipher *s)
{
	uint8_t block[CIPHER_SECRET_BYTES + KEY_BYTES + NONCE_BYTES];

	expand(s->secret, s->reply ? "gantry migration reply" : "gantry migration forward", block, sizeof(block));
	memcpy(s->secret, block, CIPHER_SECRET_BYTES);
	memcpy(s->start, block + CIPHER_SECRET_BYTES + KEY_BYTES, NONCE_BYTES);
	IMB_AES128_GCM_PRE(functions, block + CIPHER_SECRET_BYTES, &s->key);
	OPENSSL_cleanse(block, sizeof(block));
	s->records = s->bytes = 0;
}

struct cipher *cipher_new(const uint8_t secret[CIPHER_SECRET_BYTES], bool reply)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct cipher *s = aligned_alloc(64, (sizeof(*s) + 63) & ~(size_t)63);

	if (!s)
		abort();
	pthread_once(&once, functions_find);
	memset(s, 0, sizeof(*s));
	memcpy(s->secret, secret, CIPHER_SECRET_BYTES);
	s->reply = reply;
	next_key(s);
	return s;
}

struct cipher *cipher_free(struct cipher *s)
{
	if (s)
		OPENSSL_cleanse(s, sizeof(*s));
	free(s);
	return NULL;
}

/* Computes the nonce of the next record; both sides count records in the same way. */
static void next_nonce(struct cipher *s, size_t len, uint8_t nonce[NONCE_BYTES])
{
	if (s->bytes >= CIPHER_KEY_BYTES)
		next_key(s);
	memcpy(nonce, s->start, NONCE_BYTES);
	for (int i = 0; i < 8; i++)
		nonce[NONCE_BYTES - 1 - i] ^= (uint8_t)(s->records >> 8 * i);
	s->records++;
	s->bytes += len;
}

void cipher_close(struct cipher *s, uint8_t *bytes, size_t len, const void *aad, size_t aad_len,
		  uint8_t ret_tag[CIPHER_TAG_BYTES])
{
	struct gcm_context_data context;
	uint8_t nonce[NONCE_BYTES];

	next_nonce(s, len, nonce);
	IMB_AES128_GCM_ENC(functions, &s->key, &context, bytes, bytes, len, nonce, aad, aad_len, ret_tag,
			   CIPHER_TAG_BYTES);
}

int cipher_open(struct cipher *s, uint8_t *bytes, size_t len, const void *aad, size_t aad_len,
		const uint8_t tag[CIPHER_TAG_BYTES])
{
	struct gcm_context_data context;
	uint8_t nonce[NONCE_BYTES], found[CIPHER_TAG_BYTES];

	next_nonce(s, len, nonce);
	IMB_AES128_GCM_DEC(functions, &s->key, &context, bytes, bytes, len, nonce, aad, aad_len, found,
			   CIPHER_TAG_BYTES);
	return CRYPTO_memcmp(found, tag, CIPHER_TAG_BYTES) ? -EBADMSG : 0;
}
