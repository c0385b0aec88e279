/* A domain's serial console or VNC display, between a websocket and clusterd. */
#pragma once

#include <uv.h>

struct display_relay;

struct display_request {
	const char *token, *domain;
	bool vnc;
	bool read_only;	     /* of a console: only one client at a time may type */
	const char *address; /* of the client */
};

struct display_callbacks {
	/* Called for each output. The first call of a console means that it is open, and may have no bytes. */
	void (*on_data)(void *data, const void *bytes, size_t len);
	/* Called once at the end, unless the relay is dropped. taken: another client has taken over the console. */
	void (*on_end)(void *data, const char *reason, bool taken);
};

/* Copies the texts. Callbacks are called from the loop, never from within this function. */
struct display_relay *display_relay_begin(uv_loop_t *loop, const char *socket, const struct display_request *request,
					  const struct display_callbacks *callbacks, void *data);
/* Sends the user's input. */
void display_relay_send_user_input(struct display_relay *s, const void *bytes, size_t len);
/* Stops or resumes reading from the guest, for a slow client. */
void display_relay_pause(struct display_relay *s, bool paused);
/* Closes the relay: no callback is called after this. NULL is allowed. */
void display_relay_close(struct display_relay *s);
