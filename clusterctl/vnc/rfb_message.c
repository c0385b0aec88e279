#include "clusterctl/vnc/rfb_message.h"

#include <errno.h>
#include <string.h>

#include "lib/base/limits.h"

enum { TILE = 16, TILE_RAW = 1, TILE_BACKGROUND = 2, TILE_FOREGROUND = 4, TILE_SUBRECTS = 8, TILE_COLOURED = 16 };

unsigned rfb_get16(const uint8_t *p)
{
	return (unsigned)p[0] << 8 | p[1];
}

uint32_t rfb_get32(const uint8_t *p)
{
	return (uint32_t)rfb_get16(p) << 16 | rfb_get16(p + 2);
}

void rfb_put16(uint8_t *p, unsigned value)
{
	p[0] = (uint8_t)(value >> 8);
	p[1] = (uint8_t)value;
}

void rfb_put32(uint8_t *p, uint32_t value)
{
	rfb_put16(p, value >> 16);
	rfb_put16(p + 2, value & 0xffff);
}

unsigned rfb_bytes_per_pixel(const uint8_t format[RFB_FORMAT_BYTES])
{
	return format[0] == 8 || format[0] == 16 || format[0] == 32 ? format[0] / 8 : 0;
}

/* The length of a message is known once its first `head` bytes are available. */
static int check_rfb_message_complete(size_t size, size_t len, size_t *ret_len)
{
	if (len < size)
		return 0;
	*ret_len = size;
	return 1;
}

static int rfb_cut_text_length(const char *who, const uint8_t *data, size_t len, size_t *ret_len, struct err *err)
{
	uint32_t text = len < 8 ? 0 : rfb_get32(data + 4);

	if (text > LIMIT_RFB_TEXT_BYTES)
		return err_set(err, EPROTO, "%s sent a text of %u bytes, but the limit is %u", who, text,
			       LIMIT_RFB_TEXT_BYTES);
	return len < 8 ? 0 : check_rfb_message_complete(8 + (size_t)text, len, ret_len);
}

int rfb_client_message_length(const uint8_t *data, size_t len, size_t *ret_len, struct err *err)
{
	if (!len)
		return 0;
	switch (data[0]) {
	case RFB_SET_PIXEL_FORMAT:
		if (len >= 4 + RFB_FORMAT_BYTES && !rfb_bytes_per_pixel(data + 4))
			return err_set(err, EPROTO,
				       "the viewer requested %u bits per pixel, but only 8, 16 and 32 are supported",
				       data[4]);
		return check_rfb_message_complete(4 + RFB_FORMAT_BYTES, len, ret_len);
	case RFB_SET_ENCODINGS:
		return len < 4 ? 0 : check_rfb_message_complete(4 + 4 * (size_t)rfb_get16(data + 2), len, ret_len);
	case RFB_UPDATE_REQUEST:
		return check_rfb_message_complete(10, len, ret_len);
	case RFB_KEY:
		return check_rfb_message_complete(8, len, ret_len);
	case RFB_POINTER:
		return check_rfb_message_complete(6, len, ret_len);
	case RFB_CLIENT_TEXT:
		return rfb_cut_text_length("the viewer", data, len, ret_len, err);
	case RFB_QEMU:
		if (len > 1 && data[1] != 0) /* 0: a key with its scan code */
			return err_set(err, EPROTO, "the viewer sent the unsupported message 255/%u", data[1]);
		return check_rfb_message_complete(12, len, ret_len);
	default:
		return err_set(err, EPROTO, "the viewer sent the unsupported message %u", data[0]);
	}
}

/* ---- the parts of an update: return 1 and the length after a rectangle's header, or 0 if more data are needed */

/* RFC 6143 section 7.7.4 */
static int rfb_hextile_length(const uint8_t *data, size_t len, unsigned width, unsigned height, unsigned pixel,
			      size_t *ret_len)
{
	size_t at = 0;

	for (unsigned y = 0; y < height; y += TILE)
		for (unsigned x = 0; x < width; x += TILE) {
			unsigned w = width - x < TILE ? width - x : TILE, h = height - y < TILE ? height - y : TILE;

			if (at >= len)
				return 0;
			uint8_t kind = data[at++];
			if (kind & TILE_RAW) {
				at += (size_t)w * h * pixel;
				continue;
			}
			at += (kind & TILE_BACKGROUND ? pixel : 0) + (kind & TILE_FOREGROUND ? pixel : 0);
			if (!(kind & TILE_SUBRECTS))
				continue;
			if (at >= len)
				return 0;
			uint8_t n = data[at++];
			at += (size_t)n * (2 + (kind & TILE_COLOURED ? pixel : 0));
		}
	return check_rfb_message_complete(at, len, ret_len);
}

static int rfb_rect_body_length(const uint8_t *head, unsigned pixel, const uint8_t *data, size_t len, size_t *ret_len,
				struct err *err)
{
	unsigned width = rfb_get16(head + 4), height = rfb_get16(head + 6);
	int32_t encoding = (int32_t)rfb_get32(head + 8);
	size_t pixels = (size_t)width * height * pixel;

	if (pixels > LIMIT_RFB_UPDATE_BYTES)
		return err_set(err, EPROTO, "the domain's display sent an image that is too large: %ux%u", width,
			       height);
	switch (encoding) {
	case RFB_RAW:
		return check_rfb_message_complete(pixels, len, ret_len);
	case RFB_COPY_RECT:
		return check_rfb_message_complete(4, len, ret_len);
	case RFB_HEXTILE:
		return rfb_hextile_length(data, len, width, height, pixel, ret_len);
	case RFB_CURSOR: /* its pixels, and a bit mask */
		return check_rfb_message_complete(pixels + (size_t)(width + 7) / 8 * height, len, ret_len);
	case RFB_QEMU_LEDS:
		return check_rfb_message_complete(1, len, ret_len);
	case RFB_DESKTOP_SIZE:
	case RFB_QEMU_POINTER:
	case RFB_QEMU_KEYS:
		return check_rfb_message_complete(0, len, ret_len);
	default:
		return err_set(err, EPROTO,
			       "the domain's display sent an image in encoding %d, which was not requested", encoding);
	}
}

static void record_rfb_rect(struct rfb_update *u, const uint8_t *head)
{
	int32_t encoding = (int32_t)rfb_get32(head + 8);

	if (encoding == RFB_DESKTOP_SIZE) {
		u->width = (uint16_t)rfb_get16(head + 4);
		u->height = (uint16_t)rfb_get16(head + 6);
	}
	u->has_pixels |= encoding >= 0;
}

static int rfb_framebuffer_update_length(struct rfb_update *u, unsigned pixel, const uint8_t *data, size_t len,
					 size_t *ret_len, struct err *err)
{
	if (len < 4)
		return 0;
	if (!u->begun) {
		u->begun = true;
		u->at = 4;
		u->rects_left = rfb_get16(data + 2);
	}
	while (u->rects_left) {
		const uint8_t *head = data + u->at;
		size_t body = 0;
		int rc;

		if (len > LIMIT_RFB_UPDATE_BYTES)
			return err_set(err, EPROTO, "the domain's display sent an update of more than %u MiB",
				       LIMIT_RFB_UPDATE_BYTES >> 20);
		if (len < u->at + RFB_RECT_BYTES)
			return 0;
		rc = rfb_rect_body_length(head, pixel, head + RFB_RECT_BYTES, len - u->at - RFB_RECT_BYTES, &body, err);
		if (rc <= 0)
			return rc;
		record_rfb_rect(u, head);
		u->at += RFB_RECT_BYTES + body;
		u->rects_left--;
	}
	*ret_len = u->at;
	return 1;
}

int rfb_server_message_length(struct rfb_update *u, unsigned pixel_bytes, const uint8_t *data, size_t len,
			      size_t *ret_len, struct err *err)
{
	if (!len)
		return 0;
	switch (data[0]) {
	case RFB_UPDATE:
		return rfb_framebuffer_update_length(u, pixel_bytes, data, len, ret_len, err);
	case RFB_COLOURS:
		return len < 6 ? 0 : check_rfb_message_complete(6 + 6 * (size_t)rfb_get16(data + 4), len, ret_len);
	case RFB_BELL:
		return check_rfb_message_complete(1, len, ret_len);
	case RFB_SERVER_TEXT:
		return rfb_cut_text_length("the domain's display", data, len, ret_len, err);
	default:
		return err_set(err, EPROTO, "the domain's display sent the unexpected message %u", data[0]);
	}
}

size_t rfb_filter_encodings(uint8_t *message, bool *ret_resize)
{
	static const int32_t known[] = {RFB_RAW,    RFB_COPY_RECT,    RFB_HEXTILE,   RFB_DESKTOP_SIZE,
					RFB_CURSOR, RFB_QEMU_POINTER, RFB_QEMU_KEYS, RFB_QEMU_LEDS};
	unsigned n = rfb_get16(message + 2), kept = 0;

	*ret_resize = false;
	for (unsigned i = 0; i < n; i++) {
		int32_t encoding = (int32_t)rfb_get32(message + 4 + 4 * i);

		for (size_t k = 0; k < sizeof(known) / sizeof(known[0]); k++)
			if (known[k] == encoding)
				memmove(message + 4 + 4 * kept++, message + 4 + 4 * i, 4);
		*ret_resize |= encoding == RFB_DESKTOP_SIZE;
	}
	rfb_put16(message + 2, kept);
	return 4 + 4 * (size_t)kept;
}
