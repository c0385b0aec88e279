#include "clusterctl/commands/migration/migrate_options.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/cluster/migration.h"
#include "lib/cluster/object_strings.h"
#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"

static int read_migration_time_limits(const struct invocation *inv, Gantry__MigrationOptions *o, struct err *err)
{
	const char *downtime = invocation_option(inv, "max-downtime"), *deadline = invocation_option(inv, "deadline");
	const char *pause = invocation_option(inv, "max-pause");
	uint64_t seconds = 0;
	int rc = 0;

	if (downtime)
		rc = units_parse_number("--max-downtime", downtime, 1, MIGRATION_DOWNTIME_MS_MAX, &o->max_downtime_ms,
					err);
	if (rc == 0 && deadline)
		rc = units_parse_seconds("--deadline", deadline, 1, MIGRATION_DEADLINE_MS_MAX / 1000, &seconds, err);
	o->deadline_ms = seconds * 1000;
	seconds = 0;
	if (rc == 0 && pause)
		rc = units_parse_seconds("--max-pause", pause, 1, MIGRATION_PAUSE_MS_MAX / 1000, &seconds, err);
	o->max_pause_ms = seconds * 1000;
	return rc;
}

static int read_migration_transport_options(const struct invocation *inv, Gantry__MigrationOptions *o, struct err *err)
{
	const char *bandwidth = invocation_option(inv, "bandwidth"), *plane = invocation_option(inv, "plane");
	const char *compression = invocation_option(inv, "compression"), *channels = invocation_option(inv, "channels");
	uint64_t number = 0;
	int rc = 0;

	if (bandwidth)
		rc = units_parse_bytes("--bandwidth", bandwidth, 1, &o->bandwidth_bytes_per_s, err);
	if (rc == 0 && bandwidth && o->bandwidth_bytes_per_s < MIGRATION_BANDWIDTH_MIN)
		rc = err_set_status(err, EINVAL, STATUS(USAGE),
				    "--bandwidth '%.40s' is too low: use at least 1M, or the last pages of an idle "
				    "guest take too long",
				    bandwidth);
	if (rc == 0 && plane)
		rc = data_plane_mode_parse("--plane", plane, &o->plane, err);
	if (rc == 0 && compression)
		rc = compression_mode_parse("--compression", compression, &o->compression, err);
	if (rc == 0 && channels)
		rc = units_parse_number("--channels", channels, 1, LIMIT_MIGRATION_CHANNELS, &number, err);
	o->channels = (uint32_t)number;
	return rc;
}

/* Returns the first option in the list that is used together with `with`. */
static int check_cli_option_conflict(const struct invocation *inv, const char *with, const char *const *options,
				     const char *why, struct err *err)
{
	for (size_t i = 0; invocation_option(inv, with) && options[i]; i++)
		if (invocation_option(inv, options[i]))
			return err_set_status(err, EINVAL, STATUS(USAGE), "--%s and --%s exclude each other: %s", with,
					      options[i], why);
	return 0;
}

static int check_migrate_mode_options(const struct invocation *inv, struct err *err)
{
	static const char *const live[] = {"live", NULL};
	static const char *const running[] = {"offline",   "max-downtime", "max-pause", "no-post-copy", "post-copy",
					      "live",	   "paused",	   "plane",	"compression",	"channels",
					      "bandwidth", "deadline",	   NULL};

	return check_cli_option_conflict(inv, "offline", live, "the guest is paused during the whole copy", err)
		       ?: check_cli_option_conflict(inv, "cold", running, "a stopped domain has no memory to migrate",
						    err);
}

static int check_migrate_option_conflicts(const struct invocation *inv, const Gantry__MigrationOptions *o,
					  struct err *err)
{
	static const char *const live[] = {"max-downtime", "max-pause", "no-post-copy", "post-copy", NULL};
	static const char *const pre_copy[] = {"no-post-copy", NULL};
	uint64_t downtime = o->max_downtime_ms ? o->max_downtime_ms : MIGRATION_DOWNTIME_MS_DEFAULT;
	int rc = check_cli_option_conflict(inv, "offline", live, "the guest is paused during the whole copy", err);

	if (rc == 0)
		rc = check_cli_option_conflict(inv, "post-copy", pre_copy, "one allows what the other forbids", err);
	if (rc == 0 && o->max_pause_ms != 0 && o->max_pause_ms <= downtime)
		rc = err_set_status(
			err, EINVAL, STATUS(USAGE),
			"--max-pause is the longest acceptable downtime, so it has to exceed --max-downtime (%" PRIu64
			" ms)",
			downtime);
	return rc;
}

int migrate_options_read_common(const struct invocation *inv, Gantry__MigrationOptions *ret, struct err *err)
{
	Gantry__MigrationOptions o = GANTRY__MIGRATION_OPTIONS__INIT;
	int rc = read_migration_time_limits(inv, &o, err);

	if (rc == 0)
		rc = read_migration_transport_options(inv, &o, err);
	if (rc == 0)
		rc = check_migrate_option_conflicts(inv, &o, err);
	if (rc < 0)
		return rc;
	if (invocation_option(inv, "no-post-copy"))
		o.post_copy = GANTRY__POST_COPY__POST_COPY_NEVER;
	if (invocation_option(inv, "post-copy"))
		o.post_copy = GANTRY__POST_COPY__POST_COPY_ALLOW;
	o.to_cordoned = invocation_option(inv, "force") != NULL;
	o.offline = invocation_option(inv, "offline") != NULL;
	o.arrive_paused = invocation_option(inv, "paused") != NULL;
	*ret = o;
	return 0;
}

int migrate_options_read(const struct invocation *inv, Gantry__MigrationOptions *ret, struct err *err)
{
	int rc = migrate_options_read_common(inv, ret, err) ?: check_migrate_mode_options(inv, err);

	if (rc == 0)
		ret->any_vendor = invocation_option(inv, "any-vendor") != NULL;
	return rc;
}
