/* Defaults and limits of migrations (MigrationOptions). The defaults that users can change are in
 * lib/cluster/settings.c.
 */
#pragma once

#define MIGRATION_DOWNTIME_MS_DEFAULT 100
#define MIGRATION_DOWNTIME_MS_MAX 600000
#define MIGRATION_DEADLINE_MS_MAX 604800000 /* a week */
#define MIGRATION_PAUSE_MS_MAX 86400000
#define MIGRATION_RETRIES_MAX 3
#define MIGRATION_CONCURRENT_DEFAULT 2	   /* per host */
#define MIGRATION_DRAIN_MAX 8		   /* while a host is drained, unless a limit is set: manager_pace.c */
#define MIGRATION_BANDWIDTH_MIN (1u << 20) /* with less, even the last pages of an idle guest take too long */
