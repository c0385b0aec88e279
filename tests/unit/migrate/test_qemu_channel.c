/* When the reader of a migration's TCP connection is woken. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "migrate/qemu_channel.h"

#define PIECE_BYTES (32 << 10)
#define POURED_BYTES (2 << 20)

static void connect_pair(int *ret_writer, int *ret_reader)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(address);
	int listener = socket(AF_INET, SOCK_STREAM, 0);

	assert_int_equal(bind(listener, (struct sockaddr *)&address, len), 0);
	assert_int_equal(listen(listener, 1), 0);
	assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &len), 0);
	*ret_writer = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(connect(*ret_writer, (struct sockaddr *)&address, len), 0);
	*ret_reader = accept(listener, NULL, NULL);
	close(listener);
}

/* Passes a batch and more, and then one byte, which stays unread. */
static void pour(int writer, int reader)
{
	static char piece[PIECE_BYTES];
	int unread = 0;

	for (size_t done = 0; done < POURED_BYTES; done += sizeof(piece)) {
		assert_int_equal(write(writer, piece, sizeof(piece)), sizeof(piece));
		assert_int_equal(recv(reader, piece, sizeof(piece), MSG_WAITALL), sizeof(piece));
	}
	assert_int_equal(write(writer, piece, 1), 1);
	while (unread == 0)
		assert_int_equal(ioctl(reader, FIONREAD, &unread), 0);
}

static bool is_woken(int reader)
{
	return poll(&(struct pollfd){.fd = reader, .events = POLLIN}, 1, 0) == 1;
}

/* still_wanted: batches, at the second look. */
static void check_last_byte(bool still_wanted)
{
	uint64_t received = 0;
	int writer, reader;

	connect_pair(&writer, &reader);
	qemu_channel_grow_recv_buffer(reader);
	pour(writer, reader);
	assert_int_equal(qemu_channel_set_recv_batching(reader, true, &received), POURED_BYTES + 1);
	assert_false(is_woken(reader));
	if (!still_wanted)
		received = 0; /* as if data still poured in */
	qemu_channel_set_recv_batching(reader, still_wanted, &received);
	assert_true(is_woken(reader));
	close(writer);
	close(reader);
}

static void test_migration_socket_delivers_partial_batch_when_stream_goes_idle(void **state)
{
	check_last_byte(true);
}

static void test_migration_socket_delivers_partial_batch_when_batching_is_disabled(void **state)
{
	check_last_byte(false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_migration_socket_delivers_partial_batch_when_stream_goes_idle),
		cmocka_unit_test(test_migration_socket_delivers_partial_batch_when_batching_is_disabled),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
