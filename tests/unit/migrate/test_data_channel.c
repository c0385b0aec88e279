/* A data channel between two sockets, without QEMU: complete transfers in both directions, and errors for truncated or
 * invalid data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/buf.h"
#include "migrate/data_channel.h"

#define MIB ((size_t)1 << 20)
#define DEADLINE_MS 20000

[[gnu::nonstring]] static const uint8_t secret[CIPHER_SECRET_BYTES] = "thirty-two bytes of the exporter";

struct end {
	struct data_channel *data_channel;
	int qemu; /* the end that QEMU would have */
	int ends, fails;
	char text[512];
};
struct wire {
	uv_loop_t loop;
	uv_timer_t guard;
	struct end source, destination;
};
struct transfer {
	int fd;
	uint8_t *bytes;
	size_t len;
	uv_thread_t thread;
};

static void on_end(void *data, struct data_channel *data_channel)
{
	((struct end *)data)->ends++;
}

static void on_fail(void *data, struct data_channel *data_channel, const struct err *err)
{
	struct end *e = data;

	e->fails++;
	snprintf(e->text, sizeof(e->text), "%s", err->text);
}

static void on_guard(uv_timer_t *timer)
{
	fail_msg("not there in %d ms", DEADLINE_MS);
}

static void open_end(struct wire *w, struct end *e, int net, bool source, Gantry__Compression compression)
{
	static const struct data_channel_callbacks callbacks = {on_end, on_fail};
	struct data_channel_options o = {.net_fd = net,
					 .secret = secret,
					 .channel = 1,
					 .source = source,
					 .compression = compression,
					 .peer = "hostX"};
	struct err err;
	int fds[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
	e->qemu = fds[0];
	o.qemu_fd = fds[1];
	assert_int_equal(data_channel_open(&w->loop, &o, &callbacks, e, &e->data_channel, &err), 0);
}

static struct wire *wire_open(Gantry__Compression compression, int *ret_intruder)
{
	struct wire *w = mem_alloc(sizeof(*w));
	int net[2];

	uv_loop_init(&w->loop);
	uv_timer_init(&w->loop, &w->guard);
	uv_timer_start(&w->guard, on_guard, DEADLINE_MS, 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, net), 0);
	open_end(w, &w->destination, net[1], false, GANTRY__COMPRESSION__COMPRESSION_DEFAULT);
	if (ret_intruder)
		*ret_intruder = net[0];
	else
		open_end(w, &w->source, net[0], true, compression);
	return w;
}

static void wire_close(struct wire *w)
{
	data_channel_free(w->source.data_channel);
	data_channel_free(w->destination.data_channel);
	close(w->source.qemu);
	close(w->destination.qemu);
	uv_close((uv_handle_t *)&w->guard, NULL);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	free(w);
}

static void write_thread(void *arg)
{
	struct transfer *t = arg;

	for (size_t at = 0; at < t->len;) {
		ssize_t n = write(t->fd, t->bytes + at, t->len - at);

		if (n <= 0)
			break;
		at += (size_t)n;
	}
	shutdown(t->fd, SHUT_WR);
}

static void read_thread(void *arg)
{
	struct transfer *t = arg;

	for (ssize_t n; t->len < 64 * MIB && (n = read(t->fd, t->bytes + t->len, 64 * MIB - t->len)) > 0;)
		t->len += (size_t)n;
}

/* Half of it random, half of it the same bytes again and again. */
static uint8_t *made_bytes(size_t len)
{
	uint8_t *bytes = mem_alloc(len);
	uint64_t x = 88172645463325252u;

	for (size_t i = 0; i < len / 8; i++) {
		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		((uint64_t *)bytes)[i] = i / 131072 % 2 ? x : 7;
	}
	return bytes;
}

static void all_arrives(Gantry__Compression compression, bool smaller)
{
	struct wire *w = wire_open(compression, NULL);
	struct transfer there = {.fd = w->source.qemu, .len = 40 * MIB},
			come = {.fd = w->destination.qemu, .bytes = mem_alloc(64 * MIB)};
	uint8_t digests[2][STREAM_DIGEST_BYTES];
	char reply[6] = "";

	there.bytes = made_bytes(there.len);
	uv_thread_create(&there.thread, write_thread, &there);
	uv_thread_create(&come.thread, read_thread, &come);
	assert_int_equal(write(w->destination.qemu, "reply", 5), 5);
	assert_int_equal(recv(w->source.qemu, reply, 5, MSG_WAITALL), 5);
	assert_string_equal(reply, "reply");
	while (!w->source.ends || !w->destination.ends)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(data_channel_payload_bytes(w->source.data_channel), there.len);
	assert_int_equal(data_channel_payload_bytes(w->destination.data_channel), there.len);
	assert_int_equal(data_channel_return_path_bytes(w->source.data_channel), 5);
	assert_true(smaller ? data_channel_wire_bytes(w->source.data_channel) < there.len * 6 / 10
			    : data_channel_wire_bytes(w->source.data_channel) == there.len);
	stream_digest_get(data_channel_digest(w->source.data_channel), digests[0]);
	stream_digest_get(data_channel_digest(w->destination.data_channel), digests[1]);
	assert_memory_equal(digests[0], digests[1], STREAM_DIGEST_BYTES);
	assert_int_equal(w->source.fails + w->destination.fails, 0);
	uv_thread_join(&there.thread);
	shutdown(w->destination.qemu, SHUT_RDWR);
	uv_thread_join(&come.thread);
	assert_int_equal(come.len, there.len);
	assert_memory_equal(come.bytes, there.bytes, there.len);
	free(there.bytes);
	free(come.bytes);
	wire_close(w);
}

static void test_migration_data_channel_delivers_all_bytes(void **state)
{
	all_arrives(GANTRY__COMPRESSION__COMPRESSION_OFF, false);
}

static void test_compressed_migration_data_channel_delivers_all_bytes(void **state)
{
	all_arrives(GANTRY__COMPRESSION__COMPRESSION_ZSTD, true);
}

static void expect_failure(struct wire *w, const char *text)
{
	while (!w->destination.fails && !w->destination.ends)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->destination.ends, 0);
	if (!strstr(w->destination.text, text))
		fail_msg("'%s' is not in '%s'", text, w->destination.text);
	wire_close(w);
}

static void test_migration_data_channel_eof_without_end_marker_is_error(void **state)
{
	struct wire *w = wire_open(GANTRY__COMPRESSION__COMPRESSION_OFF, NULL);

	assert_int_equal(write(w->source.qemu, "some", 4), 4);
	while (data_channel_payload_bytes(w->destination.data_channel) < 4)
		usleep(1000);
	data_channel_free(w->source.data_channel);
	w->source.data_channel = NULL;
	expect_failure(w, "lost the connection to host 'hostX'");
}

static void test_migration_data_channel_rejects_garbage(void **state)
{
	static const struct {
		const char *bytes;
		size_t len;
		const char *text;
	} cases[] = {
		{"GET / HTTP/1.1\r\n\r\n", 18, "violates the protocol on channel 1"},
		{"\0\0\0\0", 4, "a chunk of 0 bytes"},
		{"\0\0\0\x14"
		 "0123456789abcdef0123",
		 24, "were modified on the way"},
		{"\0\0\1\0"
		 "short",
		 9, "lost the connection"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		int intruder;
		struct wire *w = wire_open(GANTRY__COMPRESSION__COMPRESSION_OFF, &intruder);

		assert_int_equal(write(intruder, cases[i].bytes, cases[i].len), cases[i].len);
		close(intruder);
		w->source.qemu = dup(0);
		expect_failure(w, cases[i].text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migration_data_channel_delivers_all_bytes),
		cmocka_unit_test(test_compressed_migration_data_channel_delivers_all_bytes),
		cmocka_unit_test(test_migration_data_channel_eof_without_end_marker_is_error),
		cmocka_unit_test(test_migration_data_channel_rejects_garbage),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
