/* The lease of a volume says who may write it. Each acquisition creates a record, a file in the pool:
 * .gantry/VOLUME/lease.GENERATION.INCARNATION.UUID.HOST. To acquire is "say, then look": make the own record durable as
 * a claim, then read all records. A newer generation of the domain means that we are stale. An older one that is live
 * is the holder, unless the cluster has confirmed that it cannot write (struct lease_break), or it has handed the lease
 * to us. What is live is decided by the content of records, never by their age: the clocks of hosts are not compared.
 * The holder renews its lease every LEASE_RENEW_MS, and so learns when it was superseded. Late effects on a server are
 * harmless: a write or removal that was abandoned and is carried out afterwards only hits a record that no longer
 * counts (docs/internals/storage.md has the argument, tests/unit/storage/test_lease_model.c checks it). All functions
 * block: call them in the thread pool. Calls for one host and volume must not overlap. Errors of all functions: -EINVAL
 * if a name, UUID or generation is invalid, -E2BIG if the volume has too many records, -EIO if our own record cannot be
 * created or read, and those of the pool (pool_fs.h). */
#pragma once

#include <stdint.h>

#include "lib/base/err.h"
#include "storage/pool_fs.h"

#define LEASE_RENEW_MS 2000
#define LEASE_DIRECTORY ".gantry" /* in the pool, with a directory for each volume */

struct lease_id {
	const char *volume; /* name within the pool */
	const char *host;
	const char *domain_uuid;
	const char *domain_name; /* for messages */
	uint64_t generation;
};
/* A holder whose live lease may be broken, as the cluster has confirmed that it cannot write: this generation on that
 * host, and all earlier generations, which were over before it was given out. */
struct lease_break {
	const char *host;
	uint64_t generation;
	const char *confirmation;
};

/* Acquires the lease of a volume. -EBUSY: it is held, and the text names holder, domain, generation and age. -ESTALE: a
 * newer generation exists. Can be repeated for the same id; takes back a lease that we have released or handed over
 * with this generation (an aborted migration), unless a newer generation exists. brk may be NULL. */
int lease_acquire_on_volume(struct pool_fs *fs, const struct lease_id *id, const struct lease_break *brk,
			    struct err *err);
/* Renews the holder's lease. -ESTALE: somebody has a newer generation, and the holder must stop writing at once. A
 * claim of a newer generation that may not break us does not count: it will be refused. */
int lease_renew_on_volume(struct pool_fs *fs, const struct lease_id *id, struct err *err);
/* Releases the lease. Also withdraws the claim of an acquisition that has failed. Success if there is no record of
 * ours. */
int lease_release_on_volume(struct pool_fs *fs, const struct lease_id *id, struct err *err);
/* The source of a migration is paused: next_host may acquire the lease with next_generation. Undone by
 * lease_acquire_on_volume() of the same id. -ESTALE: the lease is no longer ours. */
int lease_hand_over_volume(struct pool_fs *fs, const struct lease_id *id, const char *next_host,
			   uint64_t next_generation, struct err *err);
/* Appends a text for people: "held by hostB for domain web1 (generation 3), written 2 s ago" or "free". */
int lease_describe_for_volume(struct pool_fs *fs, const char *volume, struct buf *ret, struct err *err);
/* -EBUSY if the volume has a live lease that is not among its void_leases; the text names its holder. Only reads. */
int lease_check_volume_free(struct pool_fs *fs, const Gantry__Volume *volume, struct err *err);
/* Removes all records of a domain up to this generation. The cluster has made sure that none of them writes. */
int lease_purge_void(struct pool_fs *fs, const char *volume, const char *uuid, uint64_t generation, struct err *err);
/* Removes all records of a volume that is to be deleted. -EBUSY if one is live, unless its holder is the host `dead`
 * (NULL: none). */
int lease_remove_all_of_volume(struct pool_fs *fs, const char *volume, const char *dead, struct err *err);
