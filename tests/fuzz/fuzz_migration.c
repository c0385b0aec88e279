/* A chunk of the migration stream, as another host may send it. What is taken for a chunk lies within what came, and is
 * expanded and compared as a channel does it. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "migrate/compressor.h"
#include "migrate/stream.h"

static void expand(const struct stream_chunk *chunk)
{
	struct compressor *c = chunk->plain_len ? compressor_new(false) : NULL;
	uint8_t *plain = c ? mem_alloc(chunk->plain_len) : NULL;
	struct stream_sum sum;
	struct err err = {0};
	int rc = 0;

	stream_digest_init(&sum);
	if (c)
		rc = compressor_decompress(c, chunk->data, chunk->len, plain, chunk->plain_len, &err);
	if (rc == 0 && !chunk->end)
		rc = stream_chunk_check_crc(chunk, c ? plain : chunk->data, c ? chunk->plain_len : chunk->len, &err);
	if (rc == 0)
		rc = stream_digest_add(&sum, chunk, &err);
	if (rc < 0 && !*err.text)
		abort();
	stream_digest_free(&sum);
	compressor_free(c);
	free(plain);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct stream_chunk chunk;
	struct err err;
	uint8_t head[STREAM_HEAD_MAX];

	if (stream_chunk_parse(data, size, &chunk, &err) < 0)
		return 0;
	if (chunk.len > LIMIT_MIGRATION_CHUNK_BYTES || chunk.plain_len > LIMIT_MIGRATION_CHUNK_BYTES ||
	    chunk.data < data + 2 || chunk.data + chunk.len != data + size)
		abort();
	if (stream_chunk_write_header(&chunk, head) > sizeof(head))
		abort();
	expand(&chunk);
	return 0;
}
