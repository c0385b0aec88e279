#include "agent/daemon/guest/core_dump.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/job_slot.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"

#define CORE_FD "gantry-core"
#define FREE_SHARE 20 /* one part in this many of the disk stays free */

struct core_file {
	core_file_cb cb; /* NULL: no core is being written */
	void *data;
	struct domain_call *call;
	bool ready; /* QEMU has the file, but not the command */
};

bool core_dump_is_in_progress(const struct domain *d)
{
	return ((struct core_file *)d->parts[PART_core_file])->cb;
}

/* ---- the file ---- */

static uint64_t core_dump_dir_used_bytes(const char *directory)
{
	DIR *dir = opendir(directory);
	struct dirent *e;
	uint64_t bytes = 0;
	struct stat st;

	while (dir && (e = readdir(dir)))
		if (fstatat(dirfd(dir), e->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode))
			bytes += (uint64_t)MAX(st.st_size, st.st_blocks * S_BLKSIZE);
	if (dir)
		closedir(dir);
	return bytes;
}

static int core_dump_check_space(const struct domain *d, struct err *err)
{
	const char *directory = d->host->conf.core_directory;
	uint64_t limit = (uint64_t)d->host->conf.core_limit_mib << 20, used = core_dump_dir_used_bytes(directory),
		 needed = d->spec->memory_bytes;
	struct statvfs fs;

	if (used + needed > limit)
		return err_set(
			err, EFBIG,
			"%s has %" PRIu64 " MiB of cores, and %" PRIu64
			" more would exceed the limit of %u MiB: delete some, or raise core_limit_mib in host.yaml",
			directory, used >> 20, needed >> 20, d->host->conf.core_limit_mib);
	if (statvfs(directory, &fs) == 0 &&
	    (uint64_t)fs.f_bavail * fs.f_frsize < needed + (uint64_t)fs.f_blocks * fs.f_frsize / FREE_SHARE)
		return err_set(err, ENOSPC, "%s has no space for a core of %" PRIu64 " MiB", directory, needed >> 20);
	return 0;
}

/* A guest that crashes again and again must not use up the space of all others. */
static void remove_oldest_cores(const struct domain *d)
{
	_cleanup_free_ char *pattern =
		str_printf("%s/%u-%s-*.core", d->host->conf.core_directory, domain_cluster_id(d), d->uuid);
	glob_t cores = {0};

	if (glob(pattern, 0, NULL, &cores) == 0)
		for (size_t i = 0; i + LIMIT_DOMAIN_CORES <= cores.gl_pathc; i++)
			unlink(cores.gl_pathv[i]);
	globfree(&cores);
}

int core_dump_create_file(const struct domain *d, int *ret_fd, char **ret_path, struct err *err)
{
	const char *directory = d->host->conf.core_directory;
	_cleanup_free_ char *path = NULL;
	time_t now = time(NULL);
	char stamp[32] = "";
	struct tm tm;
	int fd, rc = path_make_dirs(directory, 0700, err);

	if (ret_path)
		remove_oldest_cores(d);
	if (rc == 0)
		rc = core_dump_check_space(d, err);
	if (rc < 0)
		return rc;
	if (gmtime_r(&now, &tm))
		strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ", &tm);
	path = str_printf("%s/%u-%s-%s.core%s", directory, domain_cluster_id(d), d->uuid, stamp,
			  !ret_path ? ".part" : "");
	fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_set(err, errno, "%s cannot be created: %s", path, strerror(errno));
	/* The next check of the space has to see this core, although it is not written yet. */
	if (fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)d->spec->memory_bytes) < 0)
		log_debug("%s: no space is reserved: %s", path, strerror(errno));
	if (ret_path)
		*ret_path = TAKE_PTR(path);
	else
		unlink(path);
	*ret_fd = fd;
	return 0;
}

/* ---- QEMU's part ---- */

static void core_dump_finish(struct domain *d, int rc, const struct err *err)
{
	struct core_file *now = d->parts[PART_core_file], core = *now;

	if (!core.cb)
		return;
	*now = (struct core_file){0};
	domain_call_end_async(core.call);
	core.cb(core.data, rc, err);
}

static void core_dump_on_started(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		core_dump_finish(d, rc, err);
}

/* QEMU refuses a dump while it migrates. The save of a guest that has ended fails, so the wait is short. */
static void core_dump_start_if_ready(struct domain *d)
{
	struct core_file *core = d->parts[PART_core_file];
	struct err lost;
	int rc;

	if (!core->ready || domain_job_is_active(d, JOB_SAVE))
		return;
	core->ready = false;
	/* Detached: QEMU still answers, and can be ended, during the minutes that this may take. */
	rc = domain_qmp_execute(d, "dump-guest-memory",
				json_pack("{s:b, s:s, s:b}", "paging", 0, "protocol", "fd:" CORE_FD, "detach", 1),
				core_dump_on_started);
	if (rc < 0)
		core_dump_finish(d, rc, (err_set(&lost, -rc, "QEMU does not answer"), &lost));
}

static void core_dump_on_fd_passed(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct core_file *core = d->parts[PART_core_file];

	if (rc < 0)
		core_dump_finish(d, rc, err);
	core->ready = core_dump_is_in_progress(d);
	core_dump_start_if_ready(d);
}

int core_dump_write(struct domain *d, int fd, core_file_cb cb, void *data, struct err *err)
{
	int rc;

	if (core_dump_is_in_progress(d))
		return err_set(err, EBUSY, "domain '%s': a core of its memory is being written already", d->name);
	if (!domain_qmp(d))
		return err_set(err, ENOTCONN, "domain '%s': its QEMU does not answer", d->name);
	rc = domain_job_send_qmp_fd(d, JOB_NONE, "getfd", json_pack("{s:s}", "fdname", CORE_FD), fd,
				    core_dump_on_fd_passed);
	if (rc < 0)
		return err_set(err, -rc, "domain '%s': its QEMU takes no file: %s", d->name, strerror(-rc));
	*(struct core_file *)d->parts[PART_core_file] =
		(struct core_file){.cb = cb, .data = data, .call = domain_call_new_async(d, JOB_NONE, NULL)};
	return 0;
}

static void on_core_dump_completed(struct domain *d, json_t *event_data)
{
	const char *status = json_string_value(json_object_get(json_object_get(event_data, "result"), "status"));
	const char *why = json_string_value(json_object_get(event_data, "error"));
	struct err err;

	if (status && strcmp(status, "completed") == 0)
		core_dump_finish(d, 0, NULL);
	else
		core_dump_finish(
			d, -EIO,
			(err_set(&err, EIO, "QEMU could not write the core: %s", why ? why : "no reason given"), &err));
}

void core_dump_on_qemu_lost(struct domain *d, const char *why)
{
	struct err err;

	err_set(&err, ECONNRESET, "%s while the core was written", why);
	core_dump_finish(d, -ECONNRESET, &err);
}

const struct domain_part core_file_part = {
	.size = sizeof(struct core_file),
	.reconcile = core_dump_start_if_ready,
	.events = (const struct qemu_event[]){{"DUMP_COMPLETED", on_core_dump_completed}, {0}}};
