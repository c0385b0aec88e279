/* The rules by which a volume is kept on two hosts: which request may run when, and when it is complete. Pure: no I/O
 * and no clock, so that tests/unit/storage/replica/test_replica_core.c can try all orders of events.
 *
 * Both sides use the same code. The primary has the requests of QEMU: it carries them out here ("local") and sends them
 * to the other side ("remote"), where they are requests of the peer. Requests that write the same bytes run one after
 * the other, so that both sides have the same result.
 *
 * The map has a bit for each part of the volume that may differ between the two sides. A bit is durable before anything
 * is written to its part, and cleared when both sides have flushed what they have in common. A primary sends the parts
 * in its own map and in that of the other side, and then both are equal.
 *
 * Permission: the cluster's log says that the other replica is old, so that no domain will ever start from it. Without
 * that, requests wait for the other side, and a flush also waits until the other side lacks nothing.
 *
 * If the primary's disk fails while both sides are equal, the primary detaches it: it lets the running requests end and
 * flushes the other side. With a permission of its own kind it then goes on diskless, with the other side alone. Each
 * write is durable then, as nobody could repeat it after a loss of power there. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define PART_BYTES (1u << 20)

enum request_kind {
	REQUEST_READ,
	REQUEST_WRITE,
	REQUEST_TRIM, /* the other side gets it as REQUEST_ZERO, so that both have the same afterwards */
	REQUEST_ZERO,
	REQUEST_FLUSH,
	REQUEST_RESYNC, /* primary: a part that the other side lacks. It is read here and written there. */
	REQUEST_HELLO,	/* peer: complete when nothing of a former primary is running any more */
	REQUEST_CLEAR,	/* peer: both sides are equal, so the map can be cleared */
};
enum side_progress { SIDE_TO_DO, SIDE_RUNS, SIDE_DONE };

struct request {
	enum request_kind kind;
	bool durable; /* a write that includes a flush */
	bool solid;   /* REQUEST_ZERO: allocate the space */
	uint64_t offset;
	uint32_t len;
	void *data;   /* of the I/O around the core, which frees it in done() */
	void *client; /* who gets the answer; NULL: nobody any more, or the core itself */
	uint64_t tag; /* the client's */
	bool peer;
	bool digests;	    /* a read of the peer: it only wants the digests of the blocks */
	unsigned pieces;    /* REQUEST_RESYNC: writes that the other side has not answered; 0: it is still compared */
	bool verifies;	    /* REQUEST_RESYNC: of a part that should be equal */
	bool compares_only; /* with verifies: only what the other side cannot read is written there */
	uint32_t differing; /* with verifies: bytes; set by the I/O around the core */
	/* The core's. */
	uint64_t id;
	uint64_t unflushed; /* REQUEST_FLUSH: what it covers */
	int rc;
	bool orphan; /* its client is gone */
	enum side_progress local, remote;
	unsigned ticks; /* that the other side has been working on it */
	struct request *next;
};

/* What the core wants done. None of these functions calls the core before it returns. */
struct core_io {
	void (*local)(void *data, struct request *r); /* then replica_on_local_io_done() */
	void (*remote)(
		void *data,
		struct request *r); /* then replica_on_remote_io_done(), or replica_on_peer_disconnected() for all */
	/* Makes these bytes of the map durable, which change meanwhile; then replica_on_bitmap_written(). */
	void (*write_map)(void *data, const uint8_t *map, size_t from, size_t len);
	/* rc is set; the core frees r afterwards. Of a REQUEST_HELLO: may call replica_make_hello_reply(). */
	void (*done)(void *data, struct request *r);
	void (*changed)(void *data); /* replica_get_state() is another one, in a new round */
};

enum core_state {
	CORE_NEW,
	CORE_LOST,
	CORE_STANDALONE,
	CORE_RESYNCING,
	CORE_IN_SYNC,
	CORE_SECONDARY,
	CORE_DISKLESS,
	CORE_FAILED
};

/* What somebody knows of the image of the replica with this ReplicaStatus.id: it has reached this generation. */
struct generation_witness {
	uint64_t replica, generation;
};
/* Returns the generation below which the image counts as replaced or rolled back; 0: any image is accepted. */
uint64_t replica_least_generation(struct generation_witness log, struct generation_witness map);

struct core;
/* map: replica_bitmap_bytes(size) bytes as read from the disk. round: greater
 * than any round of an earlier core. instance: a number that no other core has. */
struct core *replica_core_new(uint64_t size, const uint8_t *map, uint64_t round, uint64_t instance,
			      const struct core_io *io, void *data);
void replica_core_free(struct core *c); /* also frees the requests; without done() */
size_t replica_bitmap_bytes(uint64_t size);
/* Enlarges the volume to so many bytes. The new parts are zeros on both sides. */
void replica_grow(struct core *c, uint64_t size);

/* Takes ownership of r (malloc). The range must be inside the volume. */
void replica_submit_io(struct core *c, struct request *r);
void replica_on_local_io_done(struct core *c, struct request *r, int rc);
/* Records that the other side has completed a request. rc: only reads may fail. If the other side cannot write, the
 * link has to be closed. */
void replica_on_remote_io_done(struct core *c, struct request *r, int rc);
void replica_on_bitmap_written(struct core *c, int rc);
/* The client is gone. What has not begun never will; its next requests see all that has. */
void replica_cancel_client_io(struct core *c, const void *client);

/* What two sides say to each other before they work together. If each of them was the last that the other one worked
 * with, they know exactly what differs; otherwise it may be all that their maps have. */
struct core_hello {
	uint64_t instance, last; /* of the core that says it, and of the last other one */
	bool same;		 /* only in the answer: it was like that */
};
struct core_hello replica_make_hello(const struct core *c);
/* The secondary's answer, when its REQUEST_HELLO is done. map: receives the parts that may differ. */
struct core_hello replica_make_hello_reply(struct core *c, const struct core_hello *primary, uint8_t *map);
/* The other side has answered and accepts requests. */
void replica_on_peer_connected(struct core *c, const struct core_hello *secondary, const uint8_t *map);
void replica_on_peer_disconnected(struct core *c); /* or could not be opened */
void replica_become_secondary(struct core *c);	   /* becomes the secondary */
void replica_become_primary(struct core *c);	   /* becomes a primary */
/* Gives permission if the round is one since which both sides were not equal. Returns whether it did. */
bool replica_permit_standalone(struct core *c, uint64_t round);
/* The local disk cannot be trusted any more. Returns whether the other side can take its place. */
bool replica_detach_disk(struct core *c);
/* A new core has no local disk. */
void replica_start_without_disk(struct core *c);
/* The cluster's log says that only the other side has the volume. */
void replica_permit_diskless(struct core *c);

enum verify_mode { VERIFY_OFF, VERIFY_COMPARE, VERIFY_REPAIR };
/* Ends any verification, and begins to compare all parts. This proceeds while both sides count as equal. */
void replica_verify(struct core *c, enum verify_mode mode);
uint64_t replica_unverified_bytes(const struct core *c);
uint64_t replica_differing_bytes(const struct core *c); /* that the verification has found */

void replica_tick(struct core *c);	     /* once a second */
void replica_checkpoint_now(struct core *c); /* Nothing more is written for now, so the map can be cleared soon. */

enum core_state replica_get_state(const struct core *c);
uint64_t replica_state_epoch(const struct core *c);
bool replica_may_run_standalone(const struct core *c);
uint64_t replica_unsent_bytes(const struct core *c);
/* Finds a request that the other side is working on, or returns NULL. */
struct request *replica_find_io_pending_on_peer(const struct core *c, uint64_t id);
/* Returns for how many seconds the other side has been working on its oldest request. */
unsigned replica_oldest_peer_io_age_s(const struct core *c);
/* Returns for how many ticks a guest's flush has been there that waits for a permission, or until both are equal. */
unsigned replica_blocked_flush_age_ticks(const struct core *c);
/* Returns whether there are no requests, and nothing has to be written to the map. */
bool replica_is_idle(const struct core *c);
