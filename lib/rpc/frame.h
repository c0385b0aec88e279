/* The frame of every message between programs: 8 bytes of header, then the payload.
 *   0-1 'G','y'   2 protocol version (FRAME_VERSION)   3 kind   4-7 payload length, big endian
 * The parser is incremental: it takes bytes as they arrive. Pure: no I/O. A wrong magic, an unknown version or kind, or
 * a length above the limit is an error immediately, before the payload has arrived. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/err.h"

#define FRAME_VERSION 1
#define FRAME_HEADER_BYTES 8

enum frame_kind {
	FRAME_CTL = 1,		/* CtlMessage */
	FRAME_AGENT = 2,	/* AgentMessage */
	FRAME_MIGRATION = 3,	/* MigrationMessage */
	FRAME_DATA = 4,		/* meaningless data, to measure the bandwidth */
	FRAME_REFUSAL = 5,	/* UTF-8 text: the reason why the peer is dropped (also sent for an unknown version) */
	FRAME_LOG = 6,		/* ClogMessages between clusterds (clusterd/daemon/member_links.h) */
	FRAME_BACKUP = 7,	/* BackupJob and BackupStep, to and from gantry-backup */
	FRAME_REPLICA = 8,	/* ReplicaOrder and ReplicaReport, to and from gantry-replica */
	FRAME_REPLICA_LINK = 9, /* between two gantry-replica (storage/replica/link.h) */
};

struct frame {
	enum frame_kind kind;
	const uint8_t *payload;
	size_t len;
};
struct frame_parser {
	struct buf in;
	size_t at; /* start of the next frame in `in` */
	size_t max_payload;
	uint32_t kinds; /* bit set of allowed kinds; FRAME_REFUSAL is always allowed, and in any version */
};

void frame_parser_init(struct frame_parser *p, size_t max_payload, uint32_t kinds);
void frame_parser_free(struct frame_parser *p);
void frame_parser_feed(struct frame_parser *p, const void *data, size_t len);
/* Adds data without a copy: reserve len bytes, then report how many were filled. */
void *frame_parser_reserve_buffer(struct frame_parser *p, size_t len);
void frame_parser_commit_bytes(struct frame_parser *p, size_t len);
/* Returns the bytes of incomplete frames: if it is not 0 at the end of a stream, the stream was cut off. */
size_t frame_parser_pending_bytes(const struct frame_parser *p);
/* Returns 1 if *ret is a frame, valid until the next call on p; 0 if more bytes are needed; -EPROTO with a text if the
 * stream is invalid. */
int frame_parser_next(struct frame_parser *p, struct frame *ret, struct err *err);
/* Appends header and payload. */
void frame_append_to_buffer(struct buf *out, enum frame_kind kind, const void *payload, size_t len);
void frame_header_encode(uint8_t out[FRAME_HEADER_BYTES], enum frame_kind kind, uint32_t len);
