/* The order of an import from ESXi: check, copy, shut down, copy the rest, convert, create. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "clusterctl/ctl_client.h"
#include "lib/cluster/units.h"
#include "clusterctl/import/esxi/esxi_internal.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/clock.h"
#include "lib/formats/foreign_text.h"
#include "lib/pb/pb.h"

#define ROUNDS_MAX 4 /* of copying a source that changes meanwhile */
#define POWER_POLL_MS 1000
#define REMIND_MS 60000

/* ---- the host ---- */

static int connect_and_log_in_to_esxi(struct esxi_job *job)
{
	struct esxi_options options = {.address = &job->address,
				       .thumbprint = *job->request->thumbprint ? job->request->thumbprint : NULL,
				       .ca = job->request->ca,
				       .pause = esxi__sleep,
				       .data = job};

	return esxi_connect(&options, &job->esxi, job->err) ?: esxi_login(job->esxi, job->request->password, job->err);
}

static int report_esxi_vms(struct esxi_job *job, const struct vsphere_list *list)
{
	static const char *const states[] = {[VSPHERE_UNKNOWN] = "unknown",
					     [VSPHERE_OFF] = "off",
					     [VSPHERE_ON] = "running",
					     [VSPHERE_SUSPENDED] = "suspended"};
	Gantry__ImportPlan *plan = PB_NEW(Gantry__ImportPlan, gantry__import_plan__init);

	for (const struct vsphere_summary *s = list->machines; s < list->machines + list->n; s++) {
		Gantry__EsxiMachine *machine = PB_NEW(Gantry__EsxiMachine, gantry__esxi_machine__init);

		pb_set_string(&machine->name, s->name);
		pb_set_string(&machine->id, s->id);
		pb_set_string(&machine->state, states[s->power]);
		pb_set_string(&machine->guest, s->guest);
		machine->vcpus = s->vcpus;
		machine->memory_bytes = s->memory_bytes;
		machine->storage_bytes = s->storage_bytes;
		machine->snapshot = s->has_snapshot;
		PB_APPEND(plan, machines, machine);
	}
	int rc = import_job_report_plan(job->task, NULL, plan);
	gantry__import_plan__free_unpacked(plan, NULL);
	return rc;
}

static int choose_esxi_vm(struct esxi_job *job, const struct vsphere_list *list)
{
	const char *wanted = job->address.machine;
	_cleanup_free_ char *decoded = foreign_text_unescape(wanted, '%');
	size_t found = 0;

	for (const struct vsphere_summary *s = list->machines; s < list->machines + list->n; s++)
		if (strcmp(s->name, wanted) == 0 || strcmp(s->name, decoded) == 0 || strcmp(s->id, wanted) == 0) {
			str_set(&job->id, s->id);
			found++;
		}
	if (found > 1)
		return err_set_status(job->err, EINVAL, STATUS(USAGE),
				      "%s has several machines '%.100s': use the ID that --list shows",
				      job->address.host, wanted);
	return found == 1 ? 0
			  : err_set_status(job->err, ENOENT, STATUS(NO_SUCH), "%s has no machine '%.100s'; see --list",
					   job->address.host, wanted);
}

/* ---- checks ---- */

static int report_esxi_plan(struct esxi_job *job)
{
	Gantry__ImportPlan *plan = PB_NEW(Gantry__ImportPlan, gantry__import_plan__init);

	for (size_t i = 0; i < job->findings.n; i++) {
		Gantry__ImportFinding *finding = PB_NEW(Gantry__ImportFinding, gantry__import_finding__init);
		const struct finding *f = &job->findings.list[i];

		finding->severity = f->severity;
		pb_set_string(&finding->kind, f->kind);
		pb_set_string(&finding->subject, f->subject);
		pb_set_string(&finding->text, f->text);
		pb_set_string(&finding->remedy, f->remedy);
		PB_APPEND(plan, findings, finding);
	}
	int rc = import_job_report_plan(job->task, &job->plan, plan);
	gantry__import_plan__free_unpacked(plan, NULL);
	return rc;
}

static int fail_on_preflight_errors(struct esxi_job *job)
{
	size_t n = esxi__count_errors(job);

	return n == 0 ? 0
		      : err_set_status(job->err, EINVAL, STATUS(CONSTRAINT), "%s cannot be imported yet: %zu error%s",
				       job->name, n, n == 1 ? "" : "s");
}

static int fail_domain_exists(struct esxi_job *job)
{
	return err_set_status(job->err, EEXIST, STATUS(EXISTS), "domain '%s' already exists, with these disks",
			      job->plan.spec->name);
}

/* Hours may have passed since the last look. */
static int repeat_preflight_checks(struct esxi_job *job)
{
	int rc = esxi__run_preflight_checks(job);

	if (rc == 0 && esxi__count_errors(job) > 0)
		rc = report_esxi_plan(job);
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
	return err_set_status(job->err, EAGAIN, STATUS(RETRY),
			      "%s keeps changing on ESXi: pause the backups that take and delete its snapshots",
			      job->name);
}

static int is_esxi_vm_powered_off(struct esxi_job *job, bool *ret)
{
	struct vsphere_machine now;
	int rc = esxi_get_vm_properties(job->esxi, job->id, &now, job->err);

	*ret = rc == 0 && now.summary.power == VSPHERE_OFF;
	vsphere_vm_config_clear(&now);
	return rc;
}

/* Never switches the machine off: it might lose what it has not written yet. */
static int shut_down_esxi_vm(struct esxi_job *job)
{
	uint64_t began = clock_monotonic_ms(), reminded = began;
	struct err *err = job->err;
	bool off = false;
	int rc = esxi__sleep(job, 0, err);

	if (rc < 0)
		return rc;
	import_job_step(job->task, "shutting down %s on ESXi", job->name);
	job->down_ms = began;
	rc = esxi_shut_down_guest(job->esxi, job->id, err);
	if (rc == -EREMOTEIO || rc == -EACCES) {
		import_job_step(job->task, "%.300s; shut down %s yourself now; the import waits for it", err->text,
				job->name);
		*err = (struct err){0};
		rc = 0;
	}
	while (rc == 0 && (rc = is_esxi_vm_powered_off(job, &off)) == 0 && !off) {
		if (job->request->shutdown_timeout_s > 0 &&
		    clock_monotonic_ms() - began > job->request->shutdown_timeout_s * 1000ull)
			return err_set_status(err, ETIMEDOUT, STATUS(TIMEOUT), "%s has not shut down within %u s",
					      job->name, job->request->shutdown_timeout_s);
		if (clock_monotonic_ms() - reminded > REMIND_MS) {
			import_job_step(job->task, "%s is still running: look at its console on ESXi", job->name);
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
	return err_set_status(job->err, EBUSY, STATUS(CONSTRAINT),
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
	int rc = import_job_run(job->task, &body.base);
	if (rc < 0)
		unlink(to);
	return rc;
}

static int make_esxi_import_volume(struct esxi_job *job, size_t i)
{
	_cleanup_free_ char *file = job->trial ? str_printf(ESXI_TRIAL, i) : str_printf(ESXI_COPY, i);
	Gantry__Volume volume = import_disk_volume(&job->plan.disks[i], job->options.pool);
	_cleanup_close_ int fd = -1;

	import_job_step(job->task, "creating the volume %s/%s", volume.pool, volume.name);
	job->copies[i].volume = !job->trial;
	int rc = esxi__save_import_state(job) ?: esxi__open_conversion_output(job, file, &fd);
	if (rc < 0)
		return rc;
	return job->pool_directory ? adopt_disk_copy_as_volume(job, volume.name, fd)
				   : import_job_create_volume(job->task, &volume, fd, "qcow2");
}

static int make_esxi_import_volumes(struct esxi_job *job)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < job->n_copies; i++)
		rc = make_esxi_import_volume(job, i);
	return rc;
}

static int create_esxi_domain(struct esxi_job *job)
{
	Gantry__CmdDomainCreate body =
		import_machine_command(&job->options, &job->plan, job->trial || job->options.start);

	body.no_ha |= job->trial;
	return import_job_run(job->task, &body.base);
}

/* ---- the ways ---- */

static int run_esxi_trial_import(struct esxi_job *job)
{
	_cleanup_free_ char *scratch = esxi__path_in_work_dir(job, "guest/scratch");
	int rc = esxi__convert_guest_for_trial(job) ?: make_esxi_import_volumes(job);

	esxi__remove_directory_tree(scratch);
	rc = rc ?: create_esxi_domain(job);
	if (rc == 0)
		import_job_step(job->task, "its NICs are connected to nothing; see it with 'clusterctl vnc %s'",
				job->plan.spec->name);
	return rc;
}

static int run_esxi_cutover(struct esxi_job *job)
{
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
	rc = rc ?: create_esxi_domain(job);
	if (rc != 0)
		return rc;
	_cleanup_free_ char *down = units_format_ms(clock_monotonic_ms() - job->down_ms);
	if (job->down_ms)
		import_job_step(job->task, "%s have passed since the shutdown began", down);
	import_job_step(job->task, "do not start %s on ESXi while it runs here", job->name);
	return 0;
}

static void remove_esxi_work_directory(struct esxi_job *job)
{
	_cleanup_free_ char *state = esxi__path_in_work_dir(job, "state.json");

	unlink(state);
	close(TAKE_FD(job->lock)); /* NFS keeps a file that is open */
	esxi__remove_directory_tree(job->directory);
}

/* Hours of copying must not be lost to a failure, least of all during the downtime. */
static void end_failed_esxi_import(struct esxi_job *job, bool had_copy)
{
	ctl_client_resume(job->task->session.client);
	if (job->task->cancelled && !had_copy)
		remove_esxi_work_directory(job);
	else
		import_job_step(job->task, "the same command continues the import; to give it up, delete %s",
				job->directory);
	if (job->down_ms)
		import_job_step(
			job->task,
			"%s was asked to shut down on ESXi; start it there only if 'clusterctl list' does not show it",
			job->name);
}

static int transfer_esxi_vm(struct esxi_job *job)
{
	bool had_copy = job->lock >= 0;
	int rc = esxi__create_work_dir(job);

	if (rc < 0)
		return rc;
	job->begun = true;
	rc = copy_esxi_disks_until_current(job);
	if (rc == 0 && job->copy_only)
		import_job_step(job->task, "the copy of %s is kept in %s", job->name, job->directory);
	else if (rc == 0)
		rc = job->trial ? run_esxi_trial_import(job) : run_esxi_cutover(job);
	if (rc != 0)
		end_failed_esxi_import(job, had_copy);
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
	rc = report_esxi_plan(job) ?: fail_on_preflight_errors(job);
	return rc != 0 || job->dry ? rc : transfer_esxi_vm(job);
}

static int check_esxi_import_arguments(const struct esxi_job *job, bool list)
{
	const char *wrong = NULL;

	if (list)
		wrong = *job->address.machine ? "--list is for a host: omit the machine" : NULL;
	else if (!*job->address.machine)
		wrong = "name a machine, as in " ESXI_SCHEME "HOST/web1, or use --list";
	else if (!job->options.pool)
		wrong = "use --pool to select a pool for the disks";
	else if (job->warm + job->trial + job->copy_only > 1)
		wrong = "use only one of --warm, --trial and --copy-only";
	else if (job->options.n_disks > 0 || job->task->request->target != GANTRY__IMPORT_TARGET__IMPORT_TARGET_DOMAIN)
		wrong = "a machine of ESXi becomes a domain, and --disk is not possible";
	return wrong ? err_set_status(job->err, EINVAL, STATUS(USAGE), "%s", wrong) : 0;
}

int esxi_import(struct import_job *task)
{
	const Gantry__ImportEsxi *request = task->request->esxi;
	bool list = request->list;
	struct vsphere_list machines = {0};
	struct esxi_job job = {.task = task,
			       .request = request,
			       .err = task->err,
			       .options = task->options,
			       .dry = task->request->plan_only,
			       .warm = request->warm,
			       .trial = request->trial,
			       .copy_only = request->copy_only,
			       .convert = !request->no_convert,
			       .plan.package.fd = -1,
			       .lock = -1,
			       .snapshots = json_array(),
			       .addresses = json_object()};
	int rc = esxi_address_parse(request->url, &job.address, job.err);

	rc = rc ?: check_esxi_import_arguments(&job, list);
	rc = rc ?: connect_and_log_in_to_esxi(&job);
	rc = rc ?: esxi_list_vms(job.esxi, &machines, job.err);
	if (rc == 0)
		rc = list ? report_esxi_vms(&job, &machines) : choose_esxi_vm(&job, &machines) ?: run_esxi_import(&job);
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
