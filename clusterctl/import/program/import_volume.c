#include "clusterctl/import/program/import_volume.h"

#include <fcntl.h>

#include "clusterctl/cmd.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/import_client.h"
#include "clusterctl/import/import_files.h"
#include "clusterctl/import/url/unpack.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/cluster/image_location.h"
#include "lib/pb/pb.h"

/* Returns the request's domain, still without the image. Owner: caller. */
static Gantry__CmdDomainCreate *requested_domain(const Gantry__CmdImportStart *c)
{
	Gantry__CmdDomainCreate *domain = pb_clone(c->domain);

	if (!domain->storage)
		domain->storage = PB_NEW(Gantry__NewDomainStorage, gantry__new_domain_storage__init);
	if (!*domain->storage->pool)
		pb_set_string(&domain->storage->pool, c->pool);
	return domain;
}

/* An empty disk stands in for the copy of the image. */
static int check_domain_of_image(struct import_job *job)
{
	Gantry__CmdDomainCreate *domain = requested_domain(job->request);

	if (!domain->storage->disk_bytes && !image_is_iso_name(job->request->name))
		domain->storage->disk_bytes = 1;
	int rc = ctl_dry_run_command(job->session.client, &domain->base, NULL, job->err);
	gantry__cmd_domain_create__free_unpacked(domain, NULL);
	return rc;
}

static int create_domain_of_image(struct import_job *job)
{
	const Gantry__CmdImportStart *c = job->request;
	_cleanup_free_ char *image = str_printf("%s/%s", c->pool, c->name);
	int rc = import_job_keep_volumes(job);

	if (rc < 0)
		return rc;
	Gantry__CmdDomainCreate *domain = requested_domain(c);
	pb_set_string(image_is_iso_name(c->name) ? &domain->storage->iso : &domain->storage->image, image);
	import_job_step(job, "creating the domain; the image %s stays for further ones", image);
	rc = import_job_run(job, &domain->base);
	gantry__cmd_domain_create__free_unpacked(domain, NULL);
	return rc < 0 ? err_prefix(job->err, rc, "the image is kept as %s, but its domain has failed", image) : 0;
}

int import_volume_check(struct import_job *job, uint64_t size_bytes)
{
	int rc = import_dry_run_volume(job->session.client, job->request, size_bytes, job->err);

	/* Once: if the domain is refused after a long download, at least the image stays. */
	if (rc == 0 && job->request->domain && !job->domain_checked)
		rc = check_domain_of_image(job);
	job->domain_checked = true;
	return rc;
}

int import_volume(struct import_job *job, const char *path)
{
	Gantry__Volume volume = import_requested_volume(job->request);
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
	if (job->request->domain && !job->options.format)
		job->options.format = unpack_guess_plain_format(fd);
	rc = import_job_create_volume(job, &volume, fd, is_iso ? "raw" : job->options.format);
	return rc == 0 && job->request->domain ? create_domain_of_image(job) : rc;
}
