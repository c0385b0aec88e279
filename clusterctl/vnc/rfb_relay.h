/* Keeps a viewer's VNC connection while the display behind it is replaced. It is a server for the viewer, and a viewer
 * for each successive display (RFC 6143). It sends the viewer's settings to a new display and requests a full picture,
 * so that the viewer only sees a short pause. The caller owns the sockets and passes the data. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "clusterctl/vnc/rfb_message.h"
#include "clusterctl/vnc/rfb_password.h"
#include "lib/base/buf.h"

enum rfb_viewer { VIEWER_VERSION, VIEWER_SECURITY, VIEWER_PASSWORD, VIEWER_INIT, VIEWER_WAITS, VIEWER_OPEN };
enum rfb_display {
	DISPLAY_NONE,
	DISPLAY_VERSION,
	DISPLAY_SECURITY,
	DISPLAY_PASSWORD,
	DISPLAY_RESULT,
	DISPLAY_INIT,
	DISPLAY_OPEN
};

struct rfb_relay {
	struct buf to_viewer, to_display; /* output; the caller sends and empties it after each call */
	char *password;			  /* the domain's; "": none */
	enum rfb_viewer viewer;
	enum rfb_display display;
	unsigned viewer_minor; /* of the viewer's version 3.x */
	uint8_t challenge[RFB_CHALLENGE_BYTES];
	struct buf from_viewer, from_display; /* incomplete message */
	struct buf init;		      /* the display's ServerInit */
	struct rfb_update update;
	uint8_t format[RFB_FORMAT_BYTES]; /* parser state of data for the viewer */
	uint16_t width, height;		  /* size that the viewer knows */
	uint16_t new_width, new_height;	  /* size to tell the viewer; 0: none */
	struct buf encodings;		  /* its last SetEncodings, as sent to the displays */
	bool follows_size;
	bool requested; /* it waits for a picture */
	bool needs_all; /* its next request has to be for the full picture */
};

/* Sends the greeting to the viewer. challenge: random. password: the domain's, copied. */
void rfb_relay_init(struct rfb_relay *r, const char *password, const uint8_t challenge[RFB_CHALLENGE_BYTES]);
void rfb_relay_free(struct rfb_relay *r);
/* A new connection to a display is established, or the connection is lost. */
void rfb_relay_on_server_connected(struct rfb_relay *r, const char *password);
void rfb_relay_on_server_closed(struct rfb_relay *r);
/* Handles data from the viewer. -EACCES: wrong password; -EPROTO: invalid or unsupported data. Send the rest of
 * to_viewer even then. A display that fails before DISPLAY_OPEN may be tried again; other viewers of the domain are not
 * affected. */
int rfb_relay_from_viewer(struct rfb_relay *r, const void *data, size_t len, struct err *err);
/* Handles data from the domain's VNC server. Fails like rfb_relay_from_viewer(). */
int rfb_relay_from_server(struct rfb_relay *r, const void *data, size_t len, struct err *err);
