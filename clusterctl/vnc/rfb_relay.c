#include "clusterctl/vnc/rfb_relay.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/limits.h"

#define VERSION "RFB 003.008\n"
enum {
	VERSION_BYTES = 12,
	VERSION_MAJOR_BYTES = 8,
	INIT_BYTES = 24,
	SECURITY_NONE = 1,
	SECURITY_PASSWORD = 2,
	REQUEST_BYTES = 10
};

static void append_be32(struct buf *out, uint32_t value)
{
	uint8_t bytes[4];

	rfb_put32(bytes, value);
	buf_append(out, bytes, sizeof(bytes));
}

/* ---- messages to the viewer and requests to the display */

static void request_vnc_full_update(struct rfb_relay *r)
{
	uint8_t request[REQUEST_BYTES] = {RFB_UPDATE_REQUEST};

	rfb_put16(request + 6, r->width);
	rfb_put16(request + 8, r->height);
	buf_append(&r->to_display, request, sizeof(request));
	r->needs_all = false;
}

/* Tells the viewer the new display's size with an empty update. The viewer then requests a picture. */
static void send_vnc_desktop_size(struct rfb_relay *r)
{
	uint8_t update[4 + RFB_RECT_BYTES] = {RFB_UPDATE, 0, 0, 1};

	r->width = r->new_width;
	r->height = r->new_height;
	r->new_width = r->new_height = 0;
	rfb_put16(update + 8, r->width);
	rfb_put16(update + 10, r->height);
	rfb_put32(update + 12, (uint32_t)RFB_DESKTOP_SIZE);
	buf_append(&r->to_viewer, update, sizeof(update));
	r->requested = false;
	r->needs_all = true;
}

static void send_vnc_pixel_format(struct rfb_relay *r)
{
	uint8_t head[4] = {RFB_SET_PIXEL_FORMAT};

	buf_append(&r->to_display, head, sizeof(head));
	buf_append(&r->to_display, r->format, sizeof(r->format));
}

/* ---- the viewer */

void rfb_relay_init(struct rfb_relay *r, const char *password, const uint8_t challenge[RFB_CHALLENGE_BYTES])
{
	*r = (struct rfb_relay){.password = str_dup(password)};
	memcpy(r->challenge, challenge, sizeof(r->challenge));
	buf_append(&r->to_viewer, VERSION, VERSION_BYTES);
}

static void set_vnc_relay_password(struct rfb_relay *r, const char *password)
{
	explicit_bzero(r->password, strlen(r->password));
	free(r->password);
	r->password = str_dup(password);
}

void rfb_relay_free(struct rfb_relay *r)
{
	set_vnc_relay_password(r, "");
	free(r->password);
	buf_free(&r->to_viewer);
	buf_free(&r->to_display);
	buf_free(&r->from_viewer);
	buf_free(&r->from_display);
	buf_free(&r->encodings);
	buf_free(&r->init);
}

static int on_vnc_viewer_version(struct rfb_relay *r, const uint8_t *data, struct err *err)
{
	uint8_t type = *r->password ? SECURITY_PASSWORD : SECURITY_NONE, offer[2] = {1, type};

	if (memcmp(data, VERSION, VERSION_MAJOR_BYTES) != 0)
		return err_set(err, EPROTO, "not a VNC viewer: it does not begin with a known RFB version");
	/* Unknown versions count as 3.3 (section 7.1.1). */
	r->viewer_minor = memcmp(data, VERSION, VERSION_BYTES) == 0	      ? 8
			  : memcmp(data, "RFB 003.007\n", VERSION_BYTES) == 0 ? 7
									      : 3;
	r->viewer = VIEWER_SECURITY;
	if (r->viewer_minor > 3) {
		buf_append(&r->to_viewer, offer, sizeof(offer));
		return 0;
	}
	/* RFB 3.3 has no choice of a security type. */
	append_be32(&r->to_viewer, type);
	r->viewer = type == SECURITY_PASSWORD ? VIEWER_PASSWORD : VIEWER_INIT;
	if (type == SECURITY_PASSWORD)
		buf_append(&r->to_viewer, r->challenge, sizeof(r->challenge));
	return 0;
}

static int on_vnc_viewer_security(struct rfb_relay *r, uint8_t type, struct err *err)
{
	if (type != (*r->password ? SECURITY_PASSWORD : SECURITY_NONE))
		return err_set(err, EPROTO, "the viewer selected security type %u, which was not offered", type);
	r->viewer = type == SECURITY_PASSWORD ? VIEWER_PASSWORD : VIEWER_INIT;
	if (type == SECURITY_PASSWORD)
		buf_append(&r->to_viewer, r->challenge, sizeof(r->challenge));
	else if (r->viewer_minor >= 8)
		append_be32(&r->to_viewer, 0);
	return 0;
}

static int check_vnc_viewer_password(struct rfb_relay *r, const uint8_t *reply, struct err *err)
{
	static const char wrong[] = "wrong password";
	uint8_t right[RFB_CHALLENGE_BYTES];

	rfb_password_response(r->password, r->challenge, right);
	if (CRYPTO_memcmp(reply, right, sizeof(right)) == 0) {
		append_be32(&r->to_viewer, 0);
		r->viewer = VIEWER_INIT;
		return 0;
	}
	append_be32(&r->to_viewer, 1);
	if (r->viewer_minor >= 8) {
		append_be32(&r->to_viewer, sizeof(wrong) - 1);
		buf_append(&r->to_viewer, wrong, sizeof(wrong) - 1);
	}
	return err_set(err, EACCES, "a viewer sent a wrong password");
}

/* Handles one step of the viewer's handshake. Returns the number of bytes used, or 0 if more data are needed. */
static int on_vnc_viewer_handshake(struct rfb_relay *r, const uint8_t *data, size_t len, struct err *err)
{
	static const int bytes[] = {[VIEWER_VERSION] = VERSION_BYTES,
				    [VIEWER_SECURITY] = 1,
				    [VIEWER_PASSWORD] = RFB_CHALLENGE_BYTES,
				    [VIEWER_INIT] = 1};
	int take = bytes[r->viewer], rc = 0;

	if (len < (size_t)take)
		return 0;
	if (r->viewer == VIEWER_VERSION) {
		rc = on_vnc_viewer_version(r, data, err);
	} else if (r->viewer == VIEWER_SECURITY) {
		rc = on_vnc_viewer_security(r, *data, err);
	} else if (r->viewer == VIEWER_PASSWORD) {
		rc = check_vnc_viewer_password(r, data, err);
	} else {
		r->viewer = VIEWER_WAITS;
	}
	return rc < 0 ? rc : take;
}

static void on_vnc_viewer_update_request(struct rfb_relay *r, uint8_t *request)
{
	r->requested = true;
	if (r->new_width) {
		send_vnc_desktop_size(r);
	} else if (r->display == DISPLAY_OPEN && r->needs_all) {
		request_vnc_full_update(r);
	} else if (r->display == DISPLAY_OPEN) {
		buf_append(&r->to_display, request, REQUEST_BYTES);
	}
}

static void on_vnc_viewer_message(struct rfb_relay *r, uint8_t *message, size_t len)
{
	switch (message[0]) {
	case RFB_UPDATE_REQUEST:
		on_vnc_viewer_update_request(r, message);
		return;
	case RFB_SET_PIXEL_FORMAT:
		memcpy(r->format, message + 4, sizeof(r->format));
		break;
	case RFB_SET_ENCODINGS:
		len = rfb_filter_encodings(message, &r->follows_size);
		r->encodings.len = 0;
		buf_append(&r->encodings, message, len);
		break;
	default:
		break;
	}
	/* Without a display input events are dropped; the viewer's settings are kept for the next display. */
	if (r->display == DISPLAY_OPEN)
		buf_append(&r->to_display, message, len);
}

/* Tells the viewer about the first size, or a changed one. */
static int attach_vnc_viewer_to_server(struct rfb_relay *r, struct err *err)
{
	const uint8_t *init = r->init.data;
	uint16_t width = (uint16_t)rfb_get16(init), height = (uint16_t)rfb_get16(init + 2);

	if (r->viewer == VIEWER_WAITS) {
		r->width = width;
		r->height = height;
		memcpy(r->format, init + 4, sizeof(r->format));
		buf_append(&r->to_viewer, init, r->init.len);
		r->viewer = VIEWER_OPEN;
		return 0;
	}
	if (width != r->width || height != r->height) {
		if (!r->follows_size)
			return err_set(err, EPROTO,
				       "the display's size changed to %ux%u pixels from %ux%u, which the viewer does "
				       "not support: connect it again",
				       width, height, r->width, r->height);
		r->new_width = width;
		r->new_height = height;
	}
	send_vnc_pixel_format(r);
	if (r->encodings.len)
		buf_append(&r->to_display, r->encodings.data, r->encodings.len);
	if (r->requested && r->new_width)
		send_vnc_desktop_size(r);
	else if (r->requested)
		request_vnc_full_update(r);
	else
		r->needs_all = true;
	return 0;
}

int rfb_relay_from_viewer(struct rfb_relay *r, const void *data, size_t len, struct err *err)
{
	struct buf *in = &r->from_viewer;
	size_t at = 0, size = 0;
	int rc = 1;

	if (len)
		buf_append(in, data, len);
	while (rc > 0 && r->viewer != VIEWER_WAITS) {
		uint8_t *next = in->data + at;

		if (r->viewer == VIEWER_OPEN) {
			rc = rfb_client_message_length(next, in->len - at, &size, err);
			if (rc > 0)
				on_vnc_viewer_message(r, next, size);
		} else {
			rc = on_vnc_viewer_handshake(r, next, in->len - at, err);
			size = rc > 0 ? (size_t)rc : 0;
		}
		at += rc > 0 ? size : 0;
		if (r->viewer == VIEWER_WAITS && r->display == DISPLAY_OPEN)
			rc = attach_vnc_viewer_to_server(r, err) < 0 ? -EPROTO : 1;
	}
	buf_consume(in, at);
	if (rc >= 0 && in->len > LIMIT_RFB_TEXT_BYTES + 8)
		return err_set(err, EPROTO, "the viewer sent too much data before its display was available");
	return rc < 0 ? rc : 0;
}

/* ---- the display */

void rfb_relay_on_server_closed(struct rfb_relay *r)
{
	r->display = DISPLAY_NONE;
	r->from_display.len = r->to_display.len = 0;
	r->update = (struct rfb_update){0};
}

void rfb_relay_on_server_connected(struct rfb_relay *r, const char *password)
{
	rfb_relay_on_server_closed(r);
	set_vnc_relay_password(r, password);
	r->display = DISPLAY_VERSION;
}

/* These functions return the number of bytes used, or 0 if more data are needed. */

static int on_vnc_server_security(struct rfb_relay *r, const uint8_t *data, size_t len, struct err *err)
{
	uint8_t wanted = *r->password ? SECURITY_PASSWORD : SECURITY_NONE;

	if (!data[0])
		return err_set(err, EPROTO, "the domain's display does not accept viewers now");
	if (len < 1 + (size_t)data[0])
		return 0;
	if (!memchr(data + 1, wanted, data[0]))
		return err_set(err, EPROTO, "the domain's display requires %s password, but its configuration has %s",
			       *r->password ? "no" : "a", *r->password ? "one" : "none");
	buf_append(&r->to_display, &wanted, 1);
	r->display = wanted == SECURITY_PASSWORD ? DISPLAY_PASSWORD : DISPLAY_RESULT;
	return 1 + data[0];
}

static int on_vnc_server_auth_result(struct rfb_relay *r, const uint8_t *data, size_t len, struct err *err)
{
	static const uint8_t shared = 1;

	if (len < 4)
		return 0;
	if (rfb_get32(data) != 0)
		return err_set(err, EACCES, "the domain's display rejects the password in its configuration");
	buf_append(&r->to_display, &shared, 1);
	r->display = DISPLAY_INIT;
	return 4;
}

static int on_vnc_server_init(struct rfb_relay *r, const uint8_t *data, size_t len, struct err *err)
{
	uint32_t name = len < INIT_BYTES ? 0 : rfb_get32(data + INIT_BYTES - 4);
	int rc;

	if (name > LIMIT_NAME_CHARS * 4 || (len >= INIT_BYTES && !rfb_bytes_per_pixel(data + 4)))
		return err_set(err, EPROTO, "the domain's display reports invalid properties");
	if (len < INIT_BYTES + name)
		return 0;
	r->init.len = 0;
	buf_append(&r->init, data, INIT_BYTES + name);
	r->display = DISPLAY_OPEN;
	rc = r->viewer >= VIEWER_WAITS ? attach_vnc_viewer_to_server(r, err) : 0;
	return rc < 0 ? rc : (int)(INIT_BYTES + name);
}

static int on_vnc_server_handshake(struct rfb_relay *r, const uint8_t *data, size_t len, struct err *err)
{
	uint8_t reply[RFB_CHALLENGE_BYTES];

	switch (r->display) {
	case DISPLAY_VERSION:
		if (len < VERSION_BYTES)
			return 0;
		if (memcmp(data, VERSION, VERSION_BYTES) != 0)
			return err_set(err, EPROTO, "the domain's display does not support RFB 3.8");
		buf_append(&r->to_display, VERSION, VERSION_BYTES);
		r->display = DISPLAY_SECURITY;
		return VERSION_BYTES;
	case DISPLAY_SECURITY:
		return len < 1 ? 0 : on_vnc_server_security(r, data, len, err);
	case DISPLAY_PASSWORD:
		if (len < RFB_CHALLENGE_BYTES)
			return 0;
		rfb_password_response(r->password, data, reply);
		buf_append(&r->to_display, reply, sizeof(reply));
		r->display = DISPLAY_RESULT;
		return RFB_CHALLENGE_BYTES;
	case DISPLAY_RESULT:
		return on_vnc_server_auth_result(r, data, len, err);
	case DISPLAY_INIT:
		return on_vnc_server_init(r, data, len, err);
	default:
		return 0;
	}
}

/* Only complete messages are forwarded, so that a new display does not have to finish a message of the old one. */
static void on_vnc_server_message(struct rfb_relay *r, const uint8_t *message, size_t len)
{
	const struct rfb_update *u = &r->update;

	if (u->width) {
		r->width = u->width;
		r->height = u->height;
		r->new_width = r->new_height = 0;
	}
	if (u->has_pixels)
		r->requested = false;
	buf_append(&r->to_viewer, message, len);
	r->update = (struct rfb_update){0};
}

int rfb_relay_from_server(struct rfb_relay *r, const void *data, size_t len, struct err *err)
{
	struct buf *in = &r->from_display;
	size_t at = 0, size = 0;
	int rc = 1;

	if (r->display == DISPLAY_NONE)
		return 0;
	buf_append(in, data, len);
	while (rc > 0) {
		const uint8_t *next = in->data + at;

		if (r->display == DISPLAY_OPEN) {
			rc = rfb_server_message_length(&r->update, rfb_bytes_per_pixel(r->format), next, in->len - at,
						       &size, err);
			if (rc > 0)
				on_vnc_server_message(r, next, size);
		} else {
			rc = on_vnc_server_handshake(r, next, in->len - at, err);
			size = rc > 0 ? (size_t)rc : 0;
		}
		at += rc > 0 ? size : 0;
	}
	buf_consume(in, at);
	/* Handles the data that the viewer sent while it waited. */
	return rc < 0 ? rc : rfb_relay_from_viewer(r, NULL, 0, err);
}
