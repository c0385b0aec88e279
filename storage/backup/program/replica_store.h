/* The volumes of an asynchronous replica on its host, which go from one complete round to the next and are never in
 * between.
 *
 *   part      the blocks of the round that is arriving. The volumes are not touched meanwhile.
 *   journal   the same file, complete and durable: from this rename on, the round counts. It is written to the volumes,
 *             again after any interruption, and deleted before anybody uses them.
 *   last      what the volumes have: the moment, the sizes, the UEFI variables.
 *   witness   how old that is, and the hashes of some blocks of each volume: of the first that it got, and of the last.
 *             An image that was replaced or rolled back differs in them.
 *
 * These files are in RoundJob.directory. A volume without a complete round has nothing to lose, so its first one goes
 * straight to it. qemu-nbd opens the volumes, and its locks keep a second writer away. Everything blocks. */
#pragma once

#include "storage/backup/program/replication.h"

struct replica_store;

/* Opens the volumes, and writes a journal to them if there is one. job: borrowed. -EBUSY: qemu-nbd cannot open a
 * volume; -EBADMSG: the record of the last round is damaged; -ENODATA: a volume does not have that round. Also fails
 * like replica_store_apply_journal(). Owner of *ret: caller. */
int replica_store_open(const Gantry__RoundJob *job, struct replica_store **ret, struct err *err);
/* Drops a round that is not complete. s may be NULL. */
void replica_store_close(struct replica_store *s);
/* Returns what the volumes have, or NULL: no complete round. Borrowed. */
const Gantry__Backup *replica_store_last_manifest(const struct replica_store *s);
/* Begins a round. This and the next steps check the messages, which come from the other host. -ESTALE: the round is for
 * another replica or other volumes; -ENOSPC: a volume is too small, or there is no space for the journal; otherwise the
 * errno of open(2) or write(2). */
int replica_store_begin_update(struct replica_store *s, const Gantry__RoundFrame *begin, struct err *err);
/* Computes the hashes of a chunk, and returns their length. -EPROTO: it is outside of the disks; -EIO: the volume
 * cannot be read. */
int replica_store_hash_blocks(struct replica_store *s, const Gantry__RoundFrame *chunk,
			      uint8_t hashes[ROUND_HASHES_BYTES], struct err *err);
/* Stores a block. -EPROTO: it is outside of the disks; -ENOSPC: there is no space for the journal; -EIO: the volume
 * cannot be written; otherwise the errno of write(2). */
int replica_store_write_block(struct replica_store *s, const Gantry__RoundFrame *block, struct err *err);
/* Makes the round durable. replica_store_apply_journal() follows. -EPROTO: no round has begun; -EIO: a volume cannot be
 * flushed; otherwise the errno of write(2), fsync(2) or rename(2). */
int replica_store_commit_update(struct replica_store *s, const Gantry__RoundFrame *end, struct err *err);
/* Writes the journal to the volumes, if there is one. -EBADMSG, -EPROTO: the journal is damaged. Also fails like
 * replica_store_begin_update() or replica_store_write_block(). */
int replica_store_apply_journal(struct replica_store *s, struct err *err);
/* Returns an upper bound for the age of the last round at this time of the monotonic clock; 0: unknown, as after a
 * boot. */
uint64_t replica_store_age_ms(const struct replica_store *s, uint64_t now_ms);
/* A guest may write the volumes from now on, so they are no longer checked. Fails with the errno of unlink(2) or
 * fsync(2). */
int replica_store_release(struct replica_store *s, struct err *err);
