#include "agent/daemon/guest/core_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_call.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/log.h"

#define CORE_FD "gantry-core"
#define FREE_SHARE 20 /* one part in this many of the disk stays free */

struct core_file {
	core_file_cb cb; /* NULL: no core is being written */
	void *data;
	struct domain_call *call;
};

bool core_file_is_written(const struct domain *d)
{
	return ((struct core_file *)d->parts[PART_core_file])->cb;
}

/* ---- the file ---- */

static uint64_t core_file_used(const char *folder)
{
	DIR *dir = opendir(folder);
	struct dirent *e;
	uint64_t bytes = 0;
	struct stat st;

	while (dir && (e = readdir(dir)))
		if (fstatat(dirfd(dir), e->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode))
			bytes += (uint64_t)st.st_size;
	if (dir)
		closedir(dir);
	return bytes;
}

static int core_file_check_room(const struct domain *d, struct err *err)
{
	const char *folder = d->host->conf.core_folder;
	uint64_t limit = (uint64_t)d->host->conf.core_limit_mib << 20, used = core_file_used(folder),
		 needed = d->spec->memory_bytes;
	struct statvfs fs;

	if (used + needed > limit)
		return err_set(
			err, EFBIG,
			"%s has %" PRIu64 " MiB of cores, and %" PRIu64
			" more would exceed the limit of %u MiB: delete some, or raise core_limit_mib in host.yaml",
			folder, used >> 20, needed >> 20, d->host->conf.core_limit_mib);
	if (statvfs(folder, &fs) == 0 &&
	    (uint64_t)fs.f_bavail * fs.f_frsize < needed + (uint64_t)fs.f_blocks * fs.f_frsize / FREE_SHARE)
		return err_set(err, ENOSPC, "%s has no room for a core of %" PRIu64 " MiB", folder, needed >> 20);
	return 0;
}

int core_file_create(const struct domain *d, int *ret_fd, char **ret_path, struct err *err)
{
	const char *folder = d->host->conf.core_folder;
	_cleanup_free_ char *path = NULL;
	time_t now = time(NULL);
	char stamp[32] = "";
	struct tm tm;
	int fd, rc = path_make_dirs(folder, 0700, err);

	if (rc == 0)
		rc = core_file_check_room(d, err);
	if (rc < 0)
		return rc;
	if (gmtime_r(&now, &tm))
		strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ", &tm);
	path = str_printf("%s/%s-%s.core%s", folder, d->name, stamp, !ret_path ? ".part" : "");
	fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_set(err, errno, "%s cannot be created: %s", path, strerror(errno));
	if (ret_path)
		*ret_path = TAKE_PTR(path);
	else
		unlink(path);
	*ret_fd = fd;
	return 0;
}

/* ---- QEMU's part ---- */

static void core_file_end(struct domain *d, int rc, const struct err *err)
{
	struct core_file *now = d->parts[PART_core_file], core = *now;

	if (!core.cb)
		return;
	*now = (struct core_file){0};
	domain_call_end(core.call);
	core.cb(core.data, rc, err);
}

static void core_file_begun(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		core_file_end(d, rc, err);
}

static void core_file_handed(void *data, int rc, json_t *ret, const struct err *err)
{
	struct domain *d = data;
	struct err lost;

	if (rc < 0) {
		core_file_end(d, rc, err);
		return;
	}
	/* Detached: QEMU still answers, and can be ended, during the minutes that this may take. */
	rc = domain_ask(d, "dump-guest-memory",
			json_pack("{s:b, s:s, s:b}", "paging", 0, "protocol", "fd:" CORE_FD, "detach", 1),
			core_file_begun);
	if (rc < 0)
		core_file_end(d, rc, (err_set(&lost, -rc, "QEMU does not answer"), &lost));
}

int core_file_write(struct domain *d, int fd, core_file_cb cb, void *data, struct err *err)
{
	int rc;

	if (core_file_is_written(d))
		return err_set(err, EBUSY, "domain '%s': a core of its memory is being written already", d->name);
	if (!domain_qmp(d))
		return err_set(err, ENOTCONN, "domain '%s': its QEMU does not answer", d->name);
	rc = domain_job_execute_fd(d, JOB_NONE, "getfd", json_pack("{s:s}", "fdname", CORE_FD), fd, core_file_handed);
	if (rc < 0)
		return err_set(err, -rc, "domain '%s': its QEMU takes no file: %s", d->name, strerror(-rc));
	*(struct core_file *)d->parts[PART_core_file] =
		(struct core_file){.cb = cb, .data = data, .call = domain_call_new(d, JOB_NONE, NULL)};
	return 0;
}

static void on_completed(struct domain *d, json_t *event_data)
{
	const char *status = json_string_value(json_object_get(json_object_get(event_data, "result"), "status"));
	const char *why = json_string_value(json_object_get(event_data, "error"));
	struct err err;

	if (status && strcmp(status, "completed") == 0)
		core_file_end(d, 0, NULL);
	else
		core_file_end(
			d, -EIO,
			(err_set(&err, EIO, "QEMU could not write the core: %s", why ? why : "no reason given"), &err));
}

void core_file_lost(struct domain *d, const char *why)
{
	struct err err;

	err_set(&err, ECONNRESET, "%s while the core was written", why);
	core_file_end(d, -ECONNRESET, &err);
}

const struct domain_part core_file_part = {
	.size = sizeof(struct core_file), .events = (const struct qemu_event[]){{"DUMP_COMPLETED", on_completed}, {0}}};
