/* Passes the requests of a clusterctl on another machine to clusterd, and the answers back (docs/internals/remote.md).
 * Each request gets the token and the address of its websocket, whatever the client has put there. */
#pragma once

#include <uv.h>

struct ctl_relay;

struct ctl_relay_callbacks {
	/* Called once clusterd has accepted the token. */
	void (*on_accepted)(void *data);
	/* Called with bytes for the client. */
	void (*on_data)(void *data, const void *bytes, size_t len);
	/* Called once at the end, unless the relay is closed before. It is gone afterwards. */
	void (*on_end)(void *data);
};

/* Copies the texts. token "": the client can only log in. Returns NULL if the socket's path is unusable. */
struct ctl_relay *ctl_relay_begin(uv_loop_t *loop, const char *socket, const char *token, const char *address,
				  const struct ctl_relay_callbacks *callbacks, void *data);
/* Takes bytes of the client, and may call back. Returns how many it holds of an incomplete request. */
size_t ctl_relay_receive(struct ctl_relay *r, const void *bytes, size_t len);
/* Stops or resumes reading from clusterd, for a slow client. NULL is allowed. */
void ctl_relay_pause(struct ctl_relay *r, bool paused);
/* No callback is called after this. NULL is allowed. */
void ctl_relay_close(struct ctl_relay *r);
