#include "agent/daemon/domain/domain_shares.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_call.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/spawn.h"
#include "hypervisor/qemu/pidfile.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_components.h"
#include "lib/spec/shares.h"

#define POLL_MS 2000

/* ---- which directories ---- */

/* A guest's root can make programs that are setuid root. Other users of the host must not be able to run them. */
static bool is_share_root_only_or_nosuid(int allowed, int directory)
{
	struct statvfs fs;
	struct stat st;

	return (fstat(allowed, &st) == 0 && st.st_uid == 0 && !(st.st_mode & (S_IXGRP | S_IXOTH))) ||
	       (fstatvfs(directory, &fs) == 0 && (fs.f_flag & ST_NOSUID));
}

/* Follows no link: the guest of a directory above may have made it. Returns a descriptor. */
static int open_shared_dir_no_symlinks(const char *allowed, const char *rest, bool readonly, struct err *err)
{
	struct open_how how = {.flags = O_PATH | O_DIRECTORY | O_CLOEXEC,
			       .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
	_cleanup_close_ int above = open(allowed, (int)how.flags);
	int fd = above < 0 ? -1 : (int)syscall(SYS_openat2, above, rest, &how, sizeof(how));

	if (fd < 0 && errno == ELOOP)
		return err_set(err, EACCES, "its path has a symbolic link below %s: name the directory itself",
			       allowed);
	if (fd < 0)
		return err_set(err, errno, "%s; it must exist on every host that may run the domain", strerror(errno));
	if (readonly || is_share_root_only_or_nosuid(above, fd))
		return fd;
	close(fd);
	return err_set(err, EACCES,
		       "other users of the host could run what the guest makes setuid root there: 'chown root %s; "
		       "chmod 700 %s', mount it with nosuid, or share it with access=ro",
		       allowed, allowed);
}

static int open_virtiofs_directory(const struct hostconf *conf, const Gantry__Share *share, struct err *err)
{
	for (unsigned i = 0; i < conf->share_directories_count; i++) {
		const char *rest = shares_path_relative_to_dir(conf->share_directories[i], share->path);

		if (rest)
			return open_shared_dir_no_symlinks(conf->share_directories[i], rest, share->readonly, err);
	}
	return err_set(
		err, EACCES,
		"it is not below one of share_directories in the host's host.yaml: add a directory above it there, and "
		"restart gantry-agent");
}

/* ---- the process ---- */

struct server {
	const char *place; /* where the directory is mounted, for this process only */
	bool readonly;
	int directory;
};

/* virtiofsd of QEMU 7.2 has no read-only mode, so the mount has it. It confines itself to that mount, with namespaces
 * and seccomp. The directory is entered first, because unshare() takes the working directory into the new namespace. */
static const char *mount_virtiofs_share(const void *data)
{
	const struct server *s = data;
	struct mount_attr limits = {.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV |
						(s->readonly ? MOUNT_ATTR_RDONLY : 0)};

	if (fchdir(s->directory) < 0 || unshare(CLONE_NEWNS) < 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0 || mount(".", s->place, NULL, MS_BIND, NULL) < 0 ||
	    mount_setattr(AT_FDCWD, s->place, 0, &limits, sizeof(limits)) < 0 || chdir("/") < 0)
		return "mount the share";
	return NULL;
}

/* It listens before the server runs, so that QEMU need not wait. Only root can connect. */
static int listen_on_virtiofs_socket(const char *path)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	unlink(path);
	if (fd < 0 || (fchmod(fd, 0600) == 0 && bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
		       listen(fd, 1) == 0))
		return fd;
	close(fd);
	return -1;
}

static char *virtiofs_share_file_path(const struct domain *d, size_t i, const char *ending)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid);

	return qemu_args_virtiofsd_file_path(run_dir, i, ending);
}

static int start_virtiofs_share(const struct domain *d, size_t i, int log, struct err *err)
{
	_cleanup_free_ char *place = virtiofs_share_file_path(d, i, ""),
			    *socket_path = virtiofs_share_file_path(d, i, ".sock"),
			    *pid_path = virtiofs_share_file_path(d, i, ".pid"),
			    *source = str_printf("source=%s", place);
	_cleanup_close_ int directory = open_virtiofs_directory(&d->host->conf, d->spec->shares[i], err), socket = -1;
	pid_t pid = 0;

	if (directory < 0)
		return directory;
	if ((mkdir(place, 0700) < 0 && errno != EEXIST) || (socket = listen_on_virtiofs_socket(socket_path)) < 0)
		return err_set(err, errno, "cannot prepare for virtiofsd: %s", strerror(errno));
	const struct server server = {.place = place, .readonly = d->spec->shares[i]->readonly, .directory = directory};
	const char *program = qemu_components_virtiofsd_path();
	/* Otherwise a destination with another directory at this path would serve that one's files. */
	const char *verify = qemu_components_virtiofsd_migrates() ? "--migration-verify-handles" : NULL;
	const struct spawn_options options = {
		.argv = (const char *[]){program, "--fd=0", "-o", source, "-o", "modcaps=-mknod:-setfcap", verify,
					 NULL},
		.env = (const char *[]){NULL},
		SPAWN_FDS(socket, log, log),
		.daemon = true,
		.setup = mount_virtiofs_share,
		.setup_data = &server,
	};
	int rc = spawn_start(&options, &pid, err);
	if (rc < 0)
		return rc;
	rc = pidfile_write(pid_path, pid, err);
	if (rc < 0)
		kill(pid, SIGKILL);
	return rc;
}

int domain_shares_start_virtiofsd(struct domain *d, int log, struct err *err)
{
	for (size_t i = 0; i < d->spec->n_shares; i++) {
		int rc = shares_validate_virtiofs_dir(d->spec, i, err);

		if (rc == 0)
			rc = start_virtiofs_share(d, i, log, err);
		if (rc < 0)
			return err_prefix(err, rc, "domain '%s': share '%.200s' on host '%s'", d->name,
					  d->spec->shares[i]->path, d->host->conf.name);
	}
	return 0;
}

/* Returns a pidfd, or -1 if it does not run. */
static int find_virtiofsd(const struct domain *d, size_t i)
{
	_cleanup_free_ char *path = virtiofs_share_file_path(d, i, ".pid");
	int pidfd;
	pid_t pid;

	return pidfile_find_process(path, &pid, &pidfd, NULL) == 0 ? pidfd : -1;
}

void domain_shares_stop_virtiofsd(const struct domain *d)
{
	for (size_t i = 0; d->spec && i < d->spec->n_shares; i++) {
		_cleanup_free_ char *place = virtiofs_share_file_path(d, i, "");
		_cleanup_close_ int pidfd = find_virtiofsd(d, i);

		if (pidfd >= 0)
			syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, NULL, 0);
		rmdir(place);
	}
}

/* ---- migration ---- */

struct flush {
	uv_work_t work;
	struct domain_call *call;
	char *paths[LIMIT_DOMAIN_SHARES];
	size_t n_paths;
	int rc;
	struct err err;
};

static void flush_shares_on_thread(uv_work_t *work)
{
	struct flush *f = work->data;

	for (size_t i = 0; i < f->n_paths && f->rc == 0; i++) {
		_cleanup_close_ int fd = open(f->paths[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);

		if (fd < 0 || syncfs(fd) < 0)
			f->rc = err_set(&f->err, errno, "cannot write back the shared directory %s: %s", f->paths[i],
					strerror(errno));
	}
}

static void on_shares_flushed(uv_work_t *work, int status)
{
	_cleanup_free_ struct flush *f = work->data;

	domain_call_run_callback(f->call, f->rc, &f->err);
	for (size_t i = 0; i < f->n_paths; i++)
		free(f->paths[i]);
}

void domain_shares_flush(struct domain *d, storage_cb cb)
{
	struct flush *f = mem_alloc(sizeof(*f));

	*f = (struct flush){.work.data = f, .call = domain_call_new_async(d, JOB_NONE, cb)};
	for (size_t i = 0; i < d->spec->n_shares && i < LIMIT_DOMAIN_SHARES; i++)
		if (!d->spec->shares[i]->readonly)
			f->paths[f->n_paths++] = str_dup(d->spec->shares[i]->path);
	uv_queue_work(d->host->loop, &f->work, flush_shares_on_thread, on_shares_flushed);
}

/* ---- while the guest runs ---- */

struct shares {
	uint64_t check_ms;
};

DOMAIN_PART_DATA(struct shares, shares_of, domain_shares)

/* A new virtiofsd would not know the guest's open files. */
static void detect_virtiofsd_exit(struct domain *d)
{
	struct shares *s = shares_of(d);
	_cleanup_free_ char *fault = NULL;

	if (d->life.actual != ACTUAL_RUNNING || host_now_ms(d->host) < s->check_ms)
		return;
	s->check_ms = host_now_ms(d->host) + POLL_MS;
	for (size_t i = 0; !fault && i < d->spec->n_shares; i++) {
		_cleanup_close_ int pidfd = find_virtiofsd(d, i);

		if (pidfd < 0)
			fault = str_printf("virtiofsd of share %s has exited, so the guest's access to the share hangs",
					   d->spec->shares[i]->tag);
	}
	if (d->spec->n_shares)
		domain_condition_set(d, CONDITION(DOMAIN_SHARE_LOST), fault);
}

const struct domain_part domain_shares_part = {.size = sizeof(struct shares), .reconcile = detect_virtiofsd_exit};
