/* The work directory of an import, the state from which an interrupted one continues, and its progress. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "lib/base/paths.h"
#include "lib/cluster/pool_kind.h"
#include "clusterctl/import/esxi/esxi_internal.h"
#include "clusterctl/import/file_target.h"
#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"

#define POLL_MS 200
#define LOCK_TRIES 25 /* the children of a killed import need a moment to end */
#define OPEN_DIRECTORIES 16

int esxi__sleep(void *data, uint32_t ms, struct err *err)
{
	struct esxi_job *job = data;

	return import_job_sleep(job->task, ms);
}

int esxi__check_interrupt(struct esxi_job *job)
{
	if (clock_monotonic_ms() - job->polled_ms < POLL_MS)
		return 0;
	job->polled_ms = clock_monotonic_ms();
	return esxi__sleep(job, 0, job->err);
}

int esxi__fail_with_errno(struct esxi_job *job, const char *what, const char *path)
{
	return err_set_status(job->err, errno, STATUS(FAILED), "cannot %s %s: %s", what, path, strerror(errno));
}

/* ---- the state ---- */

char *esxi__path_in_work_dir(const struct esxi_job *job, const char *fmt, ...)
{
	char name[NAME_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(name, sizeof(name), fmt, args);
	va_end(args);
	return str_printf("%s/%s", job->directory, name);
}

void esxi__reset_import_state(struct esxi_job *job, size_t n)
{
	for (size_t i = 0; i < job->n_copies; i++)
		free(job->copies[i].chain);
	free(job->copies);
	job->copies = n > 0 ? mem_alloc(n * sizeof(*job->copies)) : NULL;
	job->n_copies = n;
	for (size_t i = 0; i < n; i++)
		job->copies[i].chain = str_dup("");
	job->stage = ESXI_COPYING;
	job->converted = false;
}

int esxi__save_import_state(struct esxi_job *job)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "state.json"), *text = NULL;
	json_t *disks = json_array();

	for (const struct esxi_copy *c = job->copies; c < job->copies + job->n_copies; c++)
		json_array_append_new(disks, json_pack("{s:s, s:i, s:I, s:b}", "chain", c->chain, "done", (int)c->done,
						       "offset", (json_int_t)c->offset, "volume", c->volume));
	json_t *state = json_pack("{s:s, s:i, s:b, s:O, s:O, s:o}", "uuid", job->source.spec->uuid, "stage",
				  (int)job->stage, "converted", job->converted, "snapshots", job->snapshots,
				  "addresses", job->addresses, "disks", disks);
	text = json_dumps(state, JSON_INDENT(1));
	json_decref(state);
	return atomic_file_write(path, text, strlen(text), 0600, job->err);
}

static bool esxi_import_state_from_json(struct esxi_job *job, json_t *state, const char **ret_uuid)
{
	json_t *disks, *disk, *snapshots, *addresses;
	int stage, converted;
	size_t i;

	if (json_unpack(state, "{s:s, s:i, s:b, s:o, s:o, s:o}", "uuid", ret_uuid, "stage", &stage, "converted",
			&converted, "snapshots", &snapshots, "addresses", &addresses, "disks", &disks) < 0)
		return false;
	esxi__reset_import_state(job, json_array_size(disks));
	job->stage = (enum esxi_stage)stage;
	job->converted = converted;
	json_array_extend(job->snapshots, snapshots);
	json_object_update(job->addresses, addresses);
	json_array_foreach (disks, i, disk) {
		const char *chain;
		json_int_t offset;
		int done, volume;
		if (json_unpack(disk, "{s:s, s:i, s:I, s:b}", "chain", &chain, "done", &done, "offset", &offset,
				"volume", &volume) < 0)
			return false;
		free(job->copies[i].chain);
		job->copies[i] = (struct esxi_copy){str_dup(chain), (size_t)done, (uint64_t)offset, volume};
	}
	return true;
}

static int load_esxi_import_state(struct esxi_job *job)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "state.json");
	json_t *state = json_load_file(path, 0, NULL);
	const char *uuid;
	int rc = 0;

	if (!state && access(path, F_OK) < 0)
		return 0;
	if (!state || !esxi_import_state_from_json(job, state, &uuid))
		rc = err_set_status(job->err, EINVAL, STATUS(BAD_DATA), "%s is damaged: delete its directory", path);
	else if (strcmp(uuid, job->source.spec->uuid) != 0)
		rc = err_set_status(job->err, EEXIST, STATUS(EXISTS),
				    "%s has the copy of another machine: delete it, or choose another name with --name",
				    job->directory);
	json_decref(state);
	return rc;
}

/* ---- the directory ---- */

static int lock_esxi_work_directory(struct esxi_job *job)
{
	_cleanup_free_ char *path = esxi__path_in_work_dir(job, "lock");
	struct stat st;
	int rc = 0;

	/* Other users may be able to create names in TMPDIR. */
	if (lstat(job->directory, &st) < 0 || !S_ISDIR(st.st_mode) || st.st_uid != 0 || (st.st_mode & 077))
		return err_set_status(job->err, EPERM, STATUS(PERMISSION),
				      "%s is no directory that only root can use: delete it", job->directory);
	_cleanup_close_ int fd = open(path, O_RDWR | O_CREAT, 0600);
	if (fd < 0)
		return esxi__fail_with_errno(job, "open", path);
	for (int i = 0; rc == 0 && flock(fd, LOCK_EX | LOCK_NB) < 0; i++)
		rc = i < LOCK_TRIES ? esxi__sleep(job, POLL_MS, job->err)
				    : err_set_status(job->err, EBUSY, STATUS(RETRY), "another task is importing %s",
						     job->name);
	if (rc == 0)
		job->lock = TAKE_FD(fd);
	return rc;
}

int esxi__find_and_load_work_dir(struct esxi_job *job)
{
	const Gantry__Pool *pool = view_find_pool(job->model, job->options.pool);
	_cleanup_free_ char *mounted = pool ? pool_kind_mount_point(pool) : NULL;
	struct stat st, above;

	if (mounted && stat(mounted, &st) == 0 && stat(PATH_NFS_MOUNTS, &above) == 0 && st.st_dev != above.st_dev)
		job->pool_directory = str_dup(mounted);
	if (pool && pool->target[0] == '/' && !pool_kind_is_block(pool) && !pool_is_replicated(pool) &&
	    stat(pool->target, &st) == 0 && S_ISDIR(st.st_mode) && access(pool->target, W_OK) == 0)
		job->pool_directory = str_dup(pool->target);
	job->directory =
		str_printf("%s/.gantry-import-%s", job->pool_directory ?: file_target_temp_directory(), job->name);
	if (lstat(job->directory, &st) < 0)
		return 0;
	return lock_esxi_work_directory(job) ?: load_esxi_import_state(job);
}

int esxi__create_work_dir(struct esxi_job *job)
{
	_cleanup_free_ char *guest = esxi__path_in_work_dir(job, "guest");
	int rc = 0;

	if (job->lock < 0)
		rc = mkdir(job->directory, 0700) < 0 ? esxi__fail_with_errno(job, "create", job->directory)
						     : lock_esxi_work_directory(job);
	if (rc == 0 && ((mkdir(guest, 0755) < 0 && errno != EEXIST) || chmod(guest, 0755) < 0))
		rc = esxi__fail_with_errno(job, "create", guest);
	return rc;
}

static int remove_directory_entry(const char *path, const struct stat *st, int type, struct FTW *place)
{
	remove(path);
	return 0;
}

void esxi__remove_directory_tree(const char *directory)
{
	nftw(directory, remove_directory_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}
