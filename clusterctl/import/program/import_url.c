#include "clusterctl/import/program/import_url.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/param.h>

#include "clusterctl/cmd.h"
#include "clusterctl/import/file_target.h"
#include "clusterctl/import/import_files.h"
#include "clusterctl/import/program/import_volume.h"
#include "clusterctl/import/url/download.h"
#include "clusterctl/import/url/unpack.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/spec/xlcfg.h"
#include "lib/view/image_url.h"

#define TARGET(x) GANTRY__IMPORT_TARGET__IMPORT_TARGET_##x
#define RETRY_MS 500

static int check_template_of_image(struct import_job *job, const Gantry__CtlModel *model, const char *file)
{
	struct import_machine m = {.file = str_dup(file), .package.fd = -1};
	struct import_options options = job->options;

	options.model = model;
	int rc = import_machine_plan_image(&job->session, &options, 1, &m);
	rc = rc ?: import_machine_check(&job->session, &options, &m);
	import_machine_clear(&m);
	return rc;
}

/* A download may take hours, so what does not depend on the file is checked first. */
static int check_before_download(struct import_job *job, const char *file)
{
	const Gantry__CmdImportStart *c = job->request;
	Gantry__CtlModel *m = NULL;

	if (c->target == TARGET(VOLUME))
		return import_volume_check(job, 1);
	int rc = cmd_fetch_objects(&job->session, NEEDS(DOMAIN) | NEEDS(VOLUME) | NEEDS(POOL), &m);
	if (rc < 0)
		return rc;
	if (*c->name && view_find_domain(m, c->name))
		rc = err_set_status(job->err, EEXIST, STATUS(EXISTS), "'%s' already exists: use another name", c->name);
	else if (c->target == TARGET(TEMPLATE) && *c->name && fnmatch("*.[ox]va", file, FNM_CASEFOLD) != 0)
		rc = check_template_of_image(job, m, file);
	else
		rc = xlcfg_check_settings(job->options.settings, job->options.n_settings, job->err);
	gantry__ctl_model__free_unpacked(m, NULL);
	return rc;
}

static int report_url_progress(void *job, const char *note, uint64_t done_bytes, uint64_t total_bytes)
{
	return import_job_progress(job, note, done_bytes, total_bytes);
}

/* Downloads into a new file if *fd is -1, else unpacks *fd into one. Returns 1 if that has replaced *fd. */
static int fetch_next_layer(struct import_job *job, int *fd)
{
	struct download_file f = {.max_bytes = MIN(job->input->quota_bytes, LIMIT_DOWNLOAD_BYTES),
				  .on_progress = report_url_progress,
				  .data = job,
				  .err = job->err};
	int rc = file_target_open_temporary(&job->session, &f.fd);

	if (rc < 0)
		return rc;
	rc = *fd < 0 ? download_url(job->request->url, &f, RETRY_MS) ?: 1 : unpack_layer(*fd, &f);
	cleanup_close_fd(rc > 0 ? fd : &f.fd);
	if (rc > 0)
		*fd = f.fd;
	return rc;
}

/* Other descriptions of machines could name files and programs of the hosts. */
static int check_downloaded_file(struct import_job *job, int fd)
{
	uint8_t head[512];
	const bool is_machine = pread(fd, head, sizeof(head), 0) == sizeof(head) && ova_is_tar(head, sizeof(head));

	if (!is_machine && job->request->target == TARGET(DOMAIN))
		return err_set_status(job->err, EINVAL, STATUS(BAD_DATA),
				      "it is no OVA or XVA; for a disk image use 'clusterctl template create'");
	if (!is_machine && !job->options.format)
		job->options.format = unpack_guess_plain_format(fd);
	lseek(fd, 0, SEEK_SET);
	return 0;
}

int import_url_fetch(struct import_job *job, char **ret_name)
{
	const Gantry__ImportUrl *url = job->request->url;
	_cleanup_close_ int fd = -1;
	_cleanup_free_ char *name = image_url_file_name(url->shown);
	int rc = check_before_download(job, name), layers = 0;

	if (rc < 0)
		return rc;
	import_job_step(job, "downloading %s", url->shown);
	do
		rc = fetch_next_layer(job, &fd);
	while (rc > 0 && layers++ < UNPACK_LAYERS);
	rc = rc < 0 ? rc : check_downloaded_file(job, fd);
	if (rc < 0)
		return err_prefix(job->err, rc, "%s", url->shown);
	*ret_name = TAKE_PTR(name);
	import_files_add(*ret_name, TAKE_FD(fd));
	return 0;
}
