/* Many programs of a guest share its one port, and do not notice when the host's end of it is replaced. Pure: the
 * caller moves bytes between the buffers here and the descriptors, and calls relay_process_xs_messages(). */
#pragma once

#include "lib/base/buf.h"

struct relay_watch;
struct relay_transaction;

struct relay_client {
	struct relay_client *next;
	struct buf in, out;
	int fd;	     /* the caller's */
	bool broken; /* it sent garbage: close it */
	/* The rest is the relay's. A request stays at the start of `in` until it is answered. */
	struct buf domids; /* uint32_t: the ids that the domain has had during the client's requests */
	uint64_t turn;	   /* when it was last served */
	uint64_t held_until_ms;
	uint32_t last_transaction;
};

/* Starts as zeros, with a random session. */
struct relay {
	struct buf from_host, to_host;
	struct relay_client *clients;
	uint32_t session;
	bool greeted; /* the host knows the session */
	/* The rest is the relay's. */
	struct relay_watch *watches;
	struct relay_transaction *transactions;
	struct {
		uint32_t id, type; /* id 0: no request is under way */
		struct relay_client *client;
		struct relay_watch *watch;
		struct relay_transaction *transaction;
	} requested;
	uint64_t turn, last_sent_ms;
	uint32_t domid, last_id;
	bool hello_sent;
};

struct relay_client *relay_add_xs_client(struct relay *relay, int fd);
/* Frees a client, and ends its watches and transactions. A request of it that is under way may still take effect. */
void relay_close_xs_client(struct relay *relay, struct relay_client *client);
/* Returns whether to read from a client: not while it has a whole request waiting. */
bool relay_should_read_xs_client(const struct relay_client *client);
/* Begins a new session, because the port has lost its connection. The relay also finds that out by itself. */
void relay_restart_xs_session(struct relay *relay);
/* Handles all that the buffers have. Returns after how many milliseconds to call it again at the latest. Cannot
 * fail. */
int relay_process_xs_messages(struct relay *relay, uint64_t now_ms);
/* Closes all clients, too. */
void relay_free(struct relay *relay);
