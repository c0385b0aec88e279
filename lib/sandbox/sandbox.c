#include "lib/sandbox/sandbox.h"

#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/securebits.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/sandbox/sandbox_internal.h"

#define INPUT "/proc/self/fd/0"

/* ---- files ---- */

static bool is_input_writable(void)
{
	return (fcntl(STDIN_FILENO, F_GETFL) & O_ACCMODE) != O_RDONLY;
}

#define PATHS(b) (const struct sandbox_path *)(b)->data, (b)->len / sizeof(struct sandbox_path)

/* A read-only mount protects neither a device, nor a file that is opened again through /proc. Landlock does. */
static int enter_mount_namespace(struct buf *paths, struct err *err)
{
	const struct sandbox_path own[] = {{SANDBOX_TMP, true}, {INPUT, is_input_writable()}};
	int rc = sandbox__replace_root(PATHS(paths), err);

	buf_append(paths, own, sizeof(own));
	return rc ?: sandbox__apply_landlock(PATHS(paths), true, err);
}

static int restrict_files(const struct sandbox *s, struct err *err)
{
	static const struct sandbox_path libraries[] = {{"/usr"},
							{"/bin"},
							{"/sbin"},
							{"/lib"},
							{"/lib64"},
							{"/etc/ld.so.cache"},
							{"/etc/alternatives"},
							{"/dev/null", true},
							{"/dev/urandom"}};
	static const struct sandbox_path network[] = {
		{"/etc/hosts"},	    {"/etc/resolv.conf"}, {"/etc/nsswitch.conf"},  {"/etc/services"},
		{"/etc/protocols"}, {"/etc/ssl/certs"},	  {"/etc/ssl/openssl.cnf"}};
	struct buf all = {0};
	int rc;

	if (s->flags & SANDBOX_LIBRARIES)
		buf_append(&all, libraries, sizeof(libraries));
	if (s->flags & SANDBOX_NETWORK)
		buf_append(&all, network, sizeof(network));
	if (s->flags & SANDBOX_LANDLOCK)
		buf_append(&all, &(struct sandbox_path){"/proc/self"}, sizeof(struct sandbox_path));
	if (s->n_paths)
		buf_append(&all, s->paths, s->n_paths * sizeof(*s->paths));
	rc = s->flags & SANDBOX_LANDLOCK ? sandbox__apply_landlock(PATHS(&all), false, err)
					 : enter_mount_namespace(&all, err);
	buf_free(&all);
	return rc;
}

static bool is_access_denied(const char *path, bool writable)
{
	return faccessat(AT_FDCWD, path, writable ? R_OK | W_OK : R_OK, AT_EACCESS) < 0 &&
	       (errno == EACCES || errno == EPERM);
}

/* ---- the user ---- */

static int set_user_and_group(uid_t id, bool opens_as_root, struct err *err)
{
	if (setresgid(id, id, id) < 0 || setresuid(id, id, id) < 0)
		return sandbox__fail("change", "its user", err);
	if (opens_as_root) {
		setfsuid(0);
		setfsgid(0);
	}
	return 0;
}

/* Tries the files as the user and group *id, and sets it to 0 if one is denied: a file server knows nothing of
 * capabilities, and FUSE by default serves only the IDs that have mounted it. Programs open an image on their standard
 * input again, by its name. */
static int keep_root_if_files_need_it(const struct sandbox *s, uid_t *id, struct err *err)
{
	struct stat input;
	const bool has_image = fstat(STDIN_FILENO, &input) == 0 && S_ISREG(input.st_mode);
	int rc = set_user_and_group(*id, s->flags & SANDBOX_LANDLOCK, err);
	bool denied = has_image && is_access_denied(INPUT, is_input_writable());

	for (size_t i = 0; !denied && i < s->n_paths; i++)
		denied = is_access_denied(s->paths[i].path, s->paths[i].writable);
	if (denied)
		*id = 0;
	return rc ?: set_user_and_group(0, false, err);
}

/* The first process of a new PID namespace still has its parent's /proc. */
static uid_t choose_sandbox_uid(void)
{
	char pid[16] = "";

	return SANDBOX_UID_FIRST + (uid_t)(readlink("/proc/self", pid, sizeof(pid) - 1) > 0 ? atoi(pid) : getpid());
}

static int keep_only_capabilities(uint32_t kept, struct err *err)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{kept, kept, kept}};

	if (syscall(SYS_capset, &header, sets) < 0)
		return sandbox__fail("drop", "its capabilities", err);
	for (int cap = 0; cap < 32; cap++)
		if (kept >> cap & 1 && prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, cap, 0, 0) < 0)
			return sandbox__fail("pass on", "its capabilities", err);
	return 0;
}

static int confine_root(const struct sandbox *s, struct err *err)
{
	const bool landlock = s->flags & SANDBOX_LANDLOCK;
	uid_t id = choose_sandbox_uid();
	const bool opens_files = !landlock || s->n_paths;
	int rc;

	/* From here on the capabilities do not depend on the user. */
	if (prctl(PR_SET_SECUREBITS, SECBIT_NOROOT | SECBIT_NO_SETUID_FIXUP) < 0 || setgroups(0, NULL) < 0)
		return sandbox__fail("leave", "its groups", err);
	rc = keep_root_if_files_need_it(s, &id, err);
	if (rc < 0)
		return rc;
	/* Abstract sockets belong to the network namespace. */
	if (s->flags & SANDBOX_UNIX_SOCKETS && !(s->flags & SANDBOX_NETWORK) && unshare(CLONE_NEWNET) < 0)
		return sandbox__fail("create", "a network namespace", err);
	rc = restrict_files(s, err);
	if (rc < 0)
		return rc;
	if (s->output && symlink(INPUT, s->output) < 0)
		return sandbox__fail("create", s->output, err);
	rc = set_user_and_group(id, landlock && opens_files, err);
	if (rc < 0)
		return rc;
	return keep_only_capabilities((opens_files ? 1u << CAP_DAC_OVERRIDE : 0) |
					      (s->flags & SANDBOX_NFS_CLIENT ? 1u << CAP_NET_BIND_SERVICE : 0),
				      err);
}

int sandbox_enter(const struct sandbox *s, struct err *err)
{
	const pid_t parent = getppid();
	const bool root = geteuid() == 0;
	int death_signal = 0, rc;

	if ((s->flags & SANDBOX_LANDLOCK && s->flags & SANDBOX_UNIX_SOCKETS) ||
	    (s->flags & SANDBOX_CHILDREN && root && getpid() != 1))
		return err_set(err, EINVAL, "a sandbox with these permissions would not confine its process");
	if (unshare(CLONE_THREAD) < 0 && errno == EINVAL)
		return err_set(err, EINVAL, "a process with threads cannot enter a sandbox");
	if (prctl(PR_GET_PDEATHSIG, &death_signal) < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
		return sandbox__fail("give up", "privileges", err);
	rc = root ? confine_root(s, err) : 0;
	if (rc < 0)
		return rc;
	/* A change of the user clears this setting. */
	if (death_signal && (prctl(PR_SET_PDEATHSIG, death_signal) < 0 || getppid() != parent))
		return err_set(err, ESRCH, "the parent of the sandbox has ended");
	return sandbox__filter_system_calls(root ? s->flags : s->flags & ~SANDBOX_NFS_CLIENT, setfsuid((uid_t)-1) == 0,
					    err);
}

/* ---- the programs ---- */

char *sandbox_output_path(const char *path, const char *name)
{
	return geteuid() == 0 ? str_printf(SANDBOX_TMP "/%s", basename(*name ? name : path)) : str_dup(path);
}

/* Tests run programs of a build directory, which is not in PATH. BUILD_ROOT is empty in a build without tests. */
static bool runs_from_build_directory(void)
{
	char self[PATH_MAX] = "";

	return *BUILD_ROOT && readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 &&
	       strncmp(self, BUILD_ROOT "/", strlen(BUILD_ROOT "/")) == 0;
}

const char *sandbox_program(void)
{
	return runs_from_build_directory() ? BUILD_ROOT "/lib/sandbox/gantry-sandbox" : "gantry-sandbox";
}

char *sandbox_find_program(const char *built)
{
	return runs_from_build_directory() ? str_printf("%s/%s", BUILD_ROOT, built) : str_dup(basename(built));
}
