/* Finds everything that would block a migration. Pure. A real migration uses the same checks of the model as a dry run.
 * migration_verdict.h has the checks of what only the agents of the two hosts know. */
#pragma once

#include "clusterd/core/model/model.h"
#include "lib/cluster/guest/migration_verdict.h"

/* Checks what the model knows and appends to findings. */
void migration_check_cluster_state(const struct model *m, const Gantry__Domain *d, const char *destination,
				   const Gantry__MigrationOptions *options, struct migration_findings *findings);
/* Its two halves, for a migration between clusters. */
void migration_check_source(const struct model *m, const Gantry__Domain *d, struct migration_findings *findings);
void migration_check_destination(const struct model *m, const Gantry__Domain *d, const char *destination,
				 const Gantry__MigrationOptions *options, struct migration_findings *findings);
/* Only the part that does not depend on the hosts' present states and capacity. */
void migration_check_compatible(const struct model *m, const Gantry__Domain *d, const Gantry__Host *destination,
				struct migration_findings *findings);
/* Checks the destination of a migration that the model has accepted, but that has not begun. Returns true, and the
 * reason, if it would now be refused for more than a moment. */
bool migration_check_again(const struct model *m, const Gantry__Domain *d, const Gantry__Task *task,
			   struct buf *ret_why);
/* Returns the bandwidth of the last migration between these hosts, in either direction, in bytes per second; 0:
 * unknown. */
uint64_t migration_last_bandwidth(const struct model *m, const char *source, const char *destination);
/* Returns the bandwidth limit of a migration that would start now, by its options (or NULL) and the cluster's settings,
 * in bytes per second; 0: no limit. */
uint64_t migration_bandwidth_limit(const struct model *m, const char *source, const Gantry__MigrationOptions *options);
/* Fills in the defaults for downtime, pause and post-copy. */
void migration_complete_limits(const struct model *m, const Gantry__DomainSpec *spec, Gantry__MigrationOptions *o);
/* Describes the duration for the event of a migration: " in 8.6 s, paused for 247 ms (predicted: 4.4 s, 20 ms)"; "" if
 * it is unknown. */
const char *migration_check_format_timing(const Gantry__MigrationFigures *f, char *buf, size_t size);
