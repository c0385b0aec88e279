#include "lib/spec/disk_limits.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/cluster/units.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* In the order of the fields: each limit is followed by its burst. */
static const char *const keys[] = {
	"bps",	      "bps-burst", "read-bps",	      "read-bps-burst", "write-bps",	    "write-bps-burst", "iops",
	"iops-burst", "read-iops", "read-iops-burst", "write-iops",	"write-iops-burst", "burst-seconds"};
enum { FIRST_IOPS_KEY = 6, SECONDS = 12 };

static uint64_t *disk_io_limit_field(const Gantry__DiskLimits *limits, size_t i)
{
	return (uint64_t *)((char *)limits + gantry__disk_limits__descriptor.fields[i].offset);
}

static size_t disk_io_limit_key_index(const char *key)
{
	size_t i = 0;

	while (i < ARRAY_SIZE(keys) && strcmp(keys[i], key) != 0)
		i++;
	return i;
}

bool disk_limits_is_option_name(const char *key)
{
	return disk_io_limit_key_index(key) < ARRAY_SIZE(keys);
}

int disk_limits_set_option(Gantry__DiskLimits **limits, const char *key, const char *value, struct err *err)
{
	size_t i = disk_io_limit_key_index(key);
	uint64_t number = 0;
	int rc;

	if (i == ARRAY_SIZE(keys))
		return err_set(err, EINVAL,
			       "unknown limit '%.60s'; known are bps and iops, also with read- or write- before them "
			       "and -burst after them, and burst-seconds",
			       key);
	rc = i < FIRST_IOPS_KEY ? units_parse_bytes(key, value, 1, &number, err)
				: units_parse_number(key, value, 0, LIMIT_DISK_RATE, &number, err);
	if (rc == 0 && number != 0 && !*limits)
		*limits = PB_NEW(Gantry__DiskLimits, gantry__disk_limits__init);
	if (rc == 0 && *limits)
		*disk_io_limit_field(*limits, i) = number;
	return rc;
}

char *disk_limits_to_string(const Gantry__DiskLimits *limits)
{
	struct buf out = {0};

	for (size_t i = 0; limits && i < ARRAY_SIZE(keys); i++) {
		uint64_t value = *disk_io_limit_field(limits, i);
		int unit = 0;

		if (value == 0)
			continue;
		for (; i < FIRST_IOPS_KEY && unit < 3 && value % 1024 == 0; unit++)
			value /= 1024;
		buf_printf(&out, "%s%s=%" PRIu64 "%.*s", out.len ? "," : "", keys[i], value, unit > 0, &" KMG"[unit]);
	}
	char *text = str_dup(buf_str(&out));
	buf_free(&out);
	return text;
}

int disk_limits_check(const Gantry__Disk *disk, struct err *err)
{
	const Gantry__DiskLimits *l = disk->limits;
	bool limited = false, bursts = false;

	if (!l)
		return 0;
	if (disk->cdrom)
		return err_set(err, EINVAL, "a CD-ROM drive cannot have limits");
	if (l->base.n_unknown_fields > 0)
		return err_set(err, EINVAL, "it has a limit that this release does not know");
	for (size_t i = 0; i < SECONDS; i += 2) {
		uint64_t limit = *disk_io_limit_field(l, i), burst = *disk_io_limit_field(l, i + 1);
		size_t total = i < FIRST_IOPS_KEY ? 0 : FIRST_IOPS_KEY;

		if (limit > LIMIT_DISK_RATE || burst > LIMIT_DISK_RATE)
			return err_set(err, EINVAL, "%s and its burst may be at most %llu", keys[i], LIMIT_DISK_RATE);
		if (burst && (!limit || burst < limit))
			return err_set(err, EINVAL, "%s needs %s, and must not be less than that", keys[i + 1],
				       keys[i]);
		if (limit && i != total && *disk_io_limit_field(l, total))
			return err_set(err, EINVAL, "%s and %s exclude each other: limit the sum, or each direction",
				       keys[total], keys[i]);
		limited |= limit != 0;
		bursts |= burst != 0;
	}
	if (l->burst_seconds > LIMIT_DISK_BURST_S || (l->burst_seconds && !bursts))
		return err_set(err, EINVAL, "burst-seconds needs a burst, such as iops-burst, and may be at most %d",
			       LIMIT_DISK_BURST_S);
	return limited ? 0 : err_set(err, EINVAL, "its limits are all 0: leave them out");
}
