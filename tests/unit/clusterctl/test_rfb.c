/* A VNC viewer whose display is replaced: finding the ends of messages in fragments, and the data that the viewer and
 * both displays get. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "clusterctl/vnc/rfb_relay.h"
#include "lib/base/limits.h"

#define FORMAT 32, 24, 0, 1, 0, 255, 0, 255, 0, 255, 16, 8, 0, 0, 0, 0
#define FORMAT16 16, 16, 0, 1, 0, 31, 0, 63, 0, 31, 11, 5, 0, 0, 0, 0
#define BYTES(...) (const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__})
#define RECT(w, h, encoding)                                                                                           \
	0, 0, 0, 0, 0, w, 0, h, 0xff * ((encoding) < 0), 0xff * ((encoding) < 0), (uint8_t)((encoding) >> 8),          \
		(uint8_t)(encoding)

/* ---- where messages end */

struct sample {
	const char *what;
	unsigned pixel; /* 0: of a viewer */
	uint8_t bytes[80];
	size_t len;
};
#define SAMPLE(what, pixel, ...)                                                                                       \
	{                                                                                                              \
		what, pixel, {__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__})                                     \
	}

static const struct sample samples[] = {
	SAMPLE("pixel format", 0, 0, 0, 0, 0, FORMAT),
	SAMPLE("encodings", 0, 2, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 5),
	SAMPLE("request", 0, 3, 1, 0, 0, 0, 0, 0, 8, 0, 8),
	SAMPLE("key", 0, 4, 1, 0, 0, 0, 0, 0, 65),
	SAMPLE("pointer", 0, 5, 1, 0, 3, 0, 4),
	SAMPLE("text", 0, 6, 0, 0, 0, 0, 0, 0, 3, 'a', 'b', 'c'),
	SAMPLE("key and its place", 0, 255, 0, 0, 1, 0, 0, 0, 65, 0, 0, 0, 30),
	SAMPLE("bell", 4, 2),
	SAMPLE("server's text", 4, 3, 0, 0, 0, 0, 0, 0, 2, 'h', 'i'),
	SAMPLE("colours", 1, 1, 0, 0, 0, 0, 1, 1, 2, 3, 4, 5, 6),
	SAMPLE("nothing new", 4, 0, 0, 0, 0),
	SAMPLE("raw", 2, 0, 0, 0, 1, RECT(2, 2, 0), 1, 2, 3, 4, 5, 6, 7, 8),
	SAMPLE("two rectangles", 4, 0, 0, 0, 2, RECT(1, 1, 0), 1, 2, 3, 4, RECT(9, 9, 1), 0, 1, 0, 1),
	/* 17 pixels wide: two tiles. One with a background, a foreground and two rectangles; one as it is. */
	SAMPLE("hextile", 2, 0, 0, 0, 1, RECT(17, 2, 5), 2 | 4 | 8, 1, 1, 2, 2, 2, 0, 0, 0x11, 0, 1, 7, 7, 7, 7),
	SAMPLE("hextile in colours", 1, 0, 0, 0, 1, RECT(3, 3, 5), 8 | 16, 2, 9, 0, 0, 9, 0x11, 0),
	SAMPLE("hextile that stays as it was", 1, 0, 0, 0, 1, RECT(32, 16, 5), 2, 7, 0),
	SAMPLE("cursor", 4, 0, 0, 0, 1, RECT(9, 1, -239), 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5, 5, 5, 6,
	       6, 6, 6, 7, 7, 7, 7, 8, 8, 8, 8, 9, 9, 9, 9, 0xff, 0x80),
	SAMPLE("size, pointer, keys, lamps", 4, 0, 0, 0, 4, RECT(8, 9, -223), RECT(1, 0, -257), RECT(8, 9, -258),
	       RECT(1, 1, -261), 3),
};

/* Whole when its last byte has come, not before; and the next message behind it changes nothing. */
static void test_rfb_message_boundaries_are_found_in_fragments(void **state)
{
	for (size_t i = 0; i < sizeof(samples) / sizeof(*samples); i++) {
		const struct sample *s = &samples[i];
		struct rfb_update u = {0};
		uint8_t more[sizeof(s->bytes) + 1];
		size_t len = 0;
		struct err err = {0};

		memcpy(more, s->bytes, s->len);
		more[s->len] = 2;
		for (size_t n = 0; n <= s->len + 1; n++) {
			int rc = s->pixel ? rfb_server_message_length(&u, s->pixel, more, n, &len, &err)
					  : rfb_client_message_length(more, n, &len, &err);

			if (rc != (n >= s->len))
				fail_msg("%s: %d after %zu of %zu bytes (%s)", s->what, rc, n, s->len, err.text);
			if (rc == 1)
				assert_int_equal(len, s->len);
		}
	}
}

static void test_unsupported_rfb_messages_are_rejected(void **state)
{
	static const struct {
		struct sample s;
		const char *expected;
	} cases[] = {
		{SAMPLE("", 0, 251, 0, 0, 0), "unsupported message 251"},
		{SAMPLE("", 0, 255, 1, 0, 0), "message 255/1"},
		{SAMPLE("", 0, 6, 0, 0, 0, 0xff, 0xff, 0xff, 0xf0), "a text of 4294967280 bytes"},
		{SAMPLE("", 0, 0, 0, 0, 0, 24, 24, 0, 1, 0, 255, 0, 255, 0, 255, 16, 8, 0, 0, 0, 0),
		 "24 bits per pixel"},
		{SAMPLE("", 4, 0, 0, 0, 1, RECT(1, 1, 16)), "encoding 16, which was not requested"},
		{SAMPLE("", 4, 0, 0, 0, 1, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0), "too large: 65535x65535"},
		{SAMPLE("", 4, 77), "message 77"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		const struct sample *s = &cases[i].s;
		struct rfb_update u = {0};
		struct err err = {0};
		size_t len;

		assert_int_equal(s->pixel ? rfb_server_message_length(&u, s->pixel, s->bytes, s->len, &len, &err)
					  : rfb_client_message_length(s->bytes, s->len, &len, &err),
				 -EPROTO);
		if (!strstr(err.text, cases[i].expected))
			fail_msg("'%s' is not in '%s'", cases[i].expected, err.text);
	}
}

/* ---- the relay: each side says something, and what the others hear is compared */

static void hears(struct buf *out, const uint8_t *bytes, size_t len)
{
	assert_int_equal(out->len, len);
	assert_memory_equal(out->data, bytes, len);
	out->len = 0;
}

static void viewer_sends(struct rfb_relay *r, const uint8_t *bytes, size_t len)
{
	struct err err = {0};

	for (size_t i = 0; i < len; i++)
		if (rfb_relay_from_viewer(r, bytes + i, 1, &err) < 0)
			fail_msg("%s", err.text);
}

static void display_sends(struct rfb_relay *r, const uint8_t *bytes, size_t len)
{
	struct err err = {0};

	for (size_t i = 0; i < len; i++)
		if (rfb_relay_from_server(r, bytes + i, 1, &err) < 0)
			fail_msg("%s", err.text);
}

#define VIEWER_SENDS(r, ...) viewer_sends(r, BYTES(__VA_ARGS__))
#define DISPLAY_SENDS(r, ...) display_sends(r, BYTES(__VA_ARGS__))
#define VIEWER_HEARS(r, ...) hears(&(r)->to_viewer, BYTES(__VA_ARGS__))
#define DISPLAY_RECEIVES(r, ...) hears(&(r)->to_display, BYTES(__VA_ARGS__))
#define HELLO 'R', 'F', 'B', ' ', '0', '0', '3', '.', '0', '0', '8', '\n'

static const uint8_t challenge[RFB_CHALLENGE_BYTES] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};

/* A display of this size that wants no password. */
static void connect_display(struct rfb_relay *r, uint8_t width, uint8_t height)
{
	rfb_relay_on_server_connected(r, "");
	DISPLAY_SENDS(r, HELLO);
	DISPLAY_RECEIVES(r, HELLO);
	DISPLAY_SENDS(r, 1, 1);
	DISPLAY_RECEIVES(r, 1);
	DISPLAY_SENDS(r, 0, 0, 0, 0);
	DISPLAY_RECEIVES(r, 1);
	DISPLAY_SENDS(r, 0, width, 0, height, FORMAT, 0, 0, 0, 2, 'v', 'm');
}

/* Up to its first request, which the display has heard. */
static void viewer_comes(struct rfb_relay *r)
{
	rfb_relay_init(r, "", challenge);
	VIEWER_HEARS(r, HELLO);
	VIEWER_SENDS(r, HELLO);
	VIEWER_HEARS(r, 1, 1);
	VIEWER_SENDS(r, 1);
	VIEWER_HEARS(r, 0, 0, 0, 0);
	VIEWER_SENDS(r, 1);
	VIEWER_HEARS(r);
	connect_display(r, 8, 6);
	VIEWER_HEARS(r, 0, 8, 0, 6, FORMAT, 0, 0, 0, 2, 'v', 'm');
	VIEWER_SENDS(r, 0, 0, 0, 0, FORMAT16);
	DISPLAY_RECEIVES(r, 0, 0, 0, 0, FORMAT16);
	/* Tight and ZRLE are not for it: they go on from one picture to the next. */
	VIEWER_SENDS(r, 2, 0, 0, 4, 0, 0, 0, 7, 0, 0, 0, 5, 0, 0, 0, 16, 0xff, 0xff, 0xff, 0x21);
	DISPLAY_RECEIVES(r, 2, 0, 0, 2, 0, 0, 0, 5, 0xff, 0xff, 0xff, 0x21);
	VIEWER_SENDS(r, 3, 1, 0, 0, 0, 0, 0, 8, 0, 6);
	DISPLAY_RECEIVES(r, 3, 1, 0, 0, 0, 0, 0, 8, 0, 6);
}

#define VIEWER_SETTINGS 0, 0, 0, 0, FORMAT16, 2, 0, 0, 2, 0, 0, 0, 5, 0xff, 0xff, 0xff, 0x21
#define FULL_UPDATE_REQUEST(w, h) 3, 0, 0, 0, 0, 0, 0, w, 0, h
#define PICTURE 0, 0, 0, 1, RECT(1, 1, 0), 0xab, 0xcd

static void test_vnc_relay_switches_server_without_dropping_viewer(void **state)
{
	struct rfb_relay r;

	viewer_comes(&r);
	/* Half a picture: the viewer never hears of it. */
	DISPLAY_SENDS(&r, 0, 0, 0, 1, RECT(1, 1, 0), 0xab);
	VIEWER_HEARS(&r);
	rfb_relay_on_server_closed(&r);
	VIEWER_SENDS(&r, 5, 0, 0, 1, 0, 1);
	DISPLAY_RECEIVES(&r);
	connect_display(&r, 8, 6);
	DISPLAY_RECEIVES(&r, VIEWER_SETTINGS, FULL_UPDATE_REQUEST(8, 6));
	DISPLAY_SENDS(&r, PICTURE);
	VIEWER_HEARS(&r, PICTURE);
	/* It has not asked again yet: the next display waits for that, and then shows all. */
	rfb_relay_on_server_closed(&r);
	connect_display(&r, 8, 6);
	DISPLAY_RECEIVES(&r, VIEWER_SETTINGS);
	VIEWER_SENDS(&r, 3, 1, 0, 0, 0, 0, 0, 8, 0, 6);
	DISPLAY_RECEIVES(&r, FULL_UPDATE_REQUEST(8, 6));
	VIEWER_SENDS(&r, 3, 1, 0, 0, 0, 0, 0, 8, 0, 6);
	DISPLAY_RECEIVES(&r, 3, 1, 0, 0, 0, 0, 0, 8, 0, 6);
	rfb_relay_free(&r);
}

static void test_vnc_relay_handles_new_server_with_other_resolution(void **state)
{
	struct err err = {0};
	struct rfb_relay r;

	viewer_comes(&r);
	rfb_relay_on_server_closed(&r);
	connect_display(&r, 9, 7);
	DISPLAY_RECEIVES(&r, VIEWER_SETTINGS);
	VIEWER_HEARS(&r, 0, 0, 0, 1, RECT(9, 7, -223));
	VIEWER_SENDS(&r, 3, 1, 0, 0, 0, 0, 0, 9, 0, 7);
	DISPLAY_RECEIVES(&r, FULL_UPDATE_REQUEST(9, 7));
	/* And one that changes it while it is there is followed. */
	DISPLAY_SENDS(&r, 0, 0, 0, 1, RECT(5, 5, -223));
	VIEWER_HEARS(&r, 0, 0, 0, 1, RECT(5, 5, -223));
	rfb_relay_on_server_closed(&r);
	connect_display(&r, 5, 5);
	DISPLAY_RECEIVES(&r, VIEWER_SETTINGS, FULL_UPDATE_REQUEST(5, 5));
	/* A viewer that cannot: better told than shown rubbish. */
	VIEWER_SENDS(&r, 2, 0, 0, 0);
	DISPLAY_RECEIVES(&r, 2, 0, 0, 0);
	rfb_relay_on_server_connected(&r, "");
	assert_int_equal(
		rfb_relay_from_server(&r, BYTES(HELLO, 1, 1, 0, 0, 0, 0, 0, 6, 0, 6, FORMAT, 0, 0, 0, 0), &err),
		-EPROTO);
	assert_non_null(strstr(err.text, "6x6 pixels from 5x5"));
	rfb_relay_free(&r);
}

/* "sesame" by another program's DES (the challenge above, key with its bits turned round). */
static const uint8_t sesame[RFB_CHALLENGE_BYTES] = {0xbc, 0x2c, 0x97, 0x74, 0xce, 0x4c, 0x8f, 0x47,
						    0xf2, 0xf7, 0xab, 0xf0, 0x63, 0xa6, 0xe0, 0x32};

static void test_vnc_relay_authenticates_with_password(void **state)
{
	uint8_t reply[RFB_CHALLENGE_BYTES];
	struct err err = {0};
	struct rfb_relay r;

	rfb_password_response("sesame", challenge, reply);
	assert_memory_equal(reply, sesame, sizeof(reply));
	/* From the viewer... */
	rfb_relay_init(&r, "sesame", challenge);
	r.to_viewer.len = 0;
	VIEWER_SENDS(&r, HELLO, 2);
	assert_int_equal(r.to_viewer.len, 2 + RFB_CHALLENGE_BYTES);
	assert_memory_equal(r.to_viewer.data + 2, challenge, sizeof(challenge));
	r.to_viewer.len = 0;
	viewer_sends(&r, sesame, sizeof(sesame));
	VIEWER_HEARS(&r, 0, 0, 0, 0);
	/* ...and to the display. */
	rfb_relay_on_server_connected(&r, "sesame");
	DISPLAY_SENDS(&r, HELLO, 1, 2);
	DISPLAY_RECEIVES(&r, HELLO, 2);
	display_sends(&r, challenge, sizeof(challenge));
	hears(&r.to_display, sesame, sizeof(sesame));
	assert_int_equal(rfb_relay_from_server(&r, BYTES(0, 0, 0, 1), &err), -EACCES);
	rfb_relay_free(&r);
	/* Old viewers are not asked which way they want. A wrong password goes no further. */
	rfb_relay_init(&r, "sesame", challenge);
	r.to_viewer.len = 0;
	VIEWER_SENDS(&r, 'R', 'F', 'B', ' ', '0', '0', '3', '.', '0', '0', '3', '\n');
	assert_int_equal(r.to_viewer.len, 4 + RFB_CHALLENGE_BYTES);
	r.to_viewer.len = 0;
	assert_int_equal(rfb_relay_from_viewer(&r, challenge, sizeof(challenge), &err), -EACCES);
	VIEWER_HEARS(&r, 0, 0, 0, 1);
	rfb_relay_free(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_rfb_message_boundaries_are_found_in_fragments),
		cmocka_unit_test(test_unsupported_rfb_messages_are_rejected),
		cmocka_unit_test(test_vnc_relay_switches_server_without_dropping_viewer),
		cmocka_unit_test(test_vnc_relay_handles_new_server_with_other_resolution),
		cmocka_unit_test(test_vnc_relay_authenticates_with_password),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
