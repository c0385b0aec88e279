/* The order of an import from ESXi: check, copy, shut down, copy the rest, convert, create. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/cluster/units.h"
#include "clusterctl/ctl_client.h"
#include "clusterctl/import/esxi/esxi_internal.h"
#include "clusterctl/import/esxi/esxi_libs.h"
#include "clusterctl/import/domain_file.h"
#include "clusterctl/import/import_view.h"
#include "clusterctl/task_wait.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/formats/foreign_text.h"
#include "lib/view/secret_source.h"

#define ROUNDS_MAX 4 /* of copying a source that changes meanwhile */
#define POWER_POLL_MS 1000
#define REMIND_MS 60000

bool esxi_is_url(const char *text)
{
	return strncmp(text, ESXI_SCHEME, strlen(ESXI_SCHEME)) == 0;
}

const char *esxi_find_esxi_only_option(const struct invocation *inv)
{
	static const char *const own[] = {"list",	"warm",	   "copy-only",	 "trial", "no-convert", "password-file",
					  "thumbprint", "ca-file", "virtio-win", "vddk",  "datastore",	"force"};

	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (invocation_option(inv, own[i]))
			return own[i];
	return NULL;
}

/* ---- the host ---- */

static int connect_and_log_in_to_esxi(struct esxi_job *job)
{
	struct invocation *inv = job->inv;
	const char *file = invocation_option(inv, "password-file");
	_cleanup_free_ char *how = file ? str_printf(CLUSTER_FILE_FILE "%s", file) : str_dup(CLUSTER_FILE_PROMPT),
			    *who = str_printf("%s@%s", job->address.user, job->address.host), *password = NULL;
	struct esxi_options options = {.address = &job->address,
				       .thumbprint = invocation_option(inv, "thumbprint"),
				       .ca_file = invocation_option(inv, "ca-file"),
				       .pause = esxi__sleep,
				       .data = job};
	int rc = esxi_connect(&options, &job->esxi, &inv->err);

	rc = rc ?: cmd_prompt_or_read_password(NULL, who, how, &password, &inv->err);
	rc = rc ?: esxi_login(job->esxi, password, &inv->err);
	if (password)
		explicit_bzero(password, strlen(password));
	return rc;
}

static int print_esxi_vms(struct invocation *inv, const struct vsphere_list *list)
{
	static const char *const states[] = {[VSPHERE_UNKNOWN] = "unknown",
					     [VSPHERE_OFF] = "off",
					     [VSPHERE_ON] = "running",
					     [VSPHERE_SUSPENDED] = "suspended"};
	static const struct output_column columns[] = {{"Name", false},	    {"ID", true},     {"State", false},
						       {"vCPUs", true},	    {"Memory", true}, {"Storage", true},
						       {"Snapshot", false}, {"Guest", false}};
	struct output_table *t = output_table_new(inv->format, columns, ARRAY_SIZE(columns));

	for (const struct vsphere_summary *s = list->machines; s < list->machines + list->n; s++) {
		char *const cells[] = {str_dup(s->name),
				       str_dup(s->id),
				       str_dup(states[s->power]),
				       str_printf("%" PRIu64, s->vcpus),
				       units_format_bytes(s->memory_bytes),
				       units_format_bytes(s->storage_bytes),
				       str_dup(s->has_snapshot ? "yes" : "no"),
				       str_dup(s->guest)};
		output_table_add_row(t, cells,
				     json_pack("{s:s, s:s, s:s, s:I, s:I, s:I, s:b, s:s}", "name", s->name, "id", s->id,
					       "state", states[s->power], "vcpus", (json_int_t)s->vcpus, "memory_bytes",
					       (json_int_t)s->memory_bytes, "storage_bytes",
					       (json_int_t)s->storage_bytes, "snapshot", s->has_snapshot, "guest",
					       s->guest));
	}
	return output_table_print_and_free(t, &inv->err);
}

static int choose_esxi_vm(struct esxi_job *job, const struct vsphere_list *list)
{
	const char *wanted = job->address.machine;
	_cleanup_free_ char *decoded = foreign_text_percent_decode(wanted);
	size_t found = 0;

	for (const struct vsphere_summary *s = list->machines; s < list->machines + list->n; s++)
		if (strcmp(s->name, wanted) == 0 || strcmp(s->name, decoded) == 0 || strcmp(s->id, wanted) == 0) {
			str_set(&job->id, s->id);
			found++;
		}
	if (found > 1)
		return err_set_status(&job->inv->err, EINVAL, STATUS(USAGE),
				      "%s has several machines '%.100s': use the ID that --list shows",
				      job->address.host, wanted);
	return found == 1 ? 0
			  : err_set_status(&job->inv->err, ENOENT, STATUS(NO_SUCH),
					   "%s has no machine '%.100s'; see --list", job->address.host, wanted);
}

/* ---- checks ---- */

static size_t count_preflight_errors(const struct findings *f)
{
	size_t n = 0;

	for (size_t i = 0; i < f->n; i++)
		n += f->list[i].severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR;
	return n;
}

static int fail_on_preflight_errors(struct esxi_job *job)
{
	size_t n = count_preflight_errors(&job->findings);

	return n == 0 ? 0
		      : err_set_status(&job->inv->err, EINVAL, STATUS(CONSTRAINT),
				       "%s cannot be imported yet: %zu error%s", job->name, n, n == 1 ? "" : "s");
}

static int fail_domain_exists(struct esxi_job *job)
{
	return err_set_status(&job->inv->err, EEXIST, STATUS(EXISTS), "domain '%s' already exists, with these disks",
			      job->plan.spec->name);
}

/* Hours may have passed since the last look. */
static int repeat_preflight_checks(struct esxi_job *job)
{
	int rc = esxi__run_preflight_checks(job);

	if (rc == 0 && count_preflight_errors(&job->findings) > 0)
		cmd_write_health_issues(stderr, &job->findings);
	return rc == -EALREADY ? fail_domain_exists(job) : rc ?: fail_on_preflight_errors(job);
}

/* ---- the source ---- */

/* Copies all that stands still, until a look afterwards finds that it has not changed. */
static int copy_esxi_disks_until_current(struct esxi_job *job)
{
	for (int round = 0; round < ROUNDS_MAX; round++) {
		int rc = esxi__copy_disks(job) ?: repeat_preflight_checks(job);
		if (rc != 0 || esxi__are_disk_copies_complete(job))
			return rc;
	}
	return err_set_status(&job->inv->err, EAGAIN, STATUS(RETRY),
			      "%s keeps changing on ESXi: pause the backups that take and delete its snapshots",
			      job->name);
}

static int is_esxi_vm_powered_off(struct esxi_job *job, bool *ret)
{
	struct vsphere_machine now;
	int rc = esxi_get_vm_properties(job->esxi, job->id, &now, &job->inv->err);

	*ret = rc == 0 && now.summary.power == VSPHERE_OFF;
	vsphere_vm_config_clear(&now);
	return rc;
}

/* Never switches the machine off: it might lose what it has not written yet. */
static int shut_down_esxi_vm(struct esxi_job *job)
{
	uint64_t began = clock_monotonic_ms(), reminded = began;
	struct err *err = &job->inv->err;
	bool off = false;
	int rc = esxi__sleep(job, 0, err);

	if (rc < 0)
		return rc;
	esxi__print_status(job, "shutting down %s on ESXi", job->name);
	job->down_ms = began;
	rc = esxi_shut_down_guest(job->esxi, job->id, err);
	if (rc == -EREMOTEIO || rc == -EACCES) {
		fprintf(stderr, "clusterctl: %s\nclusterctl: shut down %s yourself now; the import waits for it\n",
			err->text, job->name);
		*err = (struct err){0};
		rc = 0;
	}
	while (rc == 0 && (rc = is_esxi_vm_powered_off(job, &off)) == 0 && !off) {
		if (job->inv->timeout_s > 0 && clock_monotonic_ms() - began > job->inv->timeout_s * 1000ull)
			return err_set_status(err, ETIMEDOUT, STATUS(TIMEOUT), "%s has not shut down within %u s",
					      job->name, job->inv->timeout_s);
		if (clock_monotonic_ms() - reminded > REMIND_MS) {
			esxi__print_status(job, "%s is still running: look at its console on ESXi", job->name);
			reminded = clock_monotonic_ms();
		}
		rc = esxi__sleep(job, POWER_POLL_MS, err);
	}
	return rc;
}

/* The source has to be off, and as it was copied, until the domain exists. */
static int check_esxi_vm_unchanged(struct esxi_job *job)
{
	if (job->source.summary.power == VSPHERE_OFF && esxi__are_disk_copies_complete(job))
		return 0;
	return err_set_status(&job->inv->err, EBUSY, STATUS(CONSTRAINT),
			      "%s was started or changed on ESXi during the import, so it is not created here",
			      job->name);
}

/* ---- the domain ---- */

/* A second name for the file takes no time, and leaves the work directory complete until the domain exists. */
static int adopt_disk_copy_as_volume(struct esxi_job *job, const char *name, int fd)
{
	Gantry__CmdVolumeAdopt body = GANTRY__CMD_VOLUME_ADOPT__INIT;
	_cleanup_free_ char *from = str_printf("/proc/self/fd/%d", fd),
			    *to = str_printf("%s/%s.qcow2", job->pool_directory, name);
	_cleanup_close_ int directory = open(job->pool_directory, O_RDONLY | O_CLOEXEC);
	struct stat own, there;

	if (fchown(fd, 0, 0) < 0 || fchmod(fd, 0600) < 0 || fstat(fd, &own) < 0)
		return esxi__fail_with_errno(job, "create", to);
	bool linked = lstat(to, &there) == 0 && there.st_ino == own.st_ino;
	if ((!linked && linkat(AT_FDCWD, from, AT_FDCWD, to, AT_SYMLINK_FOLLOW) < 0) || fsync(directory) < 0)
		return esxi__fail_with_errno(job, "create", to);
	body.pool = (char *)job->options.pool;
	body.name = (char *)name;
	return task_run(job->inv, &body.base, NULL);
}

static int make_esxi_import_volume(struct esxi_job *job, size_t i)
{
	_cleanup_free_ char *file = job->trial ? str_printf(ESXI_TRIAL, i) : str_printf(ESXI_COPY, i);
	const Gantry__Volume *made = esxi__find_volume(job, i);
	Gantry__Volume volume = GANTRY__VOLUME__INIT;
	_cleanup_close_ int fd = -1;

	volume.pool = (char *)job->options.pool;
	volume.name = job->plan.disks[i].volume;
	volume.format = GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2;
	if (made && job->copies[i].volume && made->state == GANTRY__VOLUME_STATE__VOLUME_STATE_READY)
		return 0;
	if (made)
		return err_set_status(&job->inv->err, EBUSY, STATUS(RETRY), "volume '%s/%s' is not ready yet",
				      volume.pool, volume.name);
	esxi__print_status(job, "creating the volume %s/%s", volume.pool, volume.name);
	job->copies[i].volume = !job->trial;
	int rc = esxi__save_import_state(job) ?: esxi__open_conversion_output(job, file, &fd);
	if (rc < 0)
		return rc;
	job->inv->quiet = true;
	rc = job->pool_directory ? adopt_disk_copy_as_volume(job, volume.name, fd)
				 : cmd_volume_from_file(job->inv, &volume, fd, "qcow2");
	job->inv->quiet = false;
	/* Somebody else has taken the name in this very moment. */
	if (rc < 0 && err_exit_status(&job->inv->err, rc) == STATUS(EXISTS)) {
		job->copies[i].volume = false;
		esxi__save_import_state(job);
	}
	return rc;
}

static int make_esxi_import_volumes(struct esxi_job *job)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < job->n_copies; i++) {
		rc = make_esxi_import_volume(job, i);
		for (size_t k = 0; rc != 0 && job->trial && k < i; k++)
			cmd_delete_leftover_volume(job->inv, job->options.pool, job->plan.disks[k].volume);
	}
	return rc;
}

/* ---- the ways ---- */

static int run_esxi_trial_import(struct esxi_job *job)
{
	_cleanup_free_ char *scratch = esxi__path_in_work_dir(job, "guest/scratch");
	int rc = esxi__convert_guest_for_trial(job) ?: make_esxi_import_volumes(job);

	esxi__remove_directory_tree(scratch);
	rc = rc
		     ?: domain_file_define_in_cluster(job->inv, job->plan.spec,
						      &(struct domain_file_way){.start = true, .no_ha = true});
	if (rc == 0)
		esxi__print_status(job, "its NICs are connected to nothing; see it with 'clusterctl vnc %s'",
				   job->plan.spec->name);
	return rc;
}

static int run_esxi_cutover(struct esxi_job *job)
{
	struct domain_file_way way = {.start = invocation_option(job->inv, "start") != NULL};
	int rc = 0;

	if (job->source.summary.power != VSPHERE_OFF && job->convert)
		rc = esxi__inspect_guest_os(job) ?: copy_esxi_disks_until_current(job);
	if (rc == 0 && job->source.summary.power != VSPHERE_OFF)
		rc = shut_down_esxi_vm(job) ?: repeat_preflight_checks(job) ?: copy_esxi_disks_until_current(job);
	rc = rc ?: check_esxi_vm_unchanged(job);
	rc = rc ?: esxi__convert_guest(job);
	rc = rc ?: make_esxi_import_volumes(job);
	rc = rc ?: repeat_preflight_checks(job);
	rc = rc ?: check_esxi_vm_unchanged(job);
	rc = rc ?: domain_file_define_in_cluster(job->inv, job->plan.spec, &way);
	if (rc != 0)
		return rc;
	_cleanup_free_ char *down = units_format_ms(clock_monotonic_ms() - job->down_ms);
	if (job->down_ms)
		esxi__print_status(job, "%s have passed since the shutdown began", down);
	esxi__print_status(job, "do not start %s on ESXi while it runs here", job->name);
	return 0;
}

static void remove_esxi_work_directory(struct esxi_job *job)
{
	_cleanup_free_ char *state = esxi__path_in_work_dir(job, "state.json");

	unlink(state);
	close(TAKE_FD(job->lock)); /* NFS keeps a file that is open */
	esxi__remove_directory_tree(job->directory);
}

static void explain_esxi_import_failure(const struct esxi_job *job)
{
	fprintf(stderr, "clusterctl: the same command continues the import; to give it up, delete %s%s\n",
		job->directory, job->stage == ESXI_READY ? " and the new volumes" : "");
	if (job->down_ms)
		fprintf(stderr,
			"clusterctl: %s was asked to shut down on ESXi; start it there only if 'clusterctl list' does "
			"not show it\n",
			job->name);
}

static int transfer_esxi_vm(struct esxi_job *job)
{
	int rc = esxi__create_work_dir(job);

	if (rc < 0)
		return rc;
	job->begun = true;
	rc = copy_esxi_disks_until_current(job);
	if (rc == 0 && job->copy_only)
		esxi__print_status(job, "the copy of %s is kept in %s", job->name, job->directory);
	else if (rc == 0)
		rc = job->trial ? run_esxi_trial_import(job) : run_esxi_cutover(job);
	progress_line_erase(&job->progress);
	if (rc != 0)
		explain_esxi_import_failure(job);
	else if (!job->trial && !job->copy_only)
		remove_esxi_work_directory(job);
	return rc;
}

static int run_esxi_import(struct esxi_job *job)
{
	int rc = esxi__run_preflight_checks(job);

	/* An earlier run has ended just before it deleted the directory. */
	if (rc == -EALREADY && job->stage == ESXI_READY && !job->trial && !job->dry)
		remove_esxi_work_directory(job);
	if (rc != 0)
		return rc == -EALREADY ? fail_domain_exists(job) : rc;
	if (job->dry) {
		import_view_print_plan(job->inv, job->options.pool, &job->plan, NULL);
		return cmd_print_health_report(job->inv, &job->findings) ?: fail_on_preflight_errors(job);
	}
	for (size_t i = 0; i < job->plan.notes.n; i++)
		fprintf(stderr, "clusterctl: warning: %s\n", job->plan.notes.lines[i]);
	cmd_write_health_issues(stderr, &job->findings);
	return fail_on_preflight_errors(job) ?: transfer_esxi_vm(job);
}

static int check_esxi_import_arguments(const struct esxi_job *job, bool list)
{
	struct invocation *inv = job->inv;
	const char *wrong = NULL;

	if (list)
		wrong = *job->address.machine ? "--list is for a host: omit the machine" : NULL;
	else if (!*job->address.machine)
		wrong = "name a machine, as in " ESXI_SCHEME "HOST/web1, or use --list";
	else if (!job->options.pool)
		wrong = "use --pool to select a pool for the disks";
	else if (job->warm + job->trial + job->copy_only > 1)
		wrong = "use only one of --warm, --trial and --copy-only";
	else if (inv->host || inv->no_wait || job->options.n_disks > 0)
		wrong = "--host, --no-wait and --disk are not possible with ESXi";
	if (wrong)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE), "%s", wrong);
	if (!list && geteuid() != 0)
		return err_set_status(&inv->err, EPERM, STATUS(PERMISSION), "an import from ESXi has to run as root");
	return 0;
}

int esxi_import(struct invocation *inv, const struct import_options *options)
{
	bool list = invocation_option(inv, "list") != NULL;
	struct vsphere_list machines = {0};
	struct esxi_job job = {.inv = inv,
			       .options = *options,
			       .dry = invocation_option(inv, "dry-run") != NULL,
			       .warm = invocation_option(inv, "warm") != NULL,
			       .trial = invocation_option(inv, "trial") != NULL,
			       .copy_only = invocation_option(inv, "copy-only") != NULL,
			       .convert = !invocation_option(inv, "no-convert"),
			       .plan.package.fd = -1,
			       .lock = -1,
			       .snapshots = json_array(),
			       .addresses = json_object()};
	int rc = esxi_address_parse(inv->args[0], &job.address, &inv->err);

	progress_line_begin(&job.progress, inv);
	rc = rc ?: check_esxi_import_arguments(&job, list);
	rc = rc ?: esxi_libs_load(&inv->err);
	rc = rc ?: connect_and_log_in_to_esxi(&job);
	rc = rc ?: esxi_list_vms(job.esxi, &machines, &inv->err);
	if (rc == 0)
		rc = list ? print_esxi_vms(inv, &machines) : choose_esxi_vm(&job, &machines) ?: run_esxi_import(&job);
	progress_line_end(&job.progress);
	esxi_close(job.esxi);
	vsphere_vm_list_clear(&machines);
	vsphere_vm_config_clear(&job.source);
	import_machine_clear(&job.plan);
	findings_free_health_report(&job.findings);
	esxi__reset_import_state(&job, 0);
	esxi_address_clear(&job.address);
	if (job.model)
		gantry__ctl_model__free_unpacked(job.model, NULL);
	if (job.lock >= 0)
		close(job.lock);
	json_decref(job.snapshots);
	json_decref(job.addresses);
	free(job.layers);
	free(job.id);
	free(job.name);
	free(job.directory);
	free(job.pool_directory);
	return rc;
}
