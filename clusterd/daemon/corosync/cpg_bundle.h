/* Packs several messages into one message of corosync, or one frame to another member, which costs as much as a
 * single one. A bundle begins with a byte 0, with which no message begins (protobuf has no field 0). Then follow,
 * for each message, its length (4 bytes, big endian) and its bytes. Pure: no I/O. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"

/* Bytes that one more message of len bytes takes in a bundle. */
#define CPG_BUNDLE_PART_BYTES(len) ((len) + 4)

/* Appends a message to a bundle; an empty buffer becomes one. */
void cpg_bundle_add(struct buf *bundle, const void *message, size_t len);
bool cpg_is_bundle(const uint8_t *data, size_t len);
/* Returns the next message of a bundle; *at is 0 before the first. Returns false at the end, or if the rest is
 * damaged. */
bool cpg_bundle_next(const uint8_t *data, size_t len, size_t *at, const uint8_t **ret, size_t *ret_len);
