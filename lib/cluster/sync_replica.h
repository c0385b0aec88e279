/* Volumes of replicated pools: their state in the model, and the layout of the image that each of the two hosts has.
 *
 *     | data area: the raw disk or the qcow2 file | padding | NVRAM slots | superblock |
 *     0                                    capacity         trailer offset
 *
 * gantry-replica replicates the data area and the slots. The first slot has the firmware store of the domain whose
 * first volume this is, the others have those of its snapshots. The superblock identifies the image. Pure. */
#pragma once

#include <stdint.h>

#include "proto/model.pb-c.h"

#define REPLICA_SLOT_BYTES (1u << 20)
#define REPLICA_SLOTS 31u
#define REPLICA_NVRAM_BYTES (REPLICA_SLOTS * REPLICA_SLOT_BYTES)
#define REPLICA_TRAILER_BYTES (REPLICA_NVRAM_BYTES + REPLICA_SLOT_BYTES)
#define REPLICA_CAPACITY_MAX (23ull << 40) /* within LIMIT_REPLICA_MAP_BYTES */

/* The trailer is aligned to its own size, so that it never overlaps its former place when the data area grows. */
static inline uint64_t sync_replica_trailer_offset(uint64_t capacity_bytes)
{
	return (capacity_bytes + REPLICA_TRAILER_BYTES - 1) / REPLICA_TRAILER_BYTES * REPLICA_TRAILER_BYTES;
}

static inline uint64_t sync_replica_image_bytes(uint64_t capacity_bytes)
{
	return sync_replica_trailer_offset(capacity_bytes) + REPLICA_TRAILER_BYTES;
}

/* Returns the bytes of the data area that a disk of this size can fill. Each snapshot may keep a whole disk. */
uint64_t sync_replica_required_capacity(const Gantry__Pool *pool, Gantry__DiskFormat format, uint64_t size_bytes,
					uint32_t snapshots);
/* Returns the bytes of the volume's data area. */
uint64_t sync_replica_capacity(const Gantry__Pool *pool, const Gantry__Volume *v);

/* Returns Volume.replica_set with both statuses, or the defaults if the volume has none. Borrowed. */
const Gantry__ReplicaSet *sync_replica_set(const Gantry__Volume *v);
/* Returns the status of the host's replica, or NULL if it has none. Borrowed. */
const Gantry__ReplicaStatus *sync_replica_status(const Gantry__Volume *v, const char *host);
/* Returns whether a domain could continue on the secondary replica without any loss. */
bool sync_replica_secondary_is_usable(const Gantry__Volume *v);
/* Returns a volume whose primary replica has failed under a running domain, which now depends on the secondary on this
 * host; or NULL. Borrowed. */
const Gantry__Volume *sync_replica_find_served_volume(const Gantry__ClusterModel *s, const char *host);
