/* The two ways to hide the host's files: a mount namespace, or Landlock. */
#include <fcntl.h>
#include <linux/landlock.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/sandbox/sandbox_internal.h"

#define NEW_ROOT "/dev" /* any directory that every host has */
#define INERT (MS_NOSUID | MS_NODEV | MS_NOEXEC)

/* ---- a mount namespace ---- */

/* *ret: a detached bind mount; -1: the path does not exist. */
static int clone_mount(const struct sandbox_path *p, int *ret, struct err *err)
{
	struct mount_attr limits = {.attr_set =
					    MOUNT_ATTR_NOSUID | (p->writable ? MOUNT_ATTR_NOEXEC : MOUNT_ATTR_RDONLY)};

	*ret = open_tree(AT_FDCWD, p->path, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE);
	if (*ret < 0 ? errno != ENOENT
		     : mount_setattr(*ret, "", AT_EMPTY_PATH | AT_RECURSIVE, &limits, sizeof(limits)) < 0)
		return sandbox__fail("open", p->path, err);
	return 0;
}

/* If the mount point cannot be created, move_mount() fails. */
static int attach_mount(int mount_fd, const char *path, struct err *err)
{
	_cleanup_free_ char *parents = str_dup(path);
	_cleanup_close_ int fd = mount_fd;
	struct stat st;

	for (char *slash = parents; (slash = strchr(slash + 1, '/')); *slash = '/') {
		*slash = '\0';
		mkdir(parents, 0755);
	}
	if (fstat(fd, &st) == 0 && S_ISDIR(st.st_mode))
		mkdir(path, 0755);
	else
		mknod(path, S_IFREG | 0600, 0);
	return move_mount(fd, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) < 0 ? sandbox__fail("mount", path, err) : 0;
}

static int enter_empty_root(struct err *err)
{
	if (mount("tmpfs", NEW_ROOT, "tmpfs", INERT, "mode=755") < 0 || chdir(NEW_ROOT) < 0 ||
	    mkdir("proc", 0755) < 0 ||
	    mount("proc", "proc", "proc", INERT | MS_RDONLY, "hidepid=ptraceable,subset=pid") < 0 ||
	    mkdir("var", 0755) < 0 || mkdir("." SANDBOX_TMP, 0755) < 0 ||
	    mount("tmpfs", "." SANDBOX_TMP, "tmpfs", INERT, "size=1g") < 0 || syscall(SYS_pivot_root, ".", ".") < 0 ||
	    umount2(".", MNT_DETACH) < 0 || chdir("/") < 0)
		return sandbox__fail("create", "its root directory", err);
	return 0;
}

int sandbox__replace_root(const struct sandbox_path *paths, size_t n, struct err *err)
{
	_cleanup_free_ int *mounts = mem_alloc((n + 1) * sizeof(*mounts));
	int rc = 0;

	if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0)
		return sandbox__fail("create", "a mount namespace", err);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = clone_mount(&paths[i], &mounts[i], err);
	rc = rc ?: enter_empty_root(err);
	for (size_t i = 0; rc == 0 && i < n; i++)
		if (mounts[i] >= 0)
			rc = attach_mount(mounts[i], paths[i].path, err);
	if (rc == 0 && mount(NULL, "/", NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | INERT, NULL) < 0)
		return sandbox__fail("protect", "its root directory", err);
	return rc;
}

/* ---- Landlock ---- */

#define FS(x) LANDLOCK_ACCESS_FS_##x
#ifndef LANDLOCK_ACCESS_FS_TRUNCATE
#define LANDLOCK_ACCESS_FS_TRUNCATE (1ULL << 14) /* Linux 6.2 */
#endif
#define READING (FS(READ_FILE) | FS(READ_DIR))
#define WRITING                                                                                                        \
	(FS(WRITE_FILE) | FS(TRUNCATE) | FS(MAKE_REG) | FS(MAKE_DIR) | FS(REMOVE_FILE) | FS(REMOVE_DIR) | FS(REFER))
#define OF_FILES (FS(READ_FILE) | FS(WRITE_FILE) | FS(TRUNCATE))

static int add_landlock_rule(int ruleset, uint64_t handled, const struct sandbox_path *p, struct err *err)
{
	_cleanup_close_ int fd = open(p->path, O_PATH | O_CLOEXEC);
	struct landlock_path_beneath_attr rule = {(p->writable ? READING | WRITING : READING) & handled, fd};
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return errno == ENOENT ? 0 : sandbox__fail("open", p->path, err);
	if (!S_ISDIR(st.st_mode))
		rule.allowed_access &= OF_FILES;
	/* EBADFD: a pipe or the like, which Landlock does not restrict. */
	if (rule.allowed_access && syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) < 0 &&
	    errno != EBADFD)
		return sandbox__fail("permit", p->path, err);
	return 0;
}

int sandbox__apply_landlock(const struct sandbox_path *paths, size_t n, bool only_writes, struct err *err)
{
	const long abi = syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
	const uint64_t known = 2 * (abi > 2 ? FS(TRUNCATE) : FS(REFER)) - 1;
	const struct landlock_ruleset_attr handled = {known & (only_writes ? WRITING : UINT64_MAX)};
	int rc = 0;

	/* The first version forbids moving a file to another directory. */
	if (abi < 2)
		return 0;
	_cleanup_close_ int ruleset = (int)syscall(SYS_landlock_create_ruleset, &handled, sizeof(handled), 0);
	for (size_t i = 0; ruleset >= 0 && rc == 0 && i < n; i++)
		rc = add_landlock_rule(ruleset, handled.handled_access_fs, &paths[i], err);
	if (rc == 0 && (ruleset < 0 || syscall(SYS_landlock_restrict_self, ruleset, 0) < 0))
		return sandbox__fail("apply", "Landlock", err);
	return rc;
}
