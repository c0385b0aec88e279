/* The guest's image in transit: chunks with a checksum each and one digest over all. Pure. A chunk is: u16 length of
 * the header, packed DataHeader, bytes. Its crc32c detects what memory or a bug changed (encryption guards only the
 * wire); the digest over the chunks' numbers, lengths and checksums detects lost, repeated or reordered chunks.
 * docs/internals/decisions/migration-digest.md explains why it does not cover the bytes themselves. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

#define STREAM_HEAD_MAX 64
#define STREAM_DIGEST_BYTES 32

struct stream_chunk {
	uint32_t channel;
	uint64_t sequence;   /* 1 is the first of each direction */
	bool reply;	     /* destination to source */
	bool end;	     /* nothing follows; len is 0 */
	const uint8_t *data; /* borrowed */
	uint32_t len;	     /* length as transferred */
	uint32_t plain_len;  /* 0: not compressed */
	uint32_t crc32c;     /* of the uncompressed bytes */
};

uint32_t stream_crc32c(const void *data, size_t len);
/* Writes what precedes the bytes; returns its length. len <= LIMIT_MIGRATION_CHUNK_BYTES. */
size_t stream_chunk_write_header(const struct stream_chunk *chunk, uint8_t out[STREAM_HEAD_MAX]);
/* Parses a chunk into *ret, whose data point into it. -EPROTO: not a chunk. The checksum is not verified: the bytes may
 * be compressed. */
int stream_chunk_parse(const uint8_t *payload, size_t len, struct stream_chunk *ret, struct err *err);
/* Verifies the uncompressed bytes: -EBADMSG. */
int stream_chunk_check_crc(const struct stream_chunk *chunk, const uint8_t *plain, size_t len, struct err *err);

/* One direction of one channel: what was received so far. */
struct stream_sum {
	uint64_t bytes, chunks;
	void *md;
};
void stream_digest_init(struct stream_sum *s);
/* Adds a chunk to the sum. -EPROTO if the chunk is not the next one. */
int stream_digest_add(struct stream_sum *s, const struct stream_chunk *chunk, struct err *err);
/* Returns the digest so far; more chunks may follow. */
void stream_digest_get(const struct stream_sum *s, uint8_t ret[STREAM_DIGEST_BYTES]);
void stream_digest_free(struct stream_sum *s);
