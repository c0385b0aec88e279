#include "clusterctl/import/program/import_volume.h"

#include <fcntl.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/import_files.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/image_location.h"

static Gantry__Volume requested_volume(const Gantry__CmdImportStart *c)
{
	Gantry__Volume volume = GANTRY__VOLUME__INIT;

	volume.pool = c->pool;
	volume.name = c->name;
	volume.format = c->to_raw || image_is_iso_name(c->name) ? GANTRY__DISK_FORMAT__DISK_FORMAT_RAW
								: GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	return volume;
}

int import_volume_check(struct import_job *job, uint64_t size_bytes)
{
	Gantry__CmdVolumeCreate body = GANTRY__CMD_VOLUME_CREATE__INIT;
	Gantry__Volume volume = requested_volume(job->request);

	volume.size_bytes = size_bytes;
	body.volume = &volume;
	return ctl_dry_run_command(job->session.client, &body.base, NULL, job->err);
}

int import_volume(struct import_job *job, const char *path)
{
	Gantry__Volume volume = requested_volume(job->request);
	_cleanup_close_ int fd = import_file_open(path, O_RDONLY | O_CLOEXEC);
	const bool is_iso = image_is_iso_name(volume.name);
	char sum[OVA_DIGEST_CHARS] = "";

	if (fd < 0)
		return file_target_set_errno_error(&job->session, "open", path);
	const struct ova_part file = {.fd = fd, .size = (uint64_t)lseek(fd, 0, SEEK_END)};
	int rc = is_iso ? cmd_hash_iso_file(path, fd, sum, &volume.sha256_bytes, job->err) : 0;
	rc = rc ?: import_volume_check(job, ova_disk_virtual_size(&file));
	if (rc < 0 || job->request->plan_only)
		return rc;
	volume.sha256 = sum;
	import_job_step(job, "creating the volume %s/%s", volume.pool, volume.name);
	return import_job_create_volume(job, &volume, fd, is_iso ? "raw" : job->options.format);
}
