/* One data channel of a migration in `secure` mode: it carries the guest's data between QEMU's stream and the other
 * agent, in both directions and in threads of its own, so that neither a slow network nor the encryption blocks the
 * agent's loop. On the wire each chunk (stream.h) is
 *
 *     u32 length of what follows, big endian | sealed chunk | tag          (cipher.h)
 *
 * The sockets provide back-pressure. The last chunk of each direction is marked: an end without it is a broken
 * connection. Callbacks come from the loop, never from within a call, and none after data_channel_free(). Limits:
 * LIMIT_MIGRATION_CHUNK_BYTES. */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "lib/base/err.h"
#include "migrate/cipher.h"
#include "migrate/stream.h"
#include "proto/model.pb-c.h"

struct data_channel;
struct data_channel_callbacks {
	/* All data of the guest's side have passed: on the source QEMU has closed its stream and everything is sent, on
	 * the destination QEMU has the last byte. Called once. */
	void (*on_end)(void *data, struct data_channel *data_channel);
	/* The channel cannot continue: an error of the peer, the network, QEMU or the data. Called once, and never
	 * after on_end. */
	void (*on_fail)(void *data, struct data_channel *data_channel, const struct err *err);
};
struct data_channel_options {
	int net_fd, qemu_fd;   /* connected stream sockets; taken over, also on failure */
	const uint8_t *secret; /* CIPHER_SECRET_BYTES */
	uint32_t channel;      /* as in the channel's hello */
	bool source;
	Gantry__Compression compression; /* source: OFF, ZSTD or AUTO (only while it is faster than the network) */
	const char *peer;		 /* for errors */
	uint64_t test_damage_chunk; /* tests only: damages the chunk of this number after its checksum was computed */
};
/* Opens a channel and starts its threads. Fails with the errno of eventfd(2) or pthread_create(3). The callbacks report
 * later failures: -ECONNRESET: the connection has ended; -EPROTO: an invalid chunk; -EBADMSG: modified or damaged data;
 * or the errno of send(2) or recv(2). */
int data_channel_open(uv_loop_t *loop, const struct data_channel_options *o, const struct data_channel_callbacks *cb,
		      void *data, struct data_channel **ret, struct err *err);
/* Bytes of the guest (source to destination) that have passed so far; how many of them were compressed, and their size
 * on the wire. */
uint64_t data_channel_payload_bytes(const struct data_channel *data_channel);
uint64_t data_channel_wire_bytes(const struct data_channel *data_channel);
/* Whether any of them were compressed. */
bool data_channel_is_compressed(const struct data_channel *data_channel);
uint64_t data_channel_return_path_bytes(const struct data_channel *data_channel);
/* Source: how long the channel was busy, and not waiting for QEMU. */
uint64_t data_channel_busy_ns(const struct data_channel *data_channel);
/* Source: what QEMU has written and the other host has not acknowledged. */
uint64_t data_channel_buffered_bytes(const struct data_channel *data_channel);
/* Destination: how much QEMU has read, at least. */
uint64_t data_channel_bytes_read_by_qemu(const struct data_channel *data_channel);
/* Source: limits the total that is read from QEMU (to slightly more than this) until more is allowed; at first there is
 * no limit. */
void data_channel_set_send_limit(struct data_channel *data_channel, uint64_t bytes);
/* After on_end: the digest of the guest's data. Borrowed. */
const struct stream_sum *data_channel_digest(const struct data_channel *data_channel);
/* Limits how much may be in transit; at first the kernel decides for the network. */
void data_channel_size_send_buffers(struct data_channel *data_channel, bool much);
/* Tests only: stops one direction, as if its receiver hung. */
void data_channel_stall_for_test(struct data_channel *data_channel, bool reply);
/* When this returns both threads have ended (they stop within a chunk), and the sockets are closed. QEMU's stream is
 * not shut down: a copy of our end that QEMU holds keeps it open. NULL is allowed. */
void data_channel_free(struct data_channel *data_channel);
