#include "storage/drivers/device_facts.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"
#include "lib/base/run_command.h"
#include "storage/sysfs.h"

#define COMMAND_MS 10000
#define QUEUES "queue_if_no_path" /* a feature in the table of a multipath map */

/* Disks with the same identity are paths to one disk. */
static size_t count_multipath_paths_of_disk(const char *wwid)
{
	glob_t disks = {0};
	char line[SYSFS_LINE];
	size_t n = 0;

	if (glob("/sys/block/*/device", 0, NULL, &disks) == 0)
		for (size_t i = 0; i < disks.gl_pathc; i++)
			n += strcmp(sysfs_read_line(disks.gl_pathv[i], "wwid", line), wwid) == 0;
	globfree(&disks);
	return n;
}

void device_read_wwid_and_multipath(Gantry__PoolDevice *d, Gantry__PoolFacts *facts)
{
	_cleanup_free_ char *real = realpath(d->name, NULL);
	const char *name = real ? strrchr(real, '/') + 1 : "";
	_cleanup_free_ char *directory = str_printf("/sys/block/%s", name),
			    *below = str_printf("%s/slaves/*", directory);
	const char *table[] = {"dmsetup", "table", d->name, NULL};
	char line[SYSFS_LINE], path[SYSFS_LINE];
	bool map = strncmp(sysfs_read_line(directory, "dm/uuid", line), "mpath-", 6) == 0;

	pb_set_string(&d->wwid, sysfs_read_line(map ? sysfs_glob_first(below, path) : directory, "device/wwid", line));
	d->single_path = !map && d->wwid[0] && count_multipath_paths_of_disk(d->wwid) > 1;
	if (map && command_run_get_first_line(table, COMMAND_MS, line, NULL, NULL) == 0 && !strstr(line, QUEUES))
		facts->fails_without_path = true;
}

int device_check_disk_empty(const char *device, struct err *err)
{
	const char *argv[] = {"wipefs", "--no-act", "--noheadings", "--output", "TYPE", device, NULL};
	char found[COMMAND_LINE] = "";
	struct stat st;
	int rc;

	if (stat(device, &st) < 0 || !S_ISBLK(st.st_mode))
		return err_set(err, ENOTBLK, "%s is not a disk of this host", device);
	rc = command_run_get_first_line(argv, COMMAND_MS, found, NULL, err);
	if (rc < 0 || *found == '\0')
		return rc;
	return err_set(err, EEXIST, "the disk %s is not empty: it has %.60s. If nobody needs that: wipefs -a %s",
		       device, found, device);
}
