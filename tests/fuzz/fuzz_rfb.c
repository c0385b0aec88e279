/* A VNC viewer and the displays behind it, all of them hostile: the sample says who speaks, and what. Whatever the
 * viewer says, an open display hears whole messages that it was told to understand, and nothing else. */
#include <stdlib.h>
#include <string.h>

#include "clusterctl/vnc/rfb_relay.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_sent_to_display(struct rfb_relay *r, bool was_open)
{
	struct buf *out = &r->to_display;
	size_t at = 0, len = 0;

	while (was_open && r->display == DISPLAY_OPEN && at < out->len) {
		bool resize;

		if (rfb_client_message_length(out->data + at, out->len - at, &len, NULL) != 1 ||
		    (out->data[at] == RFB_SET_ENCODINGS && rfb_filter_encodings(out->data + at, &resize) != len))
			abort();
		at += len;
	}
	out->len = r->to_viewer.len = 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t challenge[RFB_CHALLENGE_BYTES] = {0};
	struct rfb_relay r;
	int rc = 0;

	rfb_relay_init(&r, "", challenge);
	rfb_relay_on_server_connected(&r, "");
	/* Two bytes, 0 to 63 of the viewer, to 127 of the display, else another display; the second is how many follow.
	 */
	for (size_t at = 0; rc == 0 && at + 2 <= size;) {
		size_t len = size - at - 2 < data[at + 1] ? size - at - 2 : data[at + 1];
		bool was_open = r.display == DISPLAY_OPEN;

		if (data[at] >= 128)
			rfb_relay_on_server_connected(&r, "");
		else if (data[at] >= 64)
			rc = rfb_relay_from_server(&r, data + at + 2, len, NULL);
		else
			rc = rfb_relay_from_viewer(&r, data + at + 2, len, NULL);
		if (rc == 0)
			check_sent_to_display(&r, was_open);
		at += 2 + (data[at] >= 128 ? 0 : len);
	}
	rfb_relay_free(&r);
	return 0;
}
