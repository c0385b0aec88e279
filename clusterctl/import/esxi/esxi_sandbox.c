/* Runs the programs that read a guest's disks. Each gets a user without rights and namespaces of its own. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "clusterctl/import/esxi/esxi_internal.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/paths.h"
#include "lib/base/spawn.h"

#define OUTPUT_BYTES (256u << 10)
#define POLL_MS 200
#define DRIVERS "/tmp/virtio-win"
#define VARIABLES_MAX 10

struct sandbox {
	const char *environment[VARIABLES_MAX];
	const char *directory, *drivers; /* drivers: NULL: none */
};

/* ---- the child ---- */

/* The directories above both may be closed to the sandbox's user. */
static const char *setup_conversion_sandbox(const void *data)
{
	const struct sandbox *s = data;
	int drivers = s->drivers ? open(s->drivers, O_PATH | O_CLOEXEC) : -1;
	char path[32];
	struct stat st;

	umask(022);
	if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
		return "separate the mounts";
	if (mount("proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL) < 0)
		return "mount /proc";
	if (mount(s->directory, ESXI_SANDBOX, NULL, MS_BIND, NULL) < 0)
		return "mount the work directory";
	if (mount("tmpfs", "/tmp", "tmpfs", MS_NOSUID | MS_NODEV, "size=1G") < 0)
		return "mount /tmp";
	/* The host's services listen there, and a namespace for the network does not hide their sockets. */
	if (mount("tmpfs", "/run", "tmpfs", MS_RDONLY, NULL) < 0)
		return "hide /run";
	if (chdir(ESXI_SANDBOX) < 0)
		return "enter the work directory";
	if (!s->drivers)
		return NULL;
	if (fstat(drivers, &st) < 0)
		return "open virtio-win";
	if ((S_ISDIR(st.st_mode) ? mkdir(DRIVERS, 0755) : mknod(DRIVERS, S_IFREG | 0644, 0)) < 0)
		return "create " DRIVERS;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", drivers);
	if (mount(path, DRIVERS, NULL, MS_BIND, NULL) < 0)
		return "mount virtio-win";
	return NULL;
}

/* ---- the parent ---- */

/* /dev/kvm can exist and yet not work. */
static bool host_uses_tcg(void)
{
	struct hostconf conf;

	if (hostconf_read(PATH_HOST_CONFIG, &conf, NULL) < 0)
		return false;
	bool tcg = strcmp(conf.accel, "tcg") == 0;
	hostconf_free(&conf);
	return tcg;
}

static void set_sandbox_environment(struct sandbox *s)
{
	static const char *const kept[] = {"PATH=", "VIRT_TOOLS_DATA_DIR="};
	const char **next = s->environment;

	*next++ = "LC_ALL=C";
	*next++ = "HOME=/tmp";
	*next++ = "TMPDIR=" ESXI_SANDBOX "/cache";
	*next++ = "LIBGUESTFS_BACKEND=direct";
	*next++ = "LIBGUESTFS_CACHEDIR=" ESXI_SANDBOX "/cache";
	if (host_uses_tcg())
		*next++ = "LIBGUESTFS_BACKEND_SETTINGS=force_tcg";
	if (s->drivers)
		*next++ = "VIRTIO_WIN=" DRIVERS;
	for (size_t i = 0; i < ARRAY_SIZE(kept); i++) {
		char **variable = environ;
		while (*variable && strncmp(*variable, kept[i], strlen(kept[i])) != 0)
			variable++;
		if (*variable)
			*next++ = *variable;
	}
}

/* Keeps the end of the output, without what a guest could use to control the terminal. */
static int collect_sandbox_output(struct esxi_job *job, int fd, struct buf *out)
{
	int rc = 0;

	while ((rc = esxi__check_interrupt(job)) == 0) {
		if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, POLL_MS) <= 0)
			continue;
		uint8_t *data = buf_reserve(out, BUFSIZ);
		ssize_t n = read(fd, data, BUFSIZ);
		if (n <= 0)
			break;
		for (ssize_t i = 0; i < n; i++)
			data[i] = data[i] == '\n' || (data[i] >= ' ' && data[i] <= '~') ? data[i] : '?';
		out->len += (size_t)n;
		if (out->len > OUTPUT_BYTES)
			buf_consume(out, out->len - OUTPUT_BYTES);
	}
	return rc;
}

static int fail_sandboxed_program(struct esxi_job *job, const char *program, const char *output, const char *log)
{
	const char *error = strstr(output, "error: "), *why = error ? error + strlen("error: ") : output;
	int len = (int)strcspn(why, "\n");

	return err_set_status(job->err, EIO, STATUS(FAILED), "%s has failed: %.*s; see %s", program,
			      len < 250 ? len : 250, why, log);
}

/* The program is the first process of its namespace: all others end with it. It holds the job's lock until then. */
static int start_sandboxed_program(struct esxi_job *job, const char *const *argv, int output, pid_t *ret)
{
	_cleanup_free_ char *directory = esxi__path_in_work_dir(job, "guest");
	struct sandbox s = {.directory = directory,
			    .drivers = *job->request->virtio_win ? job->request->virtio_win : NULL};
	struct stat kvm;
	const struct spawn_user user = {ESXI_UID, ESXI_UID, stat("/dev/kvm", &kvm) == 0 ? kvm.st_gid : 0};
	const struct spawn_options options = {
		.argv = argv,
		.env = s.environment,
		SPAWN_FDS(SPAWN_DEV_NULL, output, output, job->lock),
		.new_session = true,
		.namespaces = CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET | CLONE_NEWIPC,
		.user = &user,
		.no_new_privileges = true,
		.parent_death_signal = SIGKILL,
		.setup = setup_conversion_sandbox,
		.setup_data = &s,
	};
	struct err err;

	set_sandbox_environment(&s);
	if (spawn_start(&options, ret, &err) < 0)
		return err_set_status(job->err, EIO, STATUS(FAILED), "%s", err.text);
	return 0;
}

int esxi__run_sandboxed(struct esxi_job *job, const char *const *argv, struct buf *output)
{
	_cleanup_free_ char *log = esxi__path_in_work_dir(job, "programs.log");
	struct buf own = {0}, *out = output ?: &own;
	int ends[2], status = 0;
	pid_t pid = 0;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return esxi__fail_with_errno(job, "start", argv[0]);
	int rc = start_sandboxed_program(job, argv, ends[1], &pid);
	close(ends[1]);
	rc = rc ?: collect_sandbox_output(job, ends[0], out);
	close(ends[0]);
	while (rc == 0 && waitpid(pid, &status, WNOHANG) == 0)
		rc = esxi__sleep(job, 0, job->err);
	if (rc < 0 && pid > 0 && kill(pid, SIGKILL) == 0)
		spawn_wait(pid);
	if (out->len > 0)
		atomic_file_write(log, out->data, out->len, 0600, NULL);
	if (rc == 0 && status != 0)
		rc = fail_sandboxed_program(job, argv[0], buf_str(out), log);
	buf_free(&own);
	return rc;
}

int esxi__run_tool_on_disk_copy(struct esxi_job *job, size_t i, const char *const *argv)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "guest/" ESXI_COPY, i);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || fchown(fd, ESXI_UID, ESXI_UID) < 0)
		return esxi__fail_with_errno(job, "hand over", path);
	int rc = esxi__run_sandboxed(job, argv, NULL);
	if (fchown(fd, 0, 0) < 0 || fchmod(fd, 0644) < 0 || fsync(fd) < 0)
		return rc ?: esxi__fail_with_errno(job, "write", path);
	return rc;
}
