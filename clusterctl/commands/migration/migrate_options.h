/* Reads the options of migrations. Pure. */
#pragma once

#include "clusterctl/command.h"
#include "proto/model.pb-c.h"

/* The options that `migrate` and `host drain` have in common. */
/* clang-format off */
#define MIGRATE_OPTIONS \
	{"force", 0, NULL, "migrate even if the destination is cordoned or a rule forbids it", ARG_NONE}, \
	{"max-downtime", 0, "MS", "maximum downtime; default: 100, and 2 s as the last resort", ARG_TEXT}, \
	{"deadline", 0, "TIME", "maximum duration of the migration, such as 90s or 10m", ARG_TEXT}, \
	{"max-pause", 0, "TIME", "longest downtime to accept if the migration does not converge otherwise", \
	 ARG_TEXT}, \
	{"no-post-copy", 0, NULL, "continue the guest only when all memory has arrived (the default)", \
	 ARG_NONE}, \
	{"post-copy", 0, NULL, "do not throttle a busy guest, but let its memory follow it; lost if a host fails", \
	 ARG_NONE}, \
	{"offline", 0, NULL, "pause the guest during the whole copy", ARG_NONE}, \
	{"paused", 'p', NULL, "leave it paused on the destination", ARG_NONE}, \
	{"bandwidth", 0, "RATE", "maximum bandwidth per second, such as 100M", ARG_TEXT}, \
	{"plane", 0, "MODE", "secure (encrypted), or direct on a trusted network", ARG_PLANE}, \
	{"compression", 0, "MODE", "off, zstd, or auto (only where it helps)", ARG_COMPRESSION}, \
	{"channels", 0, "N", "parallel connections; default 1; more than one disables post-copy", ARG_TEXT}
/* clang-format on */

/* Reads the migration options into *ret without allocating. -EINVAL, status 64: an invalid value, or options that
 * exclude each other. */
int migrate_options_read_common(const struct invocation *inv, Gantry__MigrationOptions *ret, struct err *err);
/* The same for `migrate`, which also has --cold and --live. Fails like migrate_options_read_common(). */
int migrate_options_read(const struct invocation *inv, Gantry__MigrationOptions *ret, struct err *err);
