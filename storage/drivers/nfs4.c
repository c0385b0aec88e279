/* A pool on an NFS 4 server, which the kernel mounts at the target of the pool; its files are those of a directory. It
 * is a hard mount, as the disk of a guest needs: while the server is unavailable its users hang, and here that is only
 * the thread of this pool. is_nfs4_pool_mounted() does not touch the mount. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>

#include "lib/cluster/pool_kind.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/paths.h"
#include "storage/drivers/drivers_internal.h"
#include "lib/base/run_command.h"

#define MOUNTS "/proc/self/mountinfo"
#define MOUNT_MS 20000
/* A lease lists a directory, and has to see files that another host has just created. */
#define OPTIONS "vers=4,hard,lookupcache=none,actimeo=0,retry=0"

static bool is_nfs4_pool_mounted(const char *directory)
{
	FILE *mounts = fopen(MOUNTS, "re");
	char line[4096], at[1024];
	bool found = false;

	while (mounts && !found && fgets(line, sizeof(line), mounts))
		found = sscanf(line, "%*s %*s %*s %*s %1023s", at) == 1 && strcmp(at, directory) == 0;
	if (mounts)
		fclose(mounts);
	return found;
}

int nfs4__mount_and_open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	const char *server = pool->target + strlen(POOL_NFS4_MOUNTS), *path = strchr(server, '/');
	_cleanup_free_ char *source = str_printf("%.*s:%s", (int)(path - server), server, path);
	const char *argv[] = {"mount", "-t", "nfs4", "-o", OPTIONS, source, pool->target, NULL};
	int rc = 0;

	if (!is_nfs4_pool_mounted(pool->target)) {
		rc = path_make_dirs(pool->target, 0755, err);
		if (rc == 0)
			rc = command_run_get_first_line(argv, MOUNT_MS, NULL, NULL, err);
	}
	return rc < 0 ? rc : dir__open_pool(pool, ret, err);
}

int nfs4__unmount(const Gantry__Pool *pool, struct err *err)
{
	/* Detached: the mount ends when its last file is closed, and does not wait for the server. */
	if (is_nfs4_pool_mounted(pool->target) && umount2(pool->target, MNT_DETACH | UMOUNT_NOFOLLOW) < 0)
		return err_set(err, errno, "cannot unmount %s: %s", pool->target, strerror(errno));
	return 0;
}
