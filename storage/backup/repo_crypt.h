/* Names and encryption of a repository's objects (docs/internals/repository.md). For one thread at a time. */
#pragma once

#include "storage/backup/name_set.h"
#include "lib/base/buf.h"
#include "proto/backup.pb-c.h"

#define REPO_KEY_BYTES 32
#define REPO_DIGEST_BYTES 32

struct repo_crypt;
/* keys: 1 to LIMIT_REPO_KEYS of them. The first one names and encrypts; all of them decrypt. */
struct repo_crypt *repo_crypt_new(const uint8_t *keys, size_t n);
void repo_crypt_free(struct repo_crypt *c);

/* Computes the digest by which a repository's mark shows that it belongs to this key. */
void repo_crypt_key_check_value(const uint8_t key[REPO_KEY_BYTES], const Gantry__RepositoryMark *mark,
				uint8_t ret[REPO_DIGEST_BYTES]);
void repo_crypt_digest(const void *data, size_t len, uint8_t ret[REPO_DIGEST_BYTES]);
/* The name of the content with this digest, in this round. */
void repo_crypt_chunk_name(const struct repo_crypt *c, const uint8_t digest[REPO_DIGEST_BYTES], uint32_t round,
			   struct chunk_name *ret);

/* Replaces the content of ret by the object that is stored at the path. */
void repo_crypt_encrypt_object(struct repo_crypt *c, const char *path, const void *data, size_t len, struct buf *ret);
/* The largest object for so much content. */
size_t repo_crypt_max_object_size(size_t len);
/* Verifies and decrypts an object in place. *ret_size: the length of its content. -EBADMSG: it is damaged, or was not
 * stored at this path. */
int repo_crypt_decrypt_object(struct repo_crypt *c, const char *path, struct buf *object, uint64_t *ret_size);
/* Writes the content of an object that was decrypted, which has this size. -EBADMSG: it does not decompress to that
 * size. */
int repo_crypt_decompress(struct repo_crypt *c, const struct buf *object, void *into, size_t size);
/* Decrypts an object in place, and unpacks it. -EBADMSG: it is damaged. Owner of *ret: caller. */
int repo_crypt_decrypt_message(struct repo_crypt *c, const char *path, struct buf *object,
			       const ProtobufCMessageDescriptor *type, void **ret);
