/* The store with its clients: bytes in, bytes out. Pure. The daemon reports what happened with xenstore_handle_event(),
 * and then carries out what xenstore_next_action() returns. */
#pragma once

#include "lib/base/buf.h"

struct store;
struct store_client;

enum store_event_kind {
	STORE_RECEIVED, /* data and size */
	STORE_SENT,	/* size bytes of the client's output */
	STORE_TURN,	/* the client may go on after STORE_NEEDS_TURN or STORE_NEEDS_PAUSE */
	STORE_CLOSED,	/* frees the client */
};

struct store_event {
	enum store_event_kind kind;
	struct store_client *client;
	const void *data;
	size_t size;
};

/* What a client's requests wait for. Read from its connection only with STORE_NEEDS_INPUT: that bounds its memory. */
enum store_need {
	STORE_NEEDS_INPUT,
	STORE_NEEDS_TURN,   /* it had its share; serve the others first */
	STORE_NEEDS_PAUSE,  /* a guest causes events faster than a program of the host reads them */
	STORE_NEEDS_READER, /* it does not read its answers */
	STORE_NEEDS_CLOSE,  /* it sent garbage */
};

enum store_action_kind {
	STORE_SERVE,  /* send the output of the client with this owner, and see to its need */
	STORE_ATTACH, /* keep a connection to path open for the domain */
	STORE_DETACH, /* close the domain's connection for good */
};

enum { STORE_SOCKET_PATH_SIZE = 108 };

struct store_action {
	enum store_action_kind kind;
	void *owner;
	enum store_need need;
	const struct buf *output; /* valid until the next step */
	uint32_t domid;
	char path[STORE_SOCKET_PATH_SIZE];
};

/* Creates an empty store. seed: a random number that guests do not know. */
struct store *xenstore_new(uint64_t seed);
/* All clients have to be closed before. */
void xenstore_free(struct store *store);
/* Adds a connection of domain 0 or of an introduced domain; returns NULL for any other domain. */
struct store_client *xenstore_open_client(struct store *store, uint32_t domid, void *owner);
/* Handles an event. A step carries out a limited number of requests. */
void xenstore_handle_event(struct store *store, const struct store_event *event);
/* Takes the next action; returns false if there is none. Steps between two calls are allowed. */
bool xenstore_next_action(struct store *store, struct store_action *ret);
/* Returns the bytes of all nodes, with those that only open transactions still have. */
size_t xenstore_memory_usage(const struct store *store);
