/* The rounds of a domain's asynchronous replica. The sender reads one moment of the disks from QEMU, as a backup does.
 * For each chunk that may have changed it asks for the hashes of the receiver's blocks, and sends those that differ.
 * QEMU's dirty bitmap says which chunks these are if the receiver has exactly the round at which the bitmap began;
 * otherwise all are compared. The receiver's side is replica_store.h. Everything blocks. */
#pragma once

#include <poll.h>
#include <openssl/ssl.h>
#include <stdint.h>

#include "lib/base/err.h"
#include "proto/backup.pb-c.h"
#include "lib/base/limits.h"
#include "lib/rpc/frame.h"
#include "lib/rpc/tls.h"

#define ROUND_CHUNK_BYTES (2u << 20) /* one bit of QEMU's bitmap */
#define ROUND_BLOCK_BYTES (64u << 10)
#define ROUND_HASH_BYTES 32
#define ROUND_HASHES_BYTES (ROUND_CHUNK_BYTES / ROUND_BLOCK_BYTES * ROUND_HASH_BYTES)
#define ROUND_FRAME_BYTES (8u << 20) /* more than a chunk, and than the UEFI variables */
#define ROUND_STEP(x) GANTRY__ROUND_STEP__ROUND_STEP_##x

/* Sends a round to the other host. Like the next two it fills in the last step, whose `ended` and `error` are the
 * caller's. -EPROTO: an unexpected reply; -EIO: a disk cannot be read. Also fails like replication_load_tls(),
 * replication_connect() or replication_read_frame(). */
int replication_send(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err);
/* Receives a round, and writes it to the replica's volumes. -EPROTO: an unknown step. Also fails like
 * replication_load_tls(), replication_listen(), replication_accept(), replication_read_frame() or the steps of
 * replica_store_begin_update(). */
int replication_receive(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err);
/* Applies a journal that is left, and reports the last complete round. -ENOENT: there is none. Also fails like
 * replica_store_open(). */
int replication_finalize_replica(const Gantry__BackupJob *job, Gantry__BackupStep *last, struct err *err);

/* ---- replication_link.c */
/* Hashes the blocks of a chunk, and returns the length of the hashes. A block of zeros has a hash of zeros. data NULL:
 * all are such. */
size_t replication_hash_chunk_blocks(const uint8_t *data, size_t len, uint8_t hashes[ROUND_HASHES_BYTES]);
/* Appends the message as a frame. */
void replication_pack_frame(const Gantry__RoundFrame *frame, struct buf *out);
/* Returns 1 and the next message of the parser (owner: caller), 0 if it needs more bytes, or -EPROTO. */
int replication_unpack_frame(struct frame_parser *parser, Gantry__RoundFrame **ret, struct err *err);

/* A TLS connection between the two hosts. A peer that says nothing for two minutes is an error, and so is a link
 * that passes nothing for LIMIT_RPC_SILENT_MS. */
struct replication_conn {
	SSL *ssl;
	struct host_key *key;
	int fd;
	struct frame_parser parser;
};
/* Loads this host's certificates. Fails like tls_context_load(). Owner of *ret: caller. */
int replication_load_tls(const Gantry__RoundJob *job, struct tls_context **ret, struct err *err);
struct replication_listener {
	struct pollfd sockets[LIMIT_LINKS];
	size_t n;
};
/* Listens on the job's addresses, and fails only if none of them works. -EINVAL: it is no IP address; otherwise the
 * errno of socket(2), bind(2) or listen(2). */
int replication_listen(const Gantry__RoundJob *job, struct replication_listener *ret, struct err *err);
void replication_close_listener(struct replication_listener *listener);
/* Accepts the connection of job->peer. *ret has to be closed only after a success. -EACCES: the other side is not that
 * host; otherwise the errno of accept(2) or the errors of replication_write_frame(). */
int replication_accept(const Gantry__RoundJob *job, struct tls_context *tls, struct replication_listener *listener,
		       struct replication_conn *ret, struct err *err);
/* The same for the host that connects. -EACCES: the other side is not job->peer; otherwise the errors of
 * tcp_connect_blocking() or the errors of replication_write_frame(). */
int replication_connect(const Gantry__RoundJob *job, struct tls_context *tls, struct replication_conn *ret,
			struct err *err);
/* Sends a message. -ETIMEDOUT: the other host does not respond; -ECONNRESET: the connection has ended. */
int replication_write_frame(struct replication_conn *l, const Gantry__RoundFrame *frame, struct err *err);
/* Receives a message. -EREMOTEIO: it has `error`, which becomes the text; -EPROTO: it cannot be decoded. Also fails
 * like replication_write_frame(). Owner of *ret: caller. */
int replication_read_frame(struct replication_conn *l, Gantry__RoundFrame **ret, struct err *err);
void replication_close_connection(struct replication_conn *l);

static inline void replication_frame_free(Gantry__RoundFrame **frame)
{
	gantry__round_frame__free_unpacked(*frame, NULL);
}
#define _cleanup_frame_ __attribute__((cleanup(replication_frame_free)))
