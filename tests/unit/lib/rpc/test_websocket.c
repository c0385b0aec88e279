/* The client's side of a websocket. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lib/rpc/websocket.h"

static void test_upgrade_needs_status_101_and_the_digest_of_the_key(void **state)
{
	for (int fault = 0; fault < 3; fault++) {
		struct websocket *ws = websocket_new("::1", 8443, "/x", "");

		assert_non_null(strstr(buf_str(&ws->out), "Host: [::1]:8443\r\n"));
		buf_printf(&ws->in, "HTTP/1.1 %d X\r\nsec-websocket-accept: %s\r\n", fault == 1 ? 200 : 101,
			   ws->accept + (fault == 2));
		assert_int_equal(websocket_read_upgrade(ws, NULL), 0);
		buf_printf(&ws->in, "\r\nrest");
		assert_int_equal(websocket_read_upgrade(ws, NULL), fault ? -EPROTO : 1);
		assert_true(fault || ws->in.len == 4);
		websocket_free(ws);
	}
}

static void test_fragments_are_joined_and_a_ping_between_them_gets_a_pong(void **state)
{
	static const uint8_t wire[] = {2,   1, 'a', 0x89, 1, 'p', 0, 126, 0, 1,	  'b',	0x80,
				       127, 0, 0,   0,	  0, 0,	  0, 0,	  1, 'c', 0x88, 0};
	struct websocket *ws = websocket_new("a", 1, "/", "");
	struct frame_parser parser = {0};

	ws->out.len = 0;
	for (size_t i = 0; i < sizeof(wire); i++) {
		buf_append(&ws->in, wire + i, 1);
		assert_int_equal(websocket_read(ws, &parser, NULL), i + 1 == sizeof(wire));
	}
	assert_string_equal(buf_str(&parser.in), "abc");
	assert_memory_equal(ws->out.data, "\x8a\x81", 2);
	assert_int_equal(ws->out.data[2] ^ ws->out.data[6], 'p');
	frame_parser_free(&parser);
	websocket_free(ws);
}

static void test_text_masks_extensions_and_long_pings_are_refused(void **state)
{
	static const char *const headers[] = {"\x81\x01", "\x82\x81", "\xc2\x01", "\x89\x7e"};

	for (size_t i = 0; i < 4; i++) {
		struct websocket *ws = websocket_new("a", 1, "/", "");

		buf_append(&ws->in, headers[i], 2);
		assert_int_equal(websocket_read(ws, NULL, NULL), -EPROTO);
		websocket_free(ws);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_upgrade_needs_status_101_and_the_digest_of_the_key),
		cmocka_unit_test(test_fragments_are_joined_and_a_ping_between_them_gets_a_pong),
		cmocka_unit_test(test_text_masks_extensions_and_long_pings_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
