/* The plugin of nbdkit that serves a disk of a backup. gantry-backup replaces itself by nbdkit, so this continues the
 * job of gantry-backup: it reports on standard output, and ends when standard input closes. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include "lib/cluster/repository_kind.h"
#include "lib/sandbox/sandbox.h"
#include "storage/backup/program/job.h"
#include "storage/backup/program/disk_reader.h"
#include "lib/base/buf.h"

#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL

static Gantry__BackupJob *job;
static int standard[2]; /* input and output, which nbdkit replaces by /dev/null */
static Gantry__Backup *backup;
static struct repo *repo; /* has the run; after the start only for the thread that renews it */
static struct disk_reader *reader;

/* Also on standard error: nbdkit fails without a reason of its own. */
static int report_nbdkit_plugin_error(const struct err *err)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	step.ended = true;
	step.error = (char *)err->text;
	job_report_backup_progress(&step);
	nbdkit_error("%s", err->text);
	return -1;
}

static int backup_nbdkit_config(const char *key, const char *value)
{
	struct err err = {0};
	int fd = atoi(value);

	if (strcmp(key, "job") != 0 || job) {
		nbdkit_error("unknown parameter '%s': gantry-backup starts this plugin", key);
		return -1;
	}
	if (job_read_backup_request(fd, &job, &err) != 0)
		return report_nbdkit_plugin_error(&err);
	close(fd);
	for (int i = 0; i < 2; i++)
		standard[i] = fcntl(i, F_DUPFD_CLOEXEC, 3);
	return 0;
}

static const Gantry__BackupDisk *get_served_backup_disk(void)
{
	return backup->disks[job->disk];
}

/* Its clients read the guest's data, and may have been taken over. Whoever has started it removes its socket. */
static int enter_repository_sandbox(struct err *err)
{
	const enum repository_kind kind = repository_kind_from_url(job->repository->url);
	struct sandbox sandbox = {.flags = SANDBOX_LANDLOCK | SANDBOX_LIBRARIES};
	struct sandbox_path directory = {.writable = true};

	if (kind == REPOSITORY_DIR) {
		directory.path = job->repository->url + strlen("dir:");
		sandbox.paths = &directory;
		sandbox.n_paths = 1;
	} else {
		sandbox.flags |= SANDBOX_NETWORK | (kind == REPOSITORY_NFS ? SANDBOX_NFS_CLIENT : 0);
	}
	return sandbox_enter(&sandbox, err);
}

static int open_backup_for_nbdkit(struct err *err)
{
	int rc = repo_open(job->repository, false, &repo, err);

	if (!rc)
		rc = repo_session_begin_read(repo, job->run, err);
	if (!rc)
		rc = repo_read_manifest(repo, job->backup->domain_uuid, job->backup->time_ms, &backup, err);
	if (!rc && job->disk >= backup->n_disks)
		rc = err_set(err, ENOENT, "the backup has no disk %u", job->disk);
	return rc ?: disk_reader_open_backup(repo, get_served_backup_disk(), &reader, err);
}

static void stop_nbdkit(void)
{
	/* nbdkit answers requests with an error until it has ended. The socket may be that of the next process. */
	if (job->never_fails) {
		repo_session_end(repo, NULL);
		_exit(EXIT_SUCCESS);
	}
	nbdkit_shutdown();
}

static void renew_repo_session(void)
{
	struct err err = {0};

	/* Others may delete chunks from now on. */
	if (repo_session_renew(repo, &err) == -ESTALE) {
		report_nbdkit_plugin_error(&err);
		stop_nbdkit();
	}
}

static int backup_nbdkit_after_fork(void)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;
	struct err err = {0};

	if (!job) {
		nbdkit_error("gantry-backup starts this plugin");
		return -1;
	}
	for (int i = 0; i < 2; i++)
		dup2(standard[i], i);
	if (enter_repository_sandbox(&err) < 0 || open_backup_for_nbdkit(&err) != 0)
		return report_nbdkit_plugin_error(&err);
	if (job->never_fails)
		signal(SIGTERM, SIG_DFL); /* ends at once, as in stop_nbdkit() */
	job_watch_for_backup_cancel(renew_repo_session, stop_nbdkit);
	step.ready = true;
	step.total_bytes = get_served_backup_disk()->size_bytes;
	job_report_backup_progress(&step);
	return 0;
}

static void backup_nbdkit_cleanup(void)
{
	disk_reader_close_backup(reader);
	if (repo) {
		repo_session_end(repo, NULL);
		repo_close(repo);
	}
}

static void *backup_nbdkit_open(int readonly)
{
	return NBDKIT_HANDLE_NOT_NEEDED;
}

static int64_t backup_nbdkit_get_size(void *handle)
{
	return (int64_t)get_served_backup_disk()->size_bytes;
}

/* A client may see each block in any of its connections, as nothing changes. */
static int backup_nbdkit_can_multi_conn(void *handle)
{
	return 1;
}

/* This process may end without ending its run. Other threads use `repo`. */
static void record_damage_of_served_backup(void)
{
	struct repo *own;

	if (repo_clone_handle(repo, &own, NULL) < 0)
		return;
	repo_session_record_damage(own);
	repo_close(own);
}

/* The client only gets an I/O error. The reason goes to the agent; whoever wants the rest of the disk can go on. */
static int report_backup_read_error(const struct err *err, bool lost)
{
	Gantry__BackupStep step = GANTRY__BACKUP_STEP__INIT;

	if (lost)
		record_damage_of_served_backup();
	step.damage = &(char *){(char *)err->text};
	step.n_damage = 1;
	step.lost = lost;
	job_report_backup_progress(&step);
	nbdkit_error("%s", err->text);
	/* The client sends the request again to the next process. */
	if (job->never_fails && !(lost && job->fails_on_damage))
		_exit(EXIT_FAILURE);
	nbdkit_set_error(EIO);
	return -1;
}

static uint64_t end_of_served_chunk(uint64_t offset)
{
	uint64_t chunk_bytes = repo_get_header(repo)->chunk_bytes, size = get_served_backup_disk()->size_bytes;
	uint64_t end = (offset / chunk_bytes + 1) * chunk_bytes;

	return end < size ? end : size;
}

static int serve_part_of_chunk(void *into, size_t len, uint64_t offset)
{
	uint64_t begin = offset - offset % repo_get_header(repo)->chunk_bytes;
	struct err err = {0};
	int rc = disk_reader_read_backup(reader, into, len, offset, &err);
	bool lost = repo_confirm_damage(job->repository, rc) &&
		    repo_error_is_damage(rc = disk_reader_read_backup(reader, into, len, offset, &err));

	if (!lost || !job->skip_damaged)
		return rc ? report_backup_read_error(&err, lost) : 0;
	memset(into, 0, len);
	job_report_skipped_range(begin, end_of_served_chunk(offset) - begin);
	return 0;
}

static int backup_nbdkit_pread(void *handle, void *into, uint32_t count, uint64_t offset, uint32_t flags)
{
	for (uint64_t at = offset, end = offset + count, next; at < end; at = next) {
		next = end_of_served_chunk(at) < end ? end_of_served_chunk(at) : end;
		if (serve_part_of_chunk((uint8_t *)into + (at - offset), next - at, at) < 0)
			return -1;
	}
	return 0;
}

static int backup_nbdkit_extents(void *handle, uint32_t count, uint64_t offset, uint32_t flags,
				 struct nbdkit_extents *extents)
{
	uint64_t end = offset + count;

	while (offset < end) {
		struct err err = {0};
		bool zeros = false;
		int64_t len = disk_reader_query_zero_extent(reader, offset, &zeros, &err);

		/* What is unknown counts as data, so that only reads fail (findings/qemu-stream-read-without-data.sh).
		 */
		if (len < 0)
			len = (int64_t)(end_of_served_chunk(offset) - offset);
		if (nbdkit_add_extent(extents, offset, (uint64_t)len,
				      zeros ? NBDKIT_EXTENT_HOLE | NBDKIT_EXTENT_ZERO : 0) < 0)
			return -1;
		offset += (uint64_t)len;
	}
	return 0;
}

static struct nbdkit_plugin plugin = {
	.name = "gantry-backup-disk",
	.longname = "a disk of a Gantry backup",
	.version = GANTRY_VERSION,
	.config = backup_nbdkit_config,
	.after_fork = backup_nbdkit_after_fork,
	.cleanup = backup_nbdkit_cleanup,
	.open = backup_nbdkit_open,
	.get_size = backup_nbdkit_get_size,
	.can_multi_conn = backup_nbdkit_can_multi_conn,
	.pread = backup_nbdkit_pread,
	.extents = backup_nbdkit_extents,
};

NBDKIT_REGISTER_PLUGIN(plugin)
