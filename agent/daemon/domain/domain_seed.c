#include "agent/daemon/domain/domain_seed.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_record.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/subprocess.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/cloud_init_seed.h"
#include "hypervisor/qemu/qemu_args.h"

#define TIMEOUT_MS 20000

struct seed {
	char *run_dir;
	storage_cb cb;
	void *data;
};

/* The file is in the run directory, which is emptied after its QEMU has ended even if this agent restarts. */
static char *cloud_init_file_path(const char *run_dir, size_t i)
{
	return str_printf("%s/cloud-init.%s", run_dir, cloud_init_seed_file_name(i));
}

static void remove_cloud_init_seed_files(const char *run_dir)
{
	for (size_t i = 0; cloud_init_seed_file_name(i); i++) {
		_cleanup_free_ char *path = cloud_init_file_path(run_dir, i);
		unlink(path);
	}
}

static void on_cloud_init_iso_created(void *data, const struct subprocess_result *result)
{
	struct seed *seed = data;
	struct subprocess_result last_line = *result;
	struct err err = {0};
	const char *at = result->err_out;

	/* xorriso's output begins with its banner and ends with the error. */
	while (at && (at = strchr(at, '\n')) && *++at != '\0')
		last_line.err_out = at;
	int rc = subprocess_check_exit(&last_line, "xorriso", &err);
	if (rc < 0)
		err_prefix(&err, rc, "the cloud-init image cannot be created");
	remove_cloud_init_seed_files(seed->run_dir);
	seed->cb(seed->data, rc, &err);
	free(seed->run_dir);
	free(seed);
}

/* The image's files in xorriso's form NAME=PATH, after the other arguments. */
static int write_cloud_init_seed_files(const struct domain *d, const char *run_dir, char ***argv, size_t *n,
				       struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && cloud_init_seed_file_name(i); i++) {
		_cleanup_free_ char *path = cloud_init_file_path(run_dir, i),
				    *text = cloud_init_seed_file_content(d->spec, i);
		_cleanup_free_ char *graft = str_printf("%s=%s", cloud_init_seed_file_name(i), path);
		if (!text)
			continue;
		rc = atomic_file_write(path, text, strlen(text), 0600, err);
		pb_string_append(argv, n, graft);
	}
	return rc;
}

int domain_seed_create_cloud_init_iso(struct domain *d, storage_cb cb, void *data, struct err *err)
{
	/* No date and no program version: the image is the same wherever it is created. */
	static const char *const env[] = {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "SOURCE_DATE_EPOCH=1",
					  NULL};
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *image = str_printf("%s/" CLOUD_INIT_IMAGE, run_dir);
	const char *const fixed[] = {"xorriso",
				     "-no_rc",
				     "-report_about",
				     "SORRY",
				     "-as",
				     "mkisofs",
				     "-quiet",
				     "--set_all_file_dates",
				     "=1",
				     "-V",
				     CLOUD_INIT_LABEL,
				     "-p",
				     "gantry",
				     "-r",
				     "-J",
				     "-no-pad",
				     "-graft-points",
				     "-o",
				     image};
	struct seed *seed = mem_alloc(sizeof(*seed));
	char **argv = NULL;
	size_t n = 0;
	int rc = domain_record_make_run_dir(d->uuid, 0, err);

	for (size_t i = 0; i < ARRAY_SIZE(fixed); i++)
		pb_string_append(&argv, &n, fixed[i]);
	unlink(image);
	if (rc == 0)
		rc = write_cloud_init_seed_files(d, run_dir, &argv, &n, err);
	argv = mem_realloc(argv, (n + 1) * sizeof(*argv));
	argv[n] = NULL;
	*seed = (struct seed){.run_dir = str_dup(run_dir), .cb = cb, .data = data};
	if (rc == 0)
		rc = subprocess_run(d->host->loop,
				    &(struct subprocess_options){
					    .argv = (const char *const *)argv, .env = env, .timeout_ms = TIMEOUT_MS},
				    on_cloud_init_iso_created, seed, NULL, err);
	strv_free(argv);
	if (rc < 0) {
		remove_cloud_init_seed_files(run_dir);
		free(seed->run_dir);
		free(seed);
	}
	return rc;
}
