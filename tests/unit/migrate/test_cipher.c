/* Encryption of the data channels: it is standard AES-128-GCM, and only the next frame of the same channel and
 * direction can be decrypted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

#include "lib/base/buf.h"
#include "migrate/cipher.h"

[[gnu::nonstring]] static const uint8_t secret[CIPHER_SECRET_BYTES] = "thirty-two bytes of the exporter";

struct record {
	uint8_t bytes[64], tag[CIPHER_TAG_BYTES];
};

static struct record sealed(struct cipher *s, const char *text)
{
	struct record r = {0};

	strcpy((char *)r.bytes, text);
	cipher_encrypt(s, r.bytes, sizeof(r.bytes), "clear", 5, r.tag);
	assert_string_not_equal((char *)r.bytes, text);
	return r;
}

static int opened(struct cipher *s, struct record r, const char *text)
{
	int rc = cipher_decrypt(s, r.bytes, sizeof(r.bytes), "clear", 5, r.tag);

	if (rc == 0)
		assert_string_equal((char *)r.bytes, text);
	return rc;
}

static void test_migration_cipher_rejects_replayed_and_out_of_order_frames(void **state)
{
	struct cipher *a = cipher_new(secret, false), *b = cipher_new(secret, false);
	struct record one = sealed(a, "one"), two = sealed(a, "two");

	assert_int_equal(opened(b, one, "one"), 0);
	assert_int_equal(opened(b, one, "one"), -EBADMSG); /* replayed */
	cipher_free(b);
	b = cipher_new(secret, false);
	assert_int_equal(opened(b, two, "two"), -EBADMSG); /* the first one was taken out */
	assert_int_equal(opened(b, two, "two"), 0);
	cipher_free(a);
	cipher_free(b);
}

static void test_migration_cipher_rejects_wrong_key_or_direction(void **state)
{
	uint8_t other[CIPHER_SECRET_BYTES];
	struct cipher *a = cipher_new(secret, false), *back = cipher_new(secret, true), *foreign;
	struct record r = sealed(a, "one");

	memcpy(other, secret, sizeof(other));
	other[31] ^= 1;
	foreign = cipher_new(other, false);
	assert_int_equal(opened(back, r, "one"), -EBADMSG); /* reflected to its sender */
	assert_int_equal(opened(foreign, r, "one"), -EBADMSG);
	cipher_free(a);
	cipher_free(back);
	cipher_free(foreign);
}

static void test_cipher_detects_every_bit_flip(void **state)
{
	struct cipher *a = cipher_new(secret, false);
	struct record r = sealed(a, "the guest's memory");

	for (size_t bit = 0; bit < sizeof(r) * 8; bit++) {
		struct cipher *b = cipher_new(secret, false);
		struct record bad = r;

		((uint8_t *)&bad)[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_int_equal(opened(b, bad, ""), -EBADMSG);
		cipher_free(b);
	}
	struct cipher *b = cipher_new(secret, false);
	assert_int_equal(cipher_decrypt(b, r.bytes, sizeof(r.bytes), "cleaR", 5, r.tag),
			 -EBADMSG); /* the length that was sent in the clear */
	cipher_free(b);
	cipher_free(a);
}

/* HKDF-Expand by its definition (RFC 5869 section 2.3), two blocks of SHA-256. */
static void expand(const char *info, uint8_t out[64])
{
	uint8_t block[64 + 64];
	size_t len = strlen(info);

	memcpy(block, info, len);
	block[len] = 1;
	HMAC(EVP_sha256(), secret, sizeof(secret), block, len + 1, out, NULL);
	memcpy(block, out, 32);
	memcpy(block + 32, info, len);
	block[32 + len] = 2;
	HMAC(EVP_sha256(), secret, sizeof(secret), block, 32 + len + 1, out + 32, NULL);
}

static void test_cipher_matches_standard_aes_gcm(void **state)
{
	struct cipher *a = cipher_new(secret, false);
	struct record r;
	uint8_t keys[64], nonce[12], plain[64];
	EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
	int n;

	sealed(a, "first");
	r = sealed(a, "second");
	expand("gantry migration forward", keys);
	memcpy(nonce, keys + 48, 12);
	nonce[11] ^= 1; /* record 1 */
	assert_int_equal(EVP_DecryptInit_ex(ctx, EVP_aes_128_gcm(), NULL, keys + 32, nonce), 1);
	assert_int_equal(EVP_DecryptUpdate(ctx, NULL, &n, (const uint8_t *)"clear", 5), 1);
	assert_int_equal(EVP_DecryptUpdate(ctx, plain, &n, r.bytes, sizeof(r.bytes)), 1);
	assert_int_equal(EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_SET_TAG, CIPHER_TAG_BYTES, r.tag), 1);
	assert_int_equal(EVP_DecryptFinal_ex(ctx, plain + n, &n), 1);
	assert_string_equal((char *)plain, "second");
	EVP_CIPHER_CTX_free(ctx);
	cipher_free(a);
}

static void test_openssl_fallback_interoperates_with_ipsec_mb(void **state)
{
	static const size_t sizes[] = {0, 1, 15, 16, 17, 4096, 70001};
	static uint8_t plain[70001], bytes[sizeof(plain)];
	struct cipher *ends[] = {cipher_new(secret, false), cipher_new_openssl(secret, false)};
	uint8_t tag[CIPHER_TAG_BYTES];

	for (size_t i = 0; i < sizeof(plain); i++)
		plain[i] = (uint8_t)(i % 251);
	for (size_t i = 0; i < 2 * sizeof(sizes) / sizeof(*sizes); i++) {
		struct cipher *from = ends[i % 2], *to = ends[1 - i % 2];
		size_t len = sizes[i / 2], aad_len = i % 5;

		memcpy(bytes, plain, len);
		cipher_encrypt(from, bytes, len, "clear", aad_len, tag);
		assert_int_equal(cipher_decrypt(to, bytes, len, "clear", aad_len, tag), 0);
		assert_memory_equal(bytes, plain, len);
		cipher_encrypt(from, bytes, len, "clear", aad_len, tag);
		tag[CIPHER_TAG_BYTES - 1] ^= 1;
		assert_int_equal(cipher_decrypt(to, bytes, len, "clear", aad_len, tag), -EBADMSG);
	}
	cipher_free(ends[0]);
	cipher_free(ends[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migration_cipher_rejects_replayed_and_out_of_order_frames),
		cmocka_unit_test(test_migration_cipher_rejects_wrong_key_or_direction),
		cmocka_unit_test(test_cipher_detects_every_bit_flip),
		cmocka_unit_test(test_cipher_matches_standard_aes_gcm),
		cmocka_unit_test(test_openssl_fallback_interoperates_with_ipsec_mb),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
