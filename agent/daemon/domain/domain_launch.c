#include "agent/daemon/domain/domain_launch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "agent/daemon/domain/domain_call.h"
#include "agent/daemon/domain/domain_devices.h"
#include "agent/daemon/domain/domain_cdrom.h"
#include "agent/daemon/domain/domain_event.h"
#include "agent/daemon/domain/domain_firmware.h"
#include "agent/daemon/domain/domain_hotplug.h"
#include "agent/daemon/domain/domain_profile.h"
#include "agent/daemon/domain/domain_logs.h"
#include "agent/daemon/domain/domain_run.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/domain_ports.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/domain_resources.h"
#include "agent/daemon/domain/domain_seed.h"
#include "agent/daemon/domain/domain_shares.h"
#include "agent/daemon/domain/domain_tuning.h"
#include "agent/daemon/domain/host_probe.h"
#include "agent/daemon/domain/offline/domain_bootloader.h"
#include "hypervisor/qemu/host_numa.h"
#include "lib/cluster/device_kind.h"
#include "lib/cluster/firmware_store.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "hypervisor/network/bridge.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_args.h"
#include "hypervisor/qemu/qemu_live_restore.h"
#include "lib/spec/spec.h"

static int check_domain_file_access(const struct domain *d, const char *what, const char *path, int mode,
				    struct err *err)
{
	if (!path || path[0] == '\0' || access(path, mode) == 0)
		return 0;
	return err_set(err, errno,
		       "domain '%s': %s '%s' on host '%s': %s; it must exist on every host that may run the domain",
		       d->name, what, path, d->host->conf.name, strerror(errno));
}

/* Volumes are guarded by leases; a plain file or device has none, and QEMU would only report that somebody holds it. */
int domain_launch_check_disk(const struct domain *d, const Gantry__Disk *disk, struct err *err)
{
	bool writes = !disk->readonly && !disk->cdrom;
	int rc;

	if (disk->pool[0] != '\0' || disk->path[0] == '\0' || disk->empty)
		return 0;
	rc = disk->path[0] == '/' && !*disk->script
		     ? check_domain_file_access(d, "disk", disk->path, writes ? R_OK | W_OK : R_OK, err)
		     : 0;
	if (rc < 0)
		return rc;
	for (const struct domain *other = d->host->domains; other; other = other->next) {
		for (size_t i = 0; other != d && other->qemu && i < other->spec->n_disks; i++) {
			const Gantry__Disk *its = other->spec->disks[i];
			if (strcmp(its->path, disk->path) == 0 && (writes || (!its->readonly && !its->cdrom)))
				return err_set(err, EEXIST,
					       "domain '%s': disk %s: '%s' is in use%s by domain '%s' on host '%s': a "
					       "disk with a writer cannot be shared",
					       d->name, disk->vdev, disk->path,
					       !its->readonly && !its->cdrom ? " for writing" : "", other->name,
					       d->host->conf.name);
		}
	}
	return 0;
}

/* Checks what QEMU would only complain about in its log. */
static int check_domain_launch_files(const struct domain *d, struct err *err)
{
	bool direct = spec_is_direct_kernel_boot(d->spec);
	int rc = direct ? check_domain_file_access(d, "kernel", d->spec->kernel, R_OK, err)
			: domain_bootloader_write_reset_kernel(d, err);

	if (rc == 0 && direct)
		rc = check_domain_file_access(d, "ramdisk", d->spec->ramdisk, R_OK, err);
	for (size_t i = 0; rc == 0 && i < d->spec->n_disks; i++)
		rc = domain_launch_check_disk(d, d->spec->disks[i], err);
	return rc;
}

/* Adds to d->taps. owner: d, or the view of its successor. */
static int create_domain_taps(struct domain *d, struct domain *owner, struct err *err)
{
	size_t n = 0;
	int rc = 0;

	while (d->taps && d->taps[n])
		n++;
	d->taps = mem_realloc(d->taps, (n + d->spec->n_nics + 1) * sizeof(char *));
	owner->taps = d->taps;
	memset(d->taps + n, 0, (d->spec->n_nics + 1) * sizeof(char *));
	for (size_t i = 0; i < d->spec->n_nics && !d->spec->isolated && rc == 0; i++)
		if (!device_assigned_to_nic(d->spec, d->spec->nics[i]->mac))
			rc = domain_tap_create(owner, d->spec, i, &d->taps[n++], err);
	if (rc == 0)
		rc = domain_ports_update_tap_rules(d->host, err);
	return rc < 0 ? err_prefix(err, rc, "domain '%s'", d->name) : 0;
}

static void free_disk_uris(char **uris, size_t n)
{
	for (size_t i = 0; i < n; i++)
		free(uris[i]);
	free(uris);
}

static bool gets_userfaultfd(const struct domain *d)
{
	const Gantry__MigrationGoal *goal = d->life.run.incoming ? host_find_migration_goal(d->host, d->uuid) : NULL;
	const Gantry__MigrationOptions *options = goal ? goal->task->options : NULL;

	return options && options->post_copy == GANTRY__POST_COPY__POST_COPY_ALLOW &&
	       access("/dev/userfaultfd", F_OK) == 0;
}

static int build_qemu_args(const struct domain *d, const char *run_dir, const char *successor, char ***ret,
			   struct err *err)
{
	size_t n_disks = d->spec->n_disks, n_nics = d->spec->n_nics;
	char **uris = mem_alloc((n_disks + 1) * sizeof(*uris)), **filled = mem_alloc((n_disks + 1) * sizeof(*filled));
	struct qemu_args_disk *disks = mem_alloc((n_disks + 1) * sizeof(*disks));
	struct qemu_args_nic *nics = mem_alloc((n_nics + 1) * sizeof(*nics));
	_cleanup_free_ char *uefi_vars = domain_firmware_nvram_uri(d);
	char **taps = domain_tap_names(d);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n_disks; i++) {
		const Gantry__Disk *disk = d->spec->disks[i];
		if (host_find_live_restore_volume(d->host, disk))
			disks[i].filled = filled[i] = qemu_live_restore_socket_path(run_dir, disk);
		if (*disk->script)
			uris[i] = hotplug_devs_block_dev_path(d, disk->vdev);
		else if (disk->pool[0] != '\0' && !disk->empty)
			rc = domain_disk_uri(d, disk, &uris[i], err);
		else
			uris[i] = str_dup(disk->path);
		disks[i].uri = uris[i];
		domain_tuning_for_disk(d, disk, &disks[i]);
	}
	for (size_t i = 0, n = 0, last = 0; i < n_nics && !d->spec->isolated; i++) {
		if (device_assigned_to_nic(d->spec, d->spec->nics[i]->mac))
			continue;
		nics[i] = n++ ? nics[last] : domain_tuning_for_nic(d);
		nics[i].ifname = taps[i];
		last = i;
	}
	if (rc == 0)
		rc = qemu_args_build(d->spec,
				     &(struct qemu_args_host){
					     .binary = d->host->conf.qemu_binary,
					     .profile = domain_profile_name(d),
					     .run = d->run,
					     .kernel = domain_bootloader_kernel(d),
					     .qemu_version = d->host->accel.qemu_version,
					     .run_dir = run_dir,
					     .successor = successor,
					     .disks = disks,
					     .nics = nics,
					     .incoming = d->life.run.incoming || d->life.run.from_image,
					     .userfaultfd = gets_userfaultfd(d),
					     .uid = d->uid,
					     .uefi_vars = uefi_vars,
					     .now_s = time(NULL),
				     },
				     ret, err);
	free_disk_uris(uris, n_disks);
	free_disk_uris(filled, n_disks);
	free(disks);
	free(nics);
	strv_free(taps);
	return rc < 0 ? err_prefix(err, rc, "domain '%s'", d->name) : 0;
}

/* Usually the same on every host, and never a uid that another QEMU here has. */
static uint32_t choose_qemu_uid(const struct domain *d)
{
	uint32_t first = d->host->conf.qemu_uid_first, place = 0;
	bool taken = true;

	for (const char *c = d->uuid; *c != '\0'; c++)
		place = place * 31 + (uint8_t)*c;
	for (size_t tries = 0; taken && tries <= LIMIT_DOMAINS; tries++) {
		place = (place + 1) % LIMIT_QEMU_UIDS;
		taken = false;
		for (const struct domain *other = d->host->domains; other; other = other->next)
			taken |= other != d && (other->qemu || other->life.actual == ACTUAL_STARTING) &&
				 other->uid == first + place;
	}
	return first + place;
}

/* All files are available and the leases are held: starts the process. */
static int spawn_qemu(struct domain *d, struct err *err)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *log_path = domain_logs_path(d, "qemu");
	_cleanup_close_ int log = -1, memory = -1;
	char **argv = NULL;
	int rc = domain_run_check_host(d, err);

	if (!d->spec->n_held)
		d->uid = choose_qemu_uid(d);
	domain_resources_set_numa(d);
	if (rc == 0)
		rc = domain_run_create_memory(d, &memory, err);
	if (rc == 0)
		rc = domain_record_make_run_dir(d->uuid, d->uid, err);
	if (rc == 0)
		rc = domain_record_write_state_file(d, err);
	if (rc == 0)
		rc = domain_firmware_write_helper_config(d, err);
	if (rc == 0 && (log = domain_logs_open(d, err)) < 0)
		rc = log;
	const off_t log_start = qemu_process_log_size(log_path);
	if (rc == 0)
		rc = build_qemu_args(d, run_dir, NULL, &argv, err);
	if (rc == 0)
		rc = domain_shares_start_virtiofsd(d, log, err);
	if (rc == 0)
		rc = qemu_process_create(d->host->loop,
					 &(struct qemu_process_options){argv, run_dir, log_path, log_start, memory},
					 d->host->qemu_callbacks, d, &d->qemu, err);
	domain_resources_reset_mempolicy(d);
	d->host->nfs_check_ms = 0;
	if (rc == 0 && d->spec->n_held) {
		domain_devices_raise_memlock(d);
		qemu_process_extend_qmp_timeout(d->qemu, domain_devices_vfio_timeout_ms(d));
	}
	if (rc == 0)
		domain_resources_confine_and_run_qemu(d);
	strv_free(argv);
	return rc;
}

static int check_taps_can_be_doubled(const struct domain *successor, struct err *err)
{
	for (size_t i = 0; i < successor->spec->n_nics; i++) {
		_cleanup_free_ char *scripted = hotplug_devs_tap_name(successor, successor->spec, i);

		if (scripted || *successor->spec->nics[i]->ifname)
			return err_set(err, ENOTSUP,
				       "vif %s cannot have a second tap, because of its %s: migrate the domain",
				       successor->spec->nics[i]->mac, scripted ? "script" : "vifname");
	}
	return 0;
}

int domain_launch_successor(struct domain *d, const struct qemu_process_callbacks *cb, struct qemu_process **ret,
			    struct err *err)
{
	_cleanup_free_ char *run_dir = domain_run_dir(d->uuid), *log_path = domain_logs_path(d, "qemu");
	_cleanup_close_ int memory = shared_memory_open(qemu_process_pid(d->qemu), d->memory_id, err);
	struct domain successor = domain_successor_view(d);
	const char *prefix = QEMU_SUCCESSOR_PREFIX(successor.instance);
	char **argv = NULL;
	int rc = memory < 0 ? memory : domain_run_check_host(d, err);

	domain_record_remove_spare_files(d);
	rc = rc ?: check_domain_launch_files(d, err);
	rc = rc ?: check_taps_can_be_doubled(&successor, err);
	rc = rc ?: create_domain_taps(d, &successor, err);
	rc = rc ?: domain_firmware_write_helper_config(&successor, err);
	rc = rc ?: build_qemu_args(&successor, run_dir, prefix, &argv, err);
	if (rc < 0)
		return rc;
	const struct qemu_process_options options = {argv,   run_dir, log_path, qemu_process_log_size(log_path),
						     memory, prefix};
	if (d->nodes != 0)
		host_numa_set_preferred(d->nodes);
	rc = qemu_process_create(d->host->loop, &options, cb, d, ret, err);
	domain_resources_reset_mempolicy(d);
	if (rc == 0)
		domain_resources_confine_and_run_successor(d, *ret);
	strv_free(argv);
	return rc;
}

static void emit_launch_result_event(struct domain *d, enum life_event_kind kind, int rc, const struct err *err)
{
	domain_handle_event(d, (struct life_event){.kind = kind, .rc = rc, .text = rc < 0 ? err->text : ""}, NULL);
}

static void on_profile_loaded(void *data, int rc, const struct err *err)
{
	struct domain *d = data;
	struct err local;

	if (d->life.actual != ACTUAL_STARTING)
		return;
	if (rc < 0)
		err_set(&local, -rc, "domain '%s': %s", d->name, err->text);
	/* The arguments depend on QEMU's version, so this is the last moment to notice an upgrade. */
	if (rc == 0 && host_probe_refresh(d->host) == HOST_PROBE_PENDING) {
		d->awaits_probe = domain_call_new_async(d, JOB_NONE, on_profile_loaded);
		return;
	}
	if (rc == 0 && host_probe_get_state(d->host) == HOST_PROBE_FAILED)
		rc = err_set(&local, ENOEXEC, "domain '%s': QEMU is unusable on host '%s': %s", d->name,
			     d->host->conf.name, d->host->accel_error);
	emit_launch_result_event(d, LIFE_LAUNCHED, rc < 0 ? rc : spawn_qemu(d, &local), &local);
}

static void on_hostdevs_ready(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0 && d->life.actual == ACTUAL_STARTING)
		domain_profile_load(d, on_profile_loaded);
	else
		on_profile_loaded(d, rc, err);
}

void domain_launch_continue_after_probe(struct domain *d)
{
	if (d->awaits_probe &&
	    (d->life.actual != ACTUAL_STARTING || host_probe_get_state(d->host) != HOST_PROBE_PENDING))
		domain_call_run_callback(TAKE_PTR(d->awaits_probe), 0, NULL);
}

/* The devices of the host are given to the user of its QEMU. */
static void on_kernel_ready(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0 || d->life.actual != ACTUAL_STARTING || !d->spec->n_held) {
		on_hostdevs_ready(d, rc, err);
		return;
	}
	d->uid = choose_qemu_uid(d);
	domain_devices_acquire_hostdevs(d, JOB_NONE, d->spec, on_hostdevs_ready);
}

/* Creates the files that QEMU opens, then calls `then`. */
static void create_domain_boot_files(struct domain *d,
				     int (*begin)(struct domain *d, storage_cb cb, void *data, struct err *err),
				     storage_cb then)
{
	struct domain_call *call;
	struct err err;
	int rc;

	call = domain_call_new_async(d, JOB_NONE, then);
	rc = domain_call_end_if_start_failed(call, begin(d, domain_call_run_callback, call, &err));
	if (rc == 0)
		return;
	err_prefix(&err, rc, "domain '%s'", d->name);
	emit_launch_result_event(d, LIFE_LAUNCHED, rc, &err);
}

/* The disk with the kernel may come from a script. */
static void on_hotplug_scripts_done(void *data, int rc, const struct err *err)
{
	if (rc == 0 && domain_bootloader_is_needed(data))
		create_domain_boot_files(data, domain_bootloader_run, on_kernel_ready);
	else
		on_kernel_ready(data, rc, err);
}

static int set_up_taps_and_script_disks(struct domain *d, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < d->spec->n_disks; i++)
		if (*d->spec->disks[i]->script)
			rc = hotplug_devs_add_disk(d, d->spec, i, err);
	if (rc < 0)
		return err_prefix(err, rc, "domain '%s'", d->name);
	rc = create_domain_taps(d, d, err);
	/* If the agent is killed while a script runs, the next one finds the domain. */
	if (rc == 0 && hotplug_devs_of_domain(d))
		rc = domain_record_make_run_dir(d->uuid, 0, err);
	return rc == 0 && hotplug_devs_of_domain(d) ? domain_record_write_state_file(d, err) : rc;
}

/* Creates the taps, and has scripts provide their devices. */
static void set_up_device_backends(struct domain *d)
{
	struct err err;
	int rc = set_up_taps_and_script_disks(d, &err);

	if (rc < 0)
		emit_launch_result_event(d, LIFE_LAUNCHED, rc, &err);
	else if (!domain_hotplug_run_scripts(d, JOB_NONE, on_hotplug_scripts_done))
		on_hotplug_scripts_done(d, 0, NULL);
}

static void on_boot_files_ready(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc == 0 && d->life.actual == ACTUAL_STARTING)
		set_up_device_backends(d);
	else if (d->life.actual == ACTUAL_STARTING)
		emit_launch_result_event(d, LIFE_LAUNCHED, rc, err);
	host_schedule_reconcile(d->host);
}

static void on_nvram_ensured(void *data, int rc, const struct err *err)
{
	struct err missing;

	on_boot_files_ready(data, rc, domain_firmware_check_missing(data, rc, &missing) < 0 ? &missing : err);
}

static void on_cloud_init_seed_ready(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0 || d->life.actual != ACTUAL_STARTING || !firmware_has_nvram_store(d->spec)) {
		on_boot_files_ready(data, rc, err);
		return;
	}
	create_domain_boot_files(d, domain_firmware_ensure_nvram, on_nvram_ensured);
	host_schedule_reconcile(d->host);
}

void domain_launch(struct domain *d)
{
	if (d->spec->cloud_init)
		create_domain_boot_files(d, domain_seed_create_cloud_init_iso, on_cloud_init_seed_ready);
	else if (firmware_has_nvram_store(d->spec))
		create_domain_boot_files(d, domain_firmware_ensure_nvram, on_nvram_ensured);
	else
		set_up_device_backends(d);
}

void domain_launch_cleanup(struct domain *d)
{
	struct err err;

	for (char **t = d->taps; t && *t; t++)
		if (tap_delete(*t, &err) < 0)
			log_warning("domain %s: %s", d->name, err.text);
	strv_free(d->taps);
	d->taps = NULL;
	d->instance = 0;
	d->updated_task = 0;
	domain_profile_unload(d);
	domain_shares_stop_virtiofsd(d);
	domain_record_remove_run_dir(d->uuid);
}

/* An ISO image that stayed on the previous host, or was deleted there, must not prevent a restart. A first start
 * reports that the image is missing. */
static void eject_missing_isos(struct domain *d)
{
	for (size_t i = 0; i < d->spec->n_disks; i++) {
		Gantry__Disk *disk = d->spec->disks[i];
		if (!disk->cdrom || disk->empty || disk->path[0] != '/' || access(disk->path, R_OK) == 0)
			continue;
		_cleanup_free_ char *why = str_printf("there is no %s here", disk->path);
		domain_cdrom_start_empty(d, disk, true, why);
	}
}

void domain_launch_set_spec(struct domain *d, const Gantry__DomainSpec *spec, const Gantry__RunRecord *run)
{
	if (d->spec)
		gantry__domain_spec__free_unpacked(d->spec, NULL);
	d->spec = pb_clone(spec);
	str_set(&d->name, spec->name);
	domain_run_set(d, run);
}

static void on_launch_disks_checked(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	emit_launch_result_event(d, LIFE_CHECKED, rc, err);
}

/* Files that QEMU needs. */
static void check_files_and_activate_volumes(struct domain *d)
{
	struct domain_call *call;
	Gantry__DomainSpec present = *d->spec;
	bool incoming = d->life.run.incoming;
	struct err err;
	int rc = check_domain_launch_files(d, &err);

	/* Its firmware store is created later, as for a first start. */
	if (domain_arrives_with_disks(d))
		present.firmware = (char *)"";
	if (rc == 0) {
		call = domain_call_new_async(d, JOB_NONE, on_launch_disks_checked);
		rc = domain_call_end_if_start_failed(
			call, (incoming ? storage_activate_incoming_volumes : storage_activate_volumes)(
				      d->host->storage, &present, domain_call_run_callback, call, &err));
		if (rc == 0)
			return;
	}
	emit_launch_result_event(d, LIFE_CHECKED, rc, &err);
}

static void check_cdrom_images_exist(struct domain *d);

static void on_cdrom_checked(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		domain_cdrom_start_empty(d, d->spec->disks[d->cdroms_checked], rc == -ENOENT, err->text);
	d->cdroms_checked++;
	check_cdrom_images_exist(d);
}

/* Checks one image after the other, because each may be missing. */
static void check_cdrom_images_exist(struct domain *d)
{
	for (; d->cdroms_checked < d->spec->n_disks; d->cdroms_checked++) {
		Gantry__DomainSpec alone = GANTRY__DOMAIN_SPEC__INIT;
		Gantry__Disk *disk = d->spec->disks[d->cdroms_checked];
		struct domain_call *call;
		struct err err;

		if (!domain_cdrom_is_pool_iso(disk))
			continue;
		if (domain_cdrom_is_pool_lost(d->host, disk->pool)) {
			domain_cdrom_start_empty(d, disk, false,
						 "its ISO image is in a pool that this host cannot reach");
			continue;
		}
		alone.disks = &disk;
		alone.n_disks = 1;
		call = domain_call_new_async(d, JOB_NONE, on_cdrom_checked);
		if (domain_call_end_if_start_failed(call, storage_activate_volumes(d->host->storage, &alone,
										   domain_call_run_callback, call,
										   &err)) == 0)
			return;
		domain_cdrom_start_empty(d, disk, false, err.text);
	}
	check_files_and_activate_volumes(d);
}

void domain_launch_precheck(struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;
	bool incoming = d->life.run.incoming;
	struct err err;

	if (!incoming)
		domain_launch_set_spec(d, goal->spec, goal->run);
	/* A template is here for a backup, while its linked clones have its volumes open on any host. */
	for (size_t i = 0; !incoming && goal->is_template && i < d->spec->n_disks; i++)
		d->spec->disks[i]->readonly = true;
	if (incoming || goal->lease_from[0] != '\0')
		eject_missing_isos(d);
	log_notice("domain %s: %s generation %" PRIu64, d->name, incoming ? "capacity is freed for" : "start of",
		   d->life.generation);
	if (spec_validate_strings(d->spec, &err) < 0) {
		emit_launch_result_event(d, LIFE_CHECKED, err_prefix(&err, -EINVAL, "domain '%s'", d->name), &err);
		return;
	}
	d->cdroms_checked = 0;
	check_cdrom_images_exist(d);
}
