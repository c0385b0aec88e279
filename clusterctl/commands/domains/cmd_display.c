/* Connects a VNC viewer to a domain's display until either ends. When the domain changes its host or restarts,
 * rfb_relay.h keeps the viewer connected. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/vnc/rfb_relay.h"
#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "lib/base/write_all.h"

#define READ_BYTES (64u << 10)
#define RECONNECT_MS 250
#define RECONNECT_SLOW_MS 1000 /* retry interval after FAST_TRIES, while a host is being fenced or a guest boots */
#define FAST_TRIES 40
#define DISPLAY_GONE_MS (10 * 60000) /* time without a display after which the viewer is disconnected */

struct display {
	struct invocation *inv;
	struct ctl_client *client;
	struct rfb_relay relay;
	uv_poll_t poll;
	int viewer;
	bool left;     /* the viewer has disconnected or has to: broken has the reason */
	bool attached; /* there is a connection to the display */
	struct err broken;
	char *uuid;
};

static void flush_to_vnc_viewer(struct display *s)
{
	struct buf *out = &s->relay.to_viewer;

	/* Blocks: data from the domain are only read as fast as the viewer accepts them. */
	if (write_all(s->viewer, out->data, out->len) < 0)
		s->left = true;
	out->len = 0;
}

static void flush_to_vnc_server(struct display *s)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleData body = GANTRY__CONSOLE_DATA__INIT;
	uint64_t id;

	body.data = (ProtobufCBinaryData){.data = s->relay.to_display.data, .len = s->relay.to_display.len};
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA;
	message.console_data = &body;
	if (body.data.len > 0 && s->attached)
		ctl_send(s->client, &message, &id, NULL);
	s->relay.to_display.len = 0;
}

static void on_vnc_viewer_readable(uv_poll_t *handle, int status, int events)
{
	struct display *s = handle->data;
	uint8_t data[READ_BYTES];
	ssize_t n = read(s->viewer, data, sizeof(data));

	if (n < 0 && (errno == EINTR || errno == EAGAIN))
		return;
	if (n <= 0 || rfb_relay_from_viewer(&s->relay, data, (size_t)n, &s->broken) < 0)
		s->left = true;
	flush_to_vnc_viewer(s);
	flush_to_vnc_server(s);
	if (!s->left)
		return;
	uv_poll_stop(handle);
	ctl_client_interrupt(s->client);
}

/* ---- the domain */

static const char *domain_vnc_password(const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->spec->n_displays; i++)
		if (d->spec->displays[i]->vnc)
			return d->spec->displays[i]->vnc_password;
	return "";
}

/* Returns the display's current password, or NULL if it has none. Owner: caller. */
static char *fetch_domain_vnc_password(struct display *s)
{
	Gantry__CtlModel *m = NULL;
	char *password = NULL;
	const char *name = s->uuid ? s->uuid : s->inv->args[0];
	int rc = cmd_fetch_domain_with_secrets(s->inv, name, &m);
	const Gantry__Domain *d = rc == 0 ? view_find_domain(m, name) : NULL;

	/* A clusterd that does not answer does not mean that the domain has ended. */
	if (rc < 0 && s->uuid)
		password = str_dup(s->relay.password);
	if (d && d->goal != GANTRY__DOMAIN_GOAL_STATE__DOMAIN_GOAL_STOPPED) {
		password = str_dup(domain_vnc_password(d));
		/* A name can be given to another domain, a UUID cannot. */
		if (!s->uuid)
			s->uuid = str_dup(d->spec->uuid);
	}
	if (m)
		gantry__ctl_model__free_unpacked(m, NULL);
	return password;
}

static int attach_vnc_display(struct display *s, uint64_t *ret_id, struct err *err)
{
	Gantry__CtlMessage message = GANTRY__CTL_MESSAGE__INIT;
	Gantry__ConsoleOpen body = GANTRY__CONSOLE_OPEN__INIT;
	int rc = ctl_connect(s->client, err);

	body.domain = s->uuid;
	body.vnc = true;
	message.body_case = GANTRY__CTL_MESSAGE__BODY_CONSOLE_OPEN;
	message.console_open = &body;
	return rc < 0 ? rc : ctl_send(s->client, &message, ret_id, err);
}

/* Relays until the display is gone. Returns true if it was connected completely. */
static bool relay_vnc_display(struct display *s, const char *password)
{
	struct err err;
	uint64_t id;
	bool was_open = false;
	int rc = attach_vnc_display(s, &id, &err);

	s->attached = rc == 0;
	if (rc == 0)
		rfb_relay_on_server_connected(&s->relay, password);
	while (rc == 0) {
		Gantry__CtlMessage *message = NULL;

		rc = ctl_receive(s->client, id, 0, &message, &err);
		if (rc < 0)
			break;
		if (message->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_DATA)
			rc = rfb_relay_from_server(&s->relay, message->console_data->data.data,
						   message->console_data->data.len, &err);
		else if (message->body_case == GANTRY__CTL_MESSAGE__BODY_CONSOLE_CLOSE)
			rc = -ENOTCONN;
		gantry__ctl_message__free_unpacked(message, NULL);
		was_open |= s->relay.display == DISPLAY_OPEN;
		/* Retrying would fail in the same way. */
		if (rc == -EPROTO && was_open) {
			s->broken = err;
			s->left = true;
		}
		flush_to_vnc_viewer(s);
		flush_to_vnc_server(s);
	}
	s->attached = false;
	rfb_relay_on_server_closed(&s->relay);
	/* A connection can only have one console, and the old one may not have noticed its end yet. */
	ctl_disconnect(s->client);
	return was_open;
}

static void relay_vnc_with_reconnect(struct display *s)
{
	uint64_t since = clock_monotonic_ms();
	struct err ignored;

	for (int tries = 0; !s->left && clock_monotonic_ms() - since < DISPLAY_GONE_MS; tries++) {
		char *password = fetch_domain_vnc_password(s);

		if (!password)
			return;
		if (relay_vnc_display(s, password)) {
			since = clock_monotonic_ms();
			tries = 0;
		}
		explicit_bzero(password, strlen(password));
		free(password);
		if (s->left ||
		    ctl_sleep(s->client, tries < FAST_TRIES ? RECONNECT_MS : RECONNECT_SLOW_MS, &ignored) < 0)
			return;
	}
}

int cmd_serve_vnc_viewer(struct invocation *inv, int viewer)
{
	struct display s = {.inv = inv, .viewer = viewer};
	uint8_t challenge[RFB_CHALLENGE_BYTES];
	char *password;
	int rc = invocation_get_ctl_client(inv, &s.client);

	if (rc < 0)
		return rc;
	if (getrandom(challenge, sizeof(challenge), 0) != sizeof(challenge))
		return err_set(&inv->err, EIO, "cannot get random numbers");
	password = fetch_domain_vnc_password(&s);
	if (!password)
		return err_set(&inv->err, ENOENT, "domain '%s' is not running", inv->args[0]);
	rfb_relay_init(&s.relay, password, challenge);
	free(password);
	flush_to_vnc_viewer(&s);
	rc = uv_poll_init(ctl_client_get_event_loop(s.client), &s.poll, viewer);
	if (rc == 0) {
		s.poll.data = &s;
		uv_poll_start(&s.poll, UV_READABLE, on_vnc_viewer_readable);
		relay_vnc_with_reconnect(&s);
		uv_close((uv_handle_t *)&s.poll, NULL);
	}
	/* The handle is on this function's stack, so the loop has to finish with it first. */
	ctl_client_free(s.client);
	inv->client = NULL;
	rfb_relay_free(&s.relay);
	free(s.uuid);
	if (s.broken.text[0] != '\0') {
		inv->err = s.broken;
		return -EPROTO;
	}
	return rc;
}
