/* An NFS pool that the kernel mounts. It is a hard mount, as the disk of a guest needs, so its users wait while the
 * server is unavailable. Therefore only a helper process touches its files (dir_process.c). docs/internals/storage.md
 * explains the options. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/paths.h"
#include "lib/base/run_command.h"
#include "lib/cluster/pool_kind.h"
#include "storage/drivers/drivers_internal.h"

#define MOUNTS "/proc/self/mountinfo"
#define MOUNT_PROGRAM "/sbin/mount.nfs"
#define TIMEOUT_S 10
#define OPTIONS "nosuid,nodev,noexec,tcp,hard,lookupcache=none,actimeo=0,fg,retry=0"

bool nfs_mount__is_supported(void)
{
	/* Loads the kernel's module. */
	_cleanup_close_ int fd = access(MOUNT_PROGRAM, X_OK) < 0 ? -1 : (int)syscall(SYS_fsopen, "nfs", 0);

	return fd >= 0;
}

/* Returns the line about a mount, which it does not touch, or NULL. Owner: caller. */
static char *find_mount_info(const char *directory)
{
	FILE *mounts = fopen(MOUNTS, "re");
	char line[4096], at[1024];
	bool found = false;

	while (mounts && !found && fgets(line, sizeof(line), mounts))
		found = sscanf(line, "%*s %*s %*s %*s %1023s", at) == 1 && strcmp(at, directory) == 0;
	if (mounts)
		fclose(mounts);
	return found ? str_dup(line) : NULL;
}

static bool is_mount_point(const char *directory)
{
	_cleanup_free_ char *info = find_mount_info(directory);

	return info != NULL;
}

static int run_mount_nfs(const char *source, const char *directory, const char *options, struct err *err)
{
	const char *argv[] = {MOUNT_PROGRAM, source, directory, "-n", "-o", options, NULL};
	int rc = command_run_get_first_line(argv, TIMEOUT_S * 1000, NULL, NULL, err);

	/* Another thread may have been faster. */
	return is_mount_point(directory) ? 0 : rc ?: err_set(err, EIO, "mount.nfs has mounted nothing");
}

/* Prefers version 3: its server keeps no state of a dead host, for which a failover would have to wait. */
static int mount_nfs_export(const Gantry__Pool *pool, const char *directory, struct err *err)
{
	const char *server = pool->target + strlen(pool_kind(pool->type)->stored), *path = strchr(server, '/');
	_cleanup_free_ char *source = str_printf("%.*s:%s", (int)(path - server), server, path);
	struct err v3 = {.text = "not wanted"}, v4;
	int rc = path_make_dirs(PATH_NFS_MOUNTS, 0700, err);

	if (rc < 0)
		return rc;
	if (chmod(PATH_NFS_MOUNTS, 0700) < 0 || (mkdir(directory, 0700) < 0 && errno != EEXIST))
		return dir__error_from_errno(err, "create its mount point");
	if (pool->type == GANTRY__POOL_TYPE__POOL_TYPE_NFS &&
	    run_mount_nfs(source, directory, "vers=3,nolock," OPTIONS, &v3) == 0)
		return 0;
	rc = run_mount_nfs(source, directory, "vers=4," OPTIONS, &v4);
	if (rc == 0)
		return 0;
	return err_set(
		err, -rc,
		"cannot mount %s (NFSv3: %s; NFSv4: %s); is the server up, and does it export that to this host?",
		source, v3.text, v4.text);
}

int nfs_mount__open_pool(const Gantry__Pool *pool, struct pool_fs **ret, struct err *err)
{
	_cleanup_free_ char *directory = pool_kind_mount_point(pool);
	Gantry__Pool mounted = *pool;
	int rc;

	if (!pool_kind_target_is_valid(pool_kind(pool->type), pool->target))
		return err_set(err, EINVAL, "its target '%s' is not of the form %s", pool->target,
			       pool_kind(pool->type)->form);
	rc = is_mount_point(directory) ? 0 : mount_nfs_export(pool, directory, err);
	if (rc < 0)
		return rc;
	mounted.target = directory;
	mounted.shared = true;
	rc = dir_process__open_pool(&mounted, TIMEOUT_S, ret, err);
	if (rc != -ESTALE)
		return rc;
	/* The export was created anew. The next attempt mounts it again. */
	nfs_mount__unmount(pool, NULL);
	return -EIO;
}

int nfs_mount__unmount(const Gantry__Pool *pool, struct err *err)
{
	_cleanup_free_ char *directory = pool_kind_mount_point(pool);

	/* Detached: the mount ends when its last file is closed. */
	while (is_mount_point(directory))
		if (umount2(directory, MNT_DETACH | UMOUNT_NOFOLLOW) < 0)
			return err_set(err, errno, "cannot unmount %s: %s", directory, strerror(errno));
	rmdir(directory);
	return 0;
}

/* The kernel connects again by itself. */
static int reset_nfs_connections(const char *mount_info)
{
	const char *option = strstr(mount_info, ",addr="), *address = option ? option + strlen(",addr=") : "";
	_cleanup_free_ char *filter =
		str_printf("dst [%.*s] and sport >= :665 and sport < :1024", (int)strcspn(address, ",\n"), address);
	const char *argv[] = {"ss", "--kill", "--tcp", "--numeric", filter, NULL};
	struct err err;

	return option ? command_run_get_first_line(argv, TIMEOUT_S * 1000, NULL, NULL, &err) : -ENOENT;
}

void nfs_mount__abort_io(const Gantry__Pool *pool)
{
	_cleanup_free_ char *directory = pool_kind_mount_point(pool), *info = find_mount_info(directory);

	/* TCP would still deliver a failed write that it has in its buffer. A mount that is in use stays. */
	if (info && reset_nfs_connections(info) == 0)
		umount2(directory, MNT_FORCE | UMOUNT_NOFOLLOW);
}
