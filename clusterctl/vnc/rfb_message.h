/* Finds the ends of RFB messages (VNC, RFC 6143) in both directions. This only works for encodings whose length follows
 * from their header and that keep no state between updates; rfb_filter_encodings() removes all others from the viewer's
 * list. So the display can be replaced between any two messages. Pure. Limits: LIMIT_RFB_UPDATE_BYTES,
 * LIMIT_RFB_TEXT_BYTES. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

enum rfb_from_client {
	RFB_SET_PIXEL_FORMAT = 0,
	RFB_SET_ENCODINGS = 2,
	RFB_UPDATE_REQUEST = 3,
	RFB_KEY = 4,
	RFB_POINTER = 5,
	RFB_CLIENT_TEXT = 6,
	RFB_QEMU = 255,
};
enum rfb_from_server { RFB_UPDATE = 0, RFB_COLOURS = 1, RFB_BELL = 2, RFB_SERVER_TEXT = 3 };
enum rfb_encoding {
	RFB_RAW = 0,
	RFB_COPY_RECT = 1,
	RFB_HEXTILE = 5,
	RFB_DESKTOP_SIZE = -223,
	RFB_CURSOR = -239,
	RFB_QEMU_POINTER = -257,
	RFB_QEMU_KEYS = -258,
	RFB_QEMU_LEDS = -261,
};
enum { RFB_FORMAT_BYTES = 16, RFB_RECT_BYTES = 12 };

/* The parser's state within an update. Set it to zero before each message of a server. */
struct rfb_update {
	size_t at;
	unsigned rects_left;
	bool begun, has_pixels;
	uint16_t width, height; /* the display's new size; 0: unchanged */
};

unsigned rfb_get16(const uint8_t *p);
uint32_t rfb_get32(const uint8_t *p);
void rfb_put16(uint8_t *p, unsigned value);
void rfb_put32(uint8_t *p, uint32_t value);

/* Returns the bytes per pixel of a pixel format, or 0 if RFB does not know it. */
unsigned rfb_bytes_per_pixel(const uint8_t format[RFB_FORMAT_BYTES]);

/* Measures the viewer's message that data begins with. Returns 1 if it is complete, and its length in *ret_len; 0 if
 * more data are needed; -EPROTO if it is invalid. */
int rfb_client_message_length(const uint8_t *data, size_t len, size_t *ret_len, struct err *err);
/* The same for a message of the server. -EPROTO: it is invalid or too large. */
int rfb_server_message_length(struct rfb_update *u, unsigned pixel_bytes, const uint8_t *data, size_t len,
			      size_t *ret_len, struct err *err);

/* Removes unsupported encodings from a complete SetEncodings message. Returns its new length; *ret_resize: the viewer
 * supports changes of the size */
size_t rfb_filter_encodings(uint8_t *message, bool *ret_resize);
