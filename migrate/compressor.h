/* Compresses a data channel's chunks by zstd, each by itself. In `auto` mode only while that is faster than the
 * network: one chunk in some dozens is compressed to measure its cost and gain, against the time that the network takes
 * for a byte. One thread at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

struct compressor;
struct compressor *compressor_new(bool automatic);
struct compressor *compressor_free(struct compressor *s); /* NULL is allowed */
/* Returns the compressed length; 0: send the chunk uncompressed. out: space for len bytes. */
size_t compressor_compress(struct compressor *s, const uint8_t *bytes, size_t len, uint8_t *out);
/* Reports how long the network took for what was sent. */
void compressor_record_send_time(struct compressor *s, size_t len, uint64_t took_ns);
/* Decompresses to exactly plain_len bytes in out, or fails with -EBADMSG. */
int compressor_decompress(struct compressor *s, const uint8_t *bytes, size_t len, uint8_t *out, size_t plain_len,
			  struct err *err);
