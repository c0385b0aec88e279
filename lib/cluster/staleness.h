/* The conditions that arise because time passes. The leader proposes STALENESS_CHECK when the model has
 * others than these, or to retry the creation of a replica. The messages name moments and no ages, so that they stay
 * true. Pure. */
#pragma once

#include "lib/cluster/condition.h"

#define STALENESS_TYPES                                                                                                \
	{                                                                                                              \
		CONDITION(BACKUP_STALE), CONDITION(ASYNC_REPLICA_STALE)                                                \
	}
#define MISSED_RUNS_MAX 2 /* backups, syncs or rounds that may fail or be left out */

/* Returns the message of one of STALENESS_TYPES at this time of the wall clock, or NULL if the domain does not have the
 * condition. Owner: caller. */
char *staleness_message(const Gantry__ClusterModel *m, const Gantry__Domain *d, Gantry__ConditionType type,
			uint64_t now_ms);
/* The same for REPOSITORY_SYNC_STALE. */
char *staleness_sync_message(const Gantry__Repository *r, uint64_t now_ms);
