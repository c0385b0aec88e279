/* Which cluster a backup belongs to. A cluster that `cluster restore` has made keeps its UUID, but the original may
 * still exist, as in a drill. So it inherits the original's backups for reading, and owns only its own. Pure. */
#pragma once

#include <string.h>

#include "proto/backup.pb-c.h"
#include "proto/model.pb-c.h"

/* Returns Backup.cluster_restore_ms for the backups that this cluster makes. */
static inline uint64_t backup_owner_restore_ms(const Gantry__ClusterModel *m)
{
	return m->n_restores_ms ? m->restores_ms[m->n_restores_ms - 1] : 0;
}

/* Returns whether the cluster with this UUID and backup_owner_restore_ms() has made the backup, and may prune it. */
static inline bool backup_is_owned_by(const Gantry__Backup *b, const char *cluster_uuid, uint64_t restore_ms)
{
	return strcmp(b->cluster_uuid, cluster_uuid) == 0 && b->cluster_restore_ms == restore_ms;
}

/* Returns whether the backup was made by this cluster, or by one from which it was restored. */
static inline bool backup_is_owned_or_inherited(const Gantry__Backup *b, const Gantry__ClusterModel *m)
{
	for (size_t i = 0; i < m->n_restores_ms; i++)
		if (backup_is_owned_by(b, m->cluster_uuid, m->restores_ms[i]))
			return true;
	return backup_is_owned_by(b, m->cluster_uuid, 0);
}
