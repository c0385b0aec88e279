#include "clusterctl/import/program/import_file.h"

#include <errno.h>

#include "clusterctl/cmd.h"
#include "clusterctl/import/program/import_url.h"
#include "clusterctl/import/program/import_volume.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

#define TARGET(x) GANTRY__IMPORT_TARGET__IMPORT_TARGET_##x

static int create_volume_of_disk(struct import_job *job, struct import_machine *m, const struct import_disk *disk)
{
	Gantry__Volume volume = import_disk_volume(disk, job->options.pool);
	_cleanup_close_ int fd = -1;

	import_job_step(job, "creating the volume %s/%s", volume.pool, volume.name);
	int rc = import_machine_open_disk(&job->session, m, disk, &fd);
	/* Only the agent knows the size of an image in every format. */
	if (fd >= 0)
		volume.size_bytes = 0;
	return rc ?: import_job_create_volume(job, &volume, fd, disk->format);
}

static int create_imported_machine(struct import_job *job, struct import_machine *m)
{
	Gantry__CmdDomainCreate domain = import_machine_command(&job->options, m, job->request->start);
	Gantry__CmdTemplateCreate template = GANTRY__CMD_TEMPLATE_CREATE__INIT;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < m->n_disks; i++)
		rc = create_volume_of_disk(job, m, &m->disks[i]);
	template.name = m->spec->name;
	template.spec = m->spec;
	return rc ?: import_job_run(job, job->request->target == TARGET(TEMPLATE) ? &template.base : &domain.base);
}

static void report_checksum_step(void *data, const char *name)
{
	import_job_step(data, "checking %s", name);
}

static int import_machine_from_file(struct import_job *job, const char *path)
{
	struct import_options options = job->options;
	Gantry__CtlModel *model = NULL;
	struct import_machine m;
	int rc = cmd_fetch_cluster_state_subset(
		&job->session,
		&(struct model_needs){.kinds = NEEDS(DOMAIN) | NEEDS(VOLUME) | NEEDS(POOL) | NEEDS(HOST),
				      .host_facts = true},
		&model);

	if (rc < 0)
		return rc;
	options.model = model;
	rc = import_machine_read(&job->session, path, &options, &m);
	rc = rc ?: import_machine_check(&job->session, &options, &m);
	if (m.spec) {
		struct err why = *job->err;
		int reported = import_job_report_plan(job, &m, NULL);

		*job->err = rc < 0 ? why : *job->err;
		rc = rc ?: reported;
	}
	rc = rc ?: import_machine_verify(&m, report_checksum_step, job, job->err);
	if (rc == 0 && !job->request->plan_only)
		rc = create_imported_machine(job, &m);
	import_machine_clear(&m);
	gantry__ctl_model__free_unpacked(model, NULL);
	return rc;
}

int import_from_file(struct import_job *job)
{
	const Gantry__CmdImportStart *c = job->request;
	_cleanup_free_ char *downloaded = NULL;
	int rc = c->url ? import_url_fetch(job, &downloaded) : 0;

	if (rc < 0)
		return rc;
	const char *path = downloaded ?: *c->path ? c->path : job->input->upload_names[0];
	return c->target == TARGET(VOLUME) ? import_volume(job, path) : import_machine_from_file(job, path);
}
