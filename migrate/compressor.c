#include "migrate/compressor.h"

#include <errno.h>
#include <stdlib.h>
#include <uv.h>
#include <zstd.h>

#include "lib/base/buf.h"

#define LEVEL 1
#define TRY_EVERY 32 /* number of chunks without compression after it did not pay */
#define GAIN_MIN 0.9 /* time with compression, relative to the time without */
#define SMOOTH 0.2   /* weight of the newest measurement */

struct compressor {
	ZSTD_CCtx *pack;
	ZSTD_DCtx *unpack;
	bool automatic, pays;
	uint64_t chunks;
	double pack_ns, net_ns, ratio; /* ns per byte: to compress, to send; and the compressed share of a byte */
};

struct compressor *compressor_new(bool automatic)
{
	struct compressor *s = mem_alloc(sizeof(*s));

	s->automatic = automatic;
	s->pays = !automatic;
	return s;
}

struct compressor *compressor_free(struct compressor *s)
{
	if (s) {
		ZSTD_freeCCtx(s->pack);
		ZSTD_freeDCtx(s->unpack);
	}
	free(s);
	return NULL;
}

static void update_compressor_average(double *average, double now)
{
	*average = *average > 0 ? *average * (1 - SMOOTH) + now * SMOOTH : now;
}

size_t compressor_compress(struct compressor *s, const uint8_t *bytes, size_t len, uint8_t *out)
{
	uint64_t began = uv_hrtime();
	size_t packed;

	if (!s->pays && s->chunks++ % TRY_EVERY)
		return 0;
	if (!s->pack && !(s->pack = ZSTD_createCCtx()))
		abort();
	packed = ZSTD_compressCCtx(s->pack, out, len, bytes, len, LEVEL);
	if (ZSTD_isError(packed) || packed >= len) /* no space: the chunk would not get smaller */
		packed = 0;
	if (s->automatic) {
		update_compressor_average(&s->pack_ns, (double)(uv_hrtime() - began) / (double)len);
		update_compressor_average(&s->ratio, packed ? (double)packed / (double)len : 1);
		s->pays = s->net_ns > 0 && s->pack_ns + s->ratio * s->net_ns < GAIN_MIN * s->net_ns;
	}
	return packed;
}

void compressor_record_send_time(struct compressor *s, size_t len, uint64_t took_ns)
{
	if (s->automatic && len)
		update_compressor_average(&s->net_ns, (double)took_ns / (double)len);
}

int compressor_decompress(struct compressor *s, const uint8_t *bytes, size_t len, uint8_t *out, size_t plain_len,
			  struct err *err)
{
	if (!s->unpack && !(s->unpack = ZSTD_createDCtx()))
		abort();
	if (ZSTD_decompressDCtx(s->unpack, out, plain_len, bytes, len) != plain_len)
		return err_set(err, EBADMSG, "migration stream: a chunk cannot be decompressed");
	return 0;
}
