/* Serves a disk of a backup to qemu-img, which writes it into a volume. */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/backup/program/job.h"
#include "storage/backup/program/verbs.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/spawn.h"

#define PLUGIN "gantry-backup-disk.so"

/* Returns the path of the plugin: beside this program in a build directory, otherwise where it is installed. */
static char *find_nbdkit_plugin_path(void)
{
	char self[PATH_MAX] = "";
	ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
	char *slash = n > 0 ? strrchr(self, '/') : NULL;
	char *beside = str_printf("%.*s/" PLUGIN, slash ? (int)(slash - self) : 0, self);

	if (access(beside, R_OK) == 0)
		return beside;
	free(beside);
	return str_dup(BACKUP_PLUGIN_DIRECTORY "/" PLUGIN);
}

int backup_serve_disk_with_nbdkit(const Gantry__BackupJob *job, struct err *err)
{
	_cleanup_close_ int fd = job_backup_request_to_memfd(job, err);
	if (fd < 0)
		return fd;
	_cleanup_free_ char *plugin = find_nbdkit_plugin_path(), *source = str_printf("job=%d", fd);

	umask(077);
	unlink(job->socket); /* nbdkit refuses one that an earlier process has left */
	int rc = spawn_exec_in_place(
		(const char *[]){"nbdkit", "--foreground", "--readonly", "--unix", job->socket, plugin, source, NULL});
	return err_set(err, -rc, "cannot start nbdkit: %s; install the package nbdkit", strerror(-rc));
}

int backup_serve_over_nbd(const Gantry__BackupJob *job, struct repo *repo, Gantry__BackupStep *last, struct err *err)
{
	Gantry__Backup *b;
	int rc = repo_read_manifest(repo, job->backup->domain_uuid, job->backup->time_ms, &b, err);
	size_t n_disks = rc ? 0 : b->n_disks;

	if (rc)
		return rc;
	gantry__backup__free_unpacked(b, NULL);
	if (job->disk >= n_disks)
		return err_set(err, ENOENT, "the backup has no disk %u, but %zu disks", job->disk, n_disks);
	return backup_serve_disk_with_nbdkit(job, err);
}
