/* Masks: what a worker has in place of the secrets (docs/internals/workers.md#secrets). A mask is a keyed hash with the
 * length and the syntax of its secret. Equal secrets have equal masks, so the model decides the same with both. Pure.
 */
#pragma once

#include "lib/base/buf.h"
#include "lib/pb/secrets.h"

/* A shorter text is its own mask. Hashes of that length would collide, and anybody can guess it. */
#define SECRET_MASK_CHARS_MIN 4

/* Writes the secret's mask, s->value.len bytes, to ret, which may be s->value.data. */
void secret_mask(const ProtobufCBinaryData *key, const struct secret *s, uint8_t *ret);
/* Appends the packed message with masks in place of its secrets; with asterisks if key is NULL. The secrets are
 * overwritten during the call, so they must be on the heap. Returns a checksum of them, which is not cryptographic. */
uint64_t secret_mask_pack(const ProtobufCBinaryData *key, void *message, struct buf *out);
