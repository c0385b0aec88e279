/* The volumes of an asynchronous replica on its host, which go from one complete round to the next and are never in
 * between.
 *
 *   part      the blocks of the round that is arriving. The volumes are not touched meanwhile.
 *   journal   the same file, complete and durable: from this rename on, the round counts. It is written to the volumes,
 *             again after any interruption, and deleted before anybody uses them.
 *   last      what the volumes have: the moment, the sizes, the UEFI variables.
 *
 * These files are in RoundJob.folder. Until there is a complete round nothing can be lost, so the first one goes
 * straight to the volumes. qemu-nbd opens them, and its locks keep a second writer away. Everything blocks. */
#pragma once

#include "storage/backup/program/round.h"

struct round_store;

/* Opens the volumes, and writes a journal to them if there is one. job: borrowed. */
int round_store_open(const Gantry__RoundJob *job, struct round_store **ret, struct err *err);
/* Drops a round that is not complete. s may be NULL. */
void round_store_close(struct round_store *s);
/* Returns what the volumes have, or NULL: no complete round. Borrowed. */
const Gantry__Backup *round_store_last(const struct round_store *s);
/* The steps of a round. They check the messages, which come from the other host. */
int round_store_begin(struct round_store *s, const Gantry__RoundFrame *begin, struct err *err);
/* Returns the length of the hashes. */
int round_store_hashes(struct round_store *s, const Gantry__RoundFrame *chunk, uint8_t hashes[ROUND_HASHES_BYTES],
		       struct err *err);
int round_store_write(struct round_store *s, const Gantry__RoundFrame *block, struct err *err);
/* Makes the round durable. round_store_settle() follows. */
int round_store_commit(struct round_store *s, struct err *err);
/* Writes the journal to the volumes, if there is one. */
int round_store_settle(struct round_store *s, struct err *err);
