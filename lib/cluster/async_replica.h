/* What is true of the asynchronous replica of a domain, whichever program asks. Pure. */
#pragma once

#include <stdint.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/cluster/derived.h"
#include "lib/cluster/units.h"
#include "proto/backup.pb-c.h"
#include "proto/model.pb-c.h"

#define ASYNC_REPLICA_EVERY_S_MIN 5
#define ASYNC_REPLICA_S_MAX (30 * 86400)

#define ASYNC_REPLICA_SKEW_MS 30000 /* by which the clocks of two hosts may differ */
#define ASYNC_REPLICA_UNKNOWN UINT64_MAX

/* Returns an upper bound for the age of a round at this time of the receiver's monotonic clock; 0: unknown, as after a
 * boot. age may be NULL. */
static inline uint64_t async_replica_round_age_ms(const Gantry__RoundAge *age, const char *boot, uint64_t now_ms)
{
	return age && age->age_ms && strcmp(age->boot, boot) == 0 ? age->age_ms + now_ms - age->at_ms + 1 : 0;
}

/* Returns how much of the domain's work its complete replica lacks, or ASYNC_REPLICA_UNKNOWN. While the domain runs,
 * this is an estimate by wall clocks; afterwards it is a measured upper bound, and now_ms is not used. */
static inline uint64_t async_replica_lag_ms(const Gantry__Domain *d, uint64_t now_ms)
{
	const Gantry__AsyncReplica *replica = d->replica;

	if (!*d->host || d->disks_only)
		return replica->lossless ? 0 : replica->loss_ms ?: ASYNC_REPLICA_UNKNOWN;
	if (replica->time_ms > now_ms + ASYNC_REPLICA_SKEW_MS)
		return ASYNC_REPLICA_UNKNOWN;
	return now_ms > replica->time_ms ? now_ms - replica->time_ms : 0;
}

/* Returns that as "nothing", "the last 5 min" or "an unknown amount of work". Owner: caller. */
static inline char *async_replica_loss_text(const Gantry__Domain *d, uint64_t now_ms)
{
	uint64_t lag_ms = async_replica_lag_ms(d, now_ms);
	_cleanup_free_ char *lag = units_format_ms(lag_ms);

	return lag_ms == ASYNC_REPLICA_UNKNOWN ? str_dup("an unknown amount of work")
	       : lag_ms			       ? str_printf("the last %s", lag)
					       : str_dup("nothing");
}

/* Returns a disk that the domain writes and of which its replica has no round, or NULL. */
static inline const Gantry__Disk *async_replica_find_missing_disk(const Gantry__Domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		bool found = !derived_is_disk_writable(disk);

		for (size_t k = 0; k < d->replica->n_volumes; k++) {
			const Gantry__ReplicatedVolume *c = d->replica->volumes[k];

			found |= !c->empty && strcmp(c->pool, disk->pool) == 0 && strcmp(c->name, disk->volume) == 0;
		}
		if (!found)
			return disk;
	}
	return NULL;
}

/* Returns whether a failover may use the replica at this time, without an administrator. */
static inline bool async_replica_can_fail_over(const Gantry__Domain *d, uint64_t now_ms)
{
	return d->replica->time_ms && d->replica->rpo_s && !async_replica_find_missing_disk(d) &&
	       async_replica_lag_ms(d, now_ms) <= d->replica->rpo_s * 1000ull;
}
