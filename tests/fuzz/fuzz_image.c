/* A saved image, as anybody may have left it in a pool: read as it is, and once more with its checksums put right, so
 * that what lies behind them is reached too. No length is trusted, nothing is given out that is larger than a record.
 */
#include <isa-l/crc.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "migrate/image.h"

#define START_BYTES 16
#define HEAD_BYTES 32

struct file {
	const uint8_t *data;
	size_t len;
};

static ssize_t take(void *data, void *into, size_t max, struct err *err)
{
	struct file *f = data;
	size_t n = f->len < max ? f->len : max;

	memcpy(into, f->data, n);
	f->data += n;
	f->len -= n;
	return (ssize_t)n;
}

static void read_all(const uint8_t *data, size_t len)
{
	struct file f = {data, len};
	struct image_reader *r;
	const uint8_t *bytes;
	uint64_t sum = 0;
	struct err err = {0};
	size_t n;
	int rc;

	if (image_reader_open_save_file(take, &f, &r, &err) < 0) {
		if (!*err.text)
			abort();
		return;
	}
	while ((rc = image_reader_next_vmstate_chunk(r, &bytes, &n, &err)) > 0) {
		if (n == 0 || n > LIMIT_IMAGE_RECORD_BYTES)
			abort();
		sum += bytes[0] + bytes[n - 1];
	}
	if ((rc < 0 && !*err.text) || sum > image_reader_vmstate_bytes_read(r) * 510)
		abort();
	image_reader_free(r);
}

static void put_crc(uint8_t *at, uint8_t *data, size_t len)
{
	uint32_t crc = ~crc32_iscsi(data, (int)len, ~0u);

	for (int i = 3; i >= 0; i--, crc >>= 8)
		at[i] = (uint8_t)crc;
}

static void repair(uint8_t *data, size_t len)
{
	for (size_t at = START_BYTES; at + HEAD_BYTES <= len;) {
		uint8_t *head = data + at;
		size_t left = len - at - HEAD_BYTES;
		size_t stored = (size_t)head[20] << 24 | (size_t)head[21] << 16 | (size_t)head[22] << 8 | head[23];

		stored = stored < left ? stored : left;
		put_crc(head + 24, head + HEAD_BYTES, stored);
		put_crc(head + 28, head, 28);
		at += HEAD_BYTES + stored;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t *copy = mem_dup(data, size);

	read_all(data, size);
	repair(copy, size);
	read_all(copy, size);
	free(copy);
	return 0;
}
