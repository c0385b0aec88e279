#include "lib/cluster/sync_replica.h"

#include <string.h>

#include "lib/cluster/pool_kind.h"

#define SECTOR_BYTES 512u
#define EXTENT_BYTES (4u << 20) /* LVM's default; as in other volume groups, the guest sees whole extents */
#define QCOW2_FIXED_BYTES (4u << 20)
#define QCOW2_TABLES_SHARE 4096 /* a cluster of 64 KiB needs 10 bytes of metadata */

uint64_t sync_replica_required_capacity(const Gantry__Pool *pool, Gantry__DiskFormat format, uint64_t size_bytes,
					uint32_t snapshots)
{
	uint64_t unit = pool_kind_is_block(pool) ? EXTENT_BYTES : SECTOR_BYTES;

	if (size_bytes > REPLICA_CAPACITY_MAX)
		return size_bytes;
	if (format != GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2)
		return (size_bytes + unit - 1) / unit * unit;
	return sync_replica_trailer_offset((snapshots + 1ull) *
					   (size_bytes + size_bytes / QCOW2_TABLES_SHARE + QCOW2_FIXED_BYTES));
}

uint64_t sync_replica_capacity(const Gantry__Pool *pool, const Gantry__Volume *v)
{
	return sync_replica_set(v)->capacity_bytes ?: sync_replica_required_capacity(pool, v->format, v->size_bytes, 0);
}

const Gantry__ReplicaSet *sync_replica_set(const Gantry__Volume *v)
{
	static const Gantry__ReplicaStatus status = GANTRY__REPLICA_STATUS__INIT;
	static const Gantry__ReplicaSet none = {.base = PROTOBUF_C_MESSAGE_INIT(&gantry__replica_set__descriptor),
						.primary = (Gantry__ReplicaStatus *)&status,
						.secondary = (Gantry__ReplicaStatus *)&status};

	return v->replica_set && v->replica_set->primary && v->replica_set->secondary ? v->replica_set : &none;
}

const Gantry__ReplicaStatus *sync_replica_status(const Gantry__Volume *v, const char *host)
{
	if (strcmp(v->host, host) == 0)
		return sync_replica_set(v)->primary;
	return v->replica && strcmp(v->replica->host, host) == 0 ? sync_replica_set(v)->secondary : NULL;
}

bool sync_replica_secondary_is_usable(const Gantry__Volume *v)
{
	return v->replica && v->replica->state == GANTRY__SECONDARY_STATE__SECONDARY_STATE_CURRENT &&
	       !*sync_replica_set(v)->secondary->fault;
}

const Gantry__Volume *sync_replica_find_served_volume(const Gantry__ClusterModel *s, const char *host)
{
	for (size_t i = 0; i < s->n_volumes; i++) {
		const Gantry__Volume *v = s->volumes[i];

		if (v->replica && sync_replica_set(v)->diskless && strcmp(v->replica->host, host) == 0)
			return v;
	}
	return NULL;
}
