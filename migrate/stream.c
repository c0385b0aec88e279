#include "migrate/stream.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <isa-l/crc.h>
#include <openssl/evp.h>
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "proto/migration.pb-c.h"

#define RECORD_BYTES 16 /* of the digest's input: sequence, length, crc32c, big endian */

uint32_t stream_crc32c(const void *data, size_t len)
{
	/* crc32_iscsi takes no const pointer and leaves the final inversion to its caller. */
	return ~crc32_iscsi((unsigned char *)data, (int)len, ~0u);
}

size_t stream_chunk_write_header(const struct stream_chunk *chunk, uint8_t out[STREAM_HEAD_MAX])
{
	Gantry__DataHeader h = GANTRY__DATA_HEADER__INIT;
	size_t len;

	assert(chunk->len <= LIMIT_MIGRATION_CHUNK_BYTES && !chunk->end == !!chunk->len);
	h.channel = chunk->channel;
	h.sequence = chunk->sequence;
	h.length = chunk->len;
	h.plain_length = chunk->plain_len;
	h.crc32c = chunk->crc32c;
	h.reply = chunk->reply;
	h.end = chunk->end;
	assert(2 + gantry__data_header__get_packed_size(&h) <= STREAM_HEAD_MAX);
	len = gantry__data_header__pack(&h, out + 2);
	out[0] = (uint8_t)(len >> 8);
	out[1] = (uint8_t)len;
	return 2 + len;
}

static bool are_chunk_lengths_valid(const struct stream_chunk *chunk, uint32_t declared)
{
	if (declared != chunk->len || chunk->len > LIMIT_MIGRATION_CHUNK_BYTES ||
	    chunk->plain_len > LIMIT_MIGRATION_CHUNK_BYTES)
		return false;
	return chunk->end ? !chunk->len : chunk->len > 0 && (!chunk->plain_len || chunk->plain_len > chunk->len);
}

int stream_chunk_parse(const uint8_t *payload, size_t len, struct stream_chunk *ret, struct err *err)
{
	size_t head = len >= 2 ? (size_t)payload[0] << 8 | payload[1] : 0;
	Gantry__DataHeader *h;
	struct stream_chunk chunk;
	uint32_t length;

	if (head == 0 || head > STREAM_HEAD_MAX || head + 2 > len)
		return err_set(err, EPROTO, "migration stream: a chunk without a header");
	h = pb_unpack_bounded(&gantry__data_header__descriptor, head, payload + 2);
	if (!h)
		return err_set(err, EPROTO, "migration stream: a chunk with an invalid header");
	chunk = (struct stream_chunk){.channel = h->channel,
				      .sequence = h->sequence,
				      .reply = h->reply,
				      .end = h->end,
				      .plain_len = h->plain_length,
				      .crc32c = h->crc32c};
	length = h->length;
	gantry__data_header__free_unpacked(h, NULL);
	chunk.data = payload + 2 + head;
	chunk.len = (uint32_t)(len - 2 - head);
	if (!are_chunk_lengths_valid(&chunk, length))
		return err_set(err, EPROTO, "migration stream: chunk %" PRIu64 " has %u bytes, its header says %u",
			       chunk.sequence, chunk.len, length);
	*ret = chunk;
	return 0;
}

int stream_chunk_check_crc(const struct stream_chunk *chunk, const uint8_t *plain, size_t len, struct err *err)
{
	if (len != (chunk->plain_len ? chunk->plain_len : chunk->len) || stream_crc32c(plain, len) != chunk->crc32c)
		return err_set(err, EBADMSG, "migration stream: chunk %" PRIu64 " was damaged in transit (crc32c)",
			       chunk->sequence);
	return 0;
}

void stream_digest_init(struct stream_sum *s)
{
	EVP_MD_CTX *md = EVP_MD_CTX_new();

	if (!md || EVP_DigestInit_ex(md, EVP_sha256(), NULL) != 1)
		abort();
	*s = (struct stream_sum){.md = md};
}

static void put_big_endian(uint8_t *out, uint64_t value, int bytes)
{
	for (int i = bytes - 1; i >= 0; i--, value >>= 8)
		out[i] = (uint8_t)value;
}

int stream_digest_add(struct stream_sum *s, const struct stream_chunk *chunk, struct err *err)
{
	uint32_t plain = chunk->plain_len ? chunk->plain_len : chunk->len;
	uint8_t record[RECORD_BYTES];

	if (chunk->sequence != s->chunks + 1)
		return err_set(err, EPROTO,
			       "migration stream: chunk %" PRIu64 " arrived where %" PRIu64 " was expected",
			       chunk->sequence, s->chunks + 1);
	put_big_endian(record, chunk->sequence, 8);
	put_big_endian(record + 8, plain, 4);
	put_big_endian(record + 12, chunk->crc32c, 4);
	if (EVP_DigestUpdate(s->md, record, sizeof(record)) != 1)
		abort();
	s->chunks++;
	s->bytes += plain;
	return 0;
}

void stream_digest_get(const struct stream_sum *s, uint8_t ret[STREAM_DIGEST_BYTES])
{
	EVP_MD_CTX *copy = EVP_MD_CTX_new();
	unsigned int len = 0;

	if (!copy || EVP_MD_CTX_copy_ex(copy, s->md) != 1 || EVP_DigestFinal_ex(copy, ret, &len) != 1 ||
	    len != STREAM_DIGEST_BYTES)
		abort();
	EVP_MD_CTX_free(copy);
}

void stream_digest_free(struct stream_sum *s)
{
	EVP_MD_CTX_free(s->md);
	*s = (struct stream_sum){0};
}
