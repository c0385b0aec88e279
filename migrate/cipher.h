/* Authenticated encryption of one direction of one data channel: AES-128-GCM (RFC 5116) with keys from the channel's
 * own TLS session. Each call is one record. The nonce is the record's number, mixed with a secret start (as in RFC 8446
 * section 5.3), and is never sent: a record that is lost, repeated, swapped or from another channel cannot be
 * decrypted. After CIPHER_KEY_BYTES both sides switch to the next key by themselves.
 * docs/internals/decisions/migration-channels.md describes the threats. Not for two threads at once. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define CIPHER_SECRET_BYTES 32
#define CIPHER_TAG_BYTES 16
/* RFC 8446 section 5.5 allows 2^24.5 records of 2^14 bytes for one key, 388 GiB. */
#define CIPHER_KEY_BYTES (UINT64_C(1) << 36)

struct cipher;
/* Creates the cipher for one direction of a channel. secret: from the TLS exporter, the same on both sides. reply: the
 * direction destination to source. */
struct cipher *cipher_new(const uint8_t secret[CIPHER_SECRET_BYTES], bool reply);
/* As cipher_new(), which prefers ipsec-mb if the build and the processor support it, but always with OpenSSL. Both
 * produce the same records. */
struct cipher *cipher_new_openssl(const uint8_t secret[CIPHER_SECRET_BYTES], bool reply);
struct cipher *cipher_free(struct cipher *s); /* NULL is allowed; wipes the keys */
/* Encrypts in place. aad: sent in the clear before the record, and authenticated with it. */
void cipher_encrypt(struct cipher *s, uint8_t *bytes, size_t len, const void *aad, size_t aad_len,
		    uint8_t ret_tag[CIPHER_TAG_BYTES]);
/* Decrypts in place. -EBADMSG: this is not what the peer sent next; neither the bytes nor the channel can be used any
 * more. */
int cipher_decrypt(struct cipher *s, uint8_t *bytes, size_t len, const void *aad, size_t aad_len,
		   const uint8_t tag[CIPHER_TAG_BYTES]);
