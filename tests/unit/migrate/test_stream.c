/* Chunks of the migration stream: detecting damaged, lost, duplicate and reordered ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "migrate/fake_destination.h"
#include "migrate/stream.h"

static size_t make(uint8_t *out, uint64_t sequence, bool reply, const char *text)
{
	struct stream_chunk chunk = {.sequence = sequence,
				     .reply = reply,
				     .data = (const uint8_t *)text,
				     .len = (uint32_t)strlen(text),
				     .crc32c = stream_crc32c(text, strlen(text))};
	uint8_t head[STREAM_HEAD_MAX];
	size_t len = stream_chunk_write_header(&chunk, head);

	memcpy(out, head, len);
	memcpy(out + len, text, strlen(text));
	return len + strlen(text);
}

static void test_migration_chunk_round_trips(void **state)
{
	struct stream_chunk chunk;
	uint8_t frame[256];
	size_t len = make(frame, 7, true, "123456789");

	assert_int_equal(stream_chunk_parse(frame, len, &chunk, NULL), 0);
	assert_int_equal(chunk.sequence, 7);
	assert_true(chunk.reply);
	assert_int_equal(chunk.len, 9);
	assert_int_equal(chunk.crc32c, 0xe3069283); /* the check value of CRC-32C */
	assert_memory_equal(chunk.data, "123456789", 9);
}

static void test_migration_chunk_detects_every_bit_flip(void **state)
{
	uint8_t frame[256], original[256];
	struct stream_chunk chunk, good;
	size_t len = make(frame, 1, false, "the guest's memory");
	struct err err;

	memcpy(original, frame, len);
	assert_int_equal(stream_chunk_parse(original, len, &good, &err), 0);
	for (size_t bit = 0; bit < len * 8; bit++) {
		frame[bit / 8] ^= (uint8_t)(1u << bit % 8);
		/* A header that still parses says another sequence or channel, which the next layer refuses. */
		if (stream_chunk_parse(frame, len, &chunk, &err) == 0 &&
		    stream_chunk_check_crc(&chunk, chunk.data, chunk.len, &err) == 0 &&
		    chunk.sequence == good.sequence && chunk.channel == good.channel && chunk.reply == good.reply &&
		    (chunk.len != good.len || memcmp(chunk.data, good.data, good.len)))
			fail_msg("bit %zu went unnoticed", bit);
		frame[bit / 8] ^= (uint8_t)(1u << bit % 8);
	}
	for (size_t cut = 0; cut < len; cut++)
		assert_true(stream_chunk_parse(frame, cut, &chunk, &err) < 0);
}

static void test_migration_stream_digest_detects_duplicate_lost_and_altered_chunks(void **state)
{
	uint8_t a[STREAM_DIGEST_BYTES], b[STREAM_DIGEST_BYTES], frame[64];
	struct stream_sum one, two;
	struct stream_chunk chunk;
	struct err err;

	stream_digest_init(&one);
	stream_digest_init(&two);
	for (uint64_t i = 1; i <= 3; i++) {
		stream_chunk_parse(frame, make(frame, i, false, "abc"), &chunk, &err);
		assert_int_equal(stream_digest_add(&one, &chunk, &err), 0);
		assert_int_equal(stream_digest_add(&one, &chunk, &err), -EPROTO); /* doubled */
		chunk.sequence += 2;
		assert_int_equal(stream_digest_add(&one, &chunk, &err), -EPROTO); /* one is lost */
		stream_chunk_parse(frame, make(frame, i, false, i == 2 ? "abd" : "abc"), &chunk, &err);
		assert_int_equal(stream_digest_add(&two, &chunk, &err), 0);
	}
	assert_int_equal(one.bytes, 9);
	assert_int_equal(one.chunks, 3);
	stream_digest_get(&one, a);
	stream_digest_get(&one, b);
	assert_memory_equal(a, b, sizeof(a)); /* asking changes nothing */
	stream_digest_get(&two, b);
	assert_memory_not_equal(a, b, sizeof(a));
	stream_digest_free(&one);
	stream_digest_free(&two);
}

/* What a QEMU says that its guest has taken over may cost this host no memory. */
static void test_dummy_migration_destination_rejects_huge_ram_block_size(void **state)
{
	static const uint8_t requests[] = {8, 0, 10, 0, 7, 6, 'p', 'c', '.', 'r', 'a', 'm'};
	static const char *const lists[] = {
		"pc.ram    4 KiB  0x0000000000000000 0x0000000008000000 0x0000000008000000\n",
		"pc.ram    4 KiB  0x0000000000000000 0xffffffffffff0000 0x0000000008000000\n"};

	for (int i = 0; i < 2; i++) {
		struct fake_destination *s;
		struct err err = {0};
		int fds[2];

		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
		s = fake_destination_new_for_post_copy(fds[0], lists[i]);
		assert_int_equal(write(fds[1], requests, sizeof(requests)), sizeof(requests));
		assert_int_equal(fake_destination_reply_to_qemu(s, &err), i == 0 ? 0 : -EPROTO);
		fake_destination_free(s);
		close(fds[1]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migration_chunk_round_trips),
		cmocka_unit_test(test_migration_chunk_detects_every_bit_flip),
		cmocka_unit_test(test_migration_stream_digest_detects_duplicate_lost_and_altered_chunks),
		cmocka_unit_test(test_dummy_migration_destination_rejects_huge_ram_block_size),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
