#include "storage/drivers/file_facts.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/cluster/firmware_store.h"
#include "lib/pb/pb.h"
#include "storage/drivers/drivers_internal.h"
#include "storage/volume.h"

#define MOUNTS "/proc/self/mountinfo"
#define NFS_MAGIC 0x6969 /* statfs(2) */

static int add_volume_name_to_pool_facts(void *data, const char *name)
{
	Gantry__PoolFacts *facts = data;

	if ((volume_file_has_format(name, "raw") || volume_file_has_format(name, "qcow2") ||
	     firmware_is_store_name(name)) &&
	    facts->n_names < LIMIT_POOL_FACTS_NAMES)
		pb_string_append(&facts->names, &facts->n_names, name);
	return 0;
}

const char *file_facts_missing_mount_opt(const char *options)
{
	/* A lease lists a directory, and has to see files that another host has just created. */
	if (!strstr(options, "lookupcache=none"))
		return "lookupcache=none";
	return strstr(options, "acdirmax=0") || strstr(options, "noac") ? "" : "actimeo=0";
}

static void report_missing_nfs_mount_option(const char *directory, Gantry__PoolFacts *facts)
{
	FILE *mounts = fopen(MOUNTS, "re");
	unsigned major, minor;
	struct statfs vfs;
	struct stat st;
	char line[4096];

	if (statfs(directory, &vfs) == 0 && vfs.f_type == NFS_MAGIC && stat(directory, &st) == 0)
		while (mounts && fgets(line, sizeof(line), mounts)) {
			const char *end = strstr(line, " - ");

			if (end && sscanf(line, "%*u %*u %u:%u", &major, &minor) == 2 &&
			    makedev(major, minor) == st.st_dev)
				pb_set_string(&facts->mount_options, file_facts_missing_mount_opt(end));
		}
	if (mounts)
		fclose(mounts);
}

int files__read_pool_facts(struct pool_fs *fs, const Gantry__Pool *pool, Gantry__PoolFacts *facts, struct err *err)
{
	if (pool->shared && pool->target[0] == '/')
		report_missing_nfs_mount_option(pool->target, facts);
	return fs->ops->list(fs, ".", add_volume_name_to_pool_facts, facts, err);
}
