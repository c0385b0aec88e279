#include "agent/daemon/domain/domain_profile.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/apparmor/grants.h"
#include "agent/apparmor/profile_text.h"
#include "agent/daemon/domain/conditions.h"
#include "agent/daemon/domain/domain_firmware.h"
#include "agent/daemon/domain/domain_record.h"
#include "agent/daemon/domain/hotplug_devs.h"
#include "agent/daemon/domain/job_slot.h"
#include "agent/daemon/domain/offline/domain_bootloader.h"
#include "hypervisor/qemu/qemu_components.h"
#include "hypervisor/qemu/qemu_plug.h"
#include "lib/base/atomic_file.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"
#include "lib/base/subprocess.h"
#include "lib/cluster/firmware_store.h"
#include "lib/spec/spec.h"

#define RECORD PATH_DOMAINS "/%s/apparmor.json"
#define LOAD_TIMEOUT_MS 30000
#define CHECK_EVERY_MS 10000
#define LABEL_BYTES 256

struct domain_profile {
	char *name;	   /* NULL: its QEMU has no profile */
	json_t *granted;   /* resolved, and in force */
	json_t *requested; /* by held commands, for the next load */
	struct subprocess *loader;
	struct domain_call *call; /* of the loader */
	bool revoke_failed;
	uint64_t check_ms; /* when grants are revoked next, and the confinement is observed */
};
DOMAIN_PART_DATA(struct domain_profile, profile_of, domain_profile)

/* Returns why this host gives its QEMUs no profile, or NULL if it does. */
static const char *find_apparmor_obstacle(const struct host *h)
{
	if (strcmp(h->conf.apparmor, "off") == 0)
		return "its QEMUs get no AppArmor profile: its host.yaml has 'apparmor: off'";
	if (access(PATH_APPARMOR "/.replace", W_OK) < 0)
		return "its QEMUs get no AppArmor profile: AppArmor is off in its kernel";
	if (access(PROFILE_PARSER, X_OK) < 0 || access(QEMU_PROFILE_PROGRAM, X_OK) < 0)
		return "its QEMUs get no AppArmor profile: the package apparmor is not installed";
	return NULL;
}

/* ---- what a specification needs ---- */

static char *find_disk_uri(const struct domain *d, const Gantry__Disk *disk)
{
	char *uri = NULL;
	struct err err;

	if (*disk->script)
		return hotplug_devs_block_dev_path(d, disk->vdev);
	return storage_disk_uri(d->host->storage, disk, &uri, &err) == 0 ? uri : NULL;
}

static void add_host_devices(json_t *grants, const Gantry__DomainSpec *spec)
{
	for (size_t i = 0; i < spec->n_held; i++) {
		struct qemu_steps steps = {0};
		struct err err;

		(void)qemu_plug_plan_attach_hostdev(spec, i, &steps, &err);
		for (size_t k = 0; k < steps.n; k++)
			grants_add_command(grants, steps.v[k].command, steps.v[k].args, -1);
		qemu_steps_clear(&steps);
	}
}

/* Adds what QEMU uses for as long as it runs. Returns false if the place of a disk is unknown. */
static bool add_lasting_grants(json_t *grants, const struct domain *d)
{
	const Gantry__DomainSpec *spec = d->spec;
	_cleanup_free_ char *nvram = domain_firmware_nvram_uri(d);
	bool complete = true;

	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		_cleanup_free_ char *uri = disk->empty ? NULL : find_disk_uri(d, disk);

		complete &= disk->empty || uri;
		grants_add_uri(grants, uri, !disk->readonly && !disk->cdrom);
	}
	grants_add_uri(grants, nvram, true);
	for (size_t i = 0; i < spec->n_displays; i++)
		if (spec->displays[i]->vnc && *spec->displays[i]->vnc_listen)
			grants_add(grants, GRANT_NETWORK, "");
	add_host_devices(grants, spec);
	return complete && (nvram || !firmware_has_nvram_store(spec));
}

/* Adds what QEMU needs to start. */
static void add_boot_grants(json_t *grants, const struct domain *d)
{
	_cleanup_free_ char *program = qemu_components_find_program(d->host->conf.qemu_binary);

	if (program)
		grants_add(grants, GRANT_PROGRAM, program);
	grants_add_uri(grants, d->spec->firmware, false);
	grants_add_uri(grants, domain_bootloader_kernel(d).path, false);
	grants_add_uri(grants, domain_bootloader_kernel(d).initrd, false);
	if (spec_is_direct_kernel_boot(d->spec)) {
		grants_add_uri(grants, d->spec->kernel, false);
		grants_add_uri(grants, d->spec->ramdisk, false);
	}
}

/* Returns the paths of a volume's backing chain. Each overlay is listed before those below it. */
static json_t *list_backing_paths(const struct domain *d, Gantry__Disk disk, Gantry__Volume *const *overlays, size_t n)
{
	json_t *paths = json_array();

	for (size_t i = 0; i < n; i++) {
		if (strcmp(overlays[i]->pool, disk.pool) != 0 || strcmp(overlays[i]->name, disk.volume) != 0)
			continue;
		disk.volume = overlays[i]->stands_on;
		disk.format = overlays[i]->stands_on_format;
		_cleanup_free_ char *path = find_disk_uri(d, &disk);
		json_array_append_new(paths, json_string(path));
	}
	return paths;
}

/* The cluster says what a volume's backing volumes are: a QEMU could write any path into the header of its image. */
static void annotate_backing_files(json_t *grants, const struct domain *d, const Gantry__DomainSpec *spec,
				   Gantry__Volume *const *overlays, size_t n)
{
	for (size_t i = 0; i < spec->n_disks; i++) {
		const Gantry__Disk *disk = spec->disks[i];
		_cleanup_free_ char *uri =
			disk->format == GANTRY__DISK_FORMAT__DISK_FORMAT_QCOW2 ? find_disk_uri(d, disk) : NULL;

		if (uri && *disk->pool)
			grants_annotate_file(grants, uri, GRANT_BACKING, list_backing_paths(d, *disk, overlays, n));
		else if (uri)
			grants_annotate_file(grants, uri, GRANT_PROBE, json_true());
	}
}

/* ---- loading ---- */

static int record_grants(struct domain *d, const char *text, struct err *err)
{
	_cleanup_free_ char *path = str_printf(RECORD, d->uuid);
	json_t *granted = json_loads(text, 0, NULL);

	if (!granted)
		return err_set(err, EBADMSG, "the output of " PROFILE_LOADER " is invalid");
	json_decref(profile_of(d)->granted);
	profile_of(d)->granted = granted;
	return atomic_file_write(path, text, strlen(text), 0600, err);
}

static void finish_load(struct domain *d, int rc, struct err *err)
{
	profile_of(d)->loader = NULL;
	if (rc < 0)
		err_prefix(err, rc, "its AppArmor profile cannot be loaded (see 'Confinement' in the manual)");
	domain_call_run_callback(TAKE_PTR(profile_of(d)->call), rc, err);
}

static void on_loader_exit(void *data, const struct subprocess_result *result)
{
	struct err err = {0};
	int rc = subprocess_check_exit(result, PROFILE_LOADER, &err) ?: record_grants(data, result->out, &err);

	finish_load(data, rc, &err);
}

static void load_grants(struct domain *d, json_t *grants, storage_cb cb)
{
	const Gantry__MigrationGoal *migration = host_find_migration_goal(d->host, d->uuid);
	const Gantry__DomainGoal *goal = d->life.goal;
	struct domain_profile *p = profile_of(d);
	struct err err;

	if (goal)
		annotate_backing_files(grants, d, goal->spec, goal->overlays, goal->n_overlays);
	else if (migration)
		annotate_backing_files(grants, d, migration->spec, migration->overlays, migration->n_overlays);
	_cleanup_free_ char *text = json_dumps(grants, JSON_COMPACT);
	const struct subprocess_options options = {.argv = (const char *[]){PROFILE_LOADER, d->uuid, NULL},
						   .stdin_text = text,
						   .output_bytes = LIMIT_FRAME_BYTES,
						   .timeout_ms = LOAD_TIMEOUT_MS};
	p->call = domain_call_new_async(d, JOB_NONE, cb);
	int rc = subprocess_run(d->host->loop, &options, on_loader_exit, d, &p->loader, &err);
	if (rc < 0)
		finish_load(d, rc, &err);
}

void domain_profile_load(struct domain *d, storage_cb cb)
{
	_cleanup_free_ char *name = find_apparmor_obstacle(d->host) ? NULL : str_printf(PROFILE_PREFIX "%s", d->uuid);
	json_auto_t *grants = json_object();
	struct err err = {0};
	int rc = 0;

	str_set(&profile_of(d)->name, name);
	/* If the agent is killed, the next one finds the domain, and unloads the profile. */
	if (name)
		rc = domain_record_make_run_dir(d->uuid, 0, &err) ?: domain_record_write_state_file(d, &err);
	if (!name || rc < 0) {
		cb(d, rc, &err);
		return;
	}
	add_lasting_grants(grants, d);
	add_boot_grants(grants, d);
	profile_of(d)->check_ms = host_now_ms(d->host) + CHECK_EVERY_MS;
	load_grants(d, grants, cb);
}

const char *domain_profile_name(const struct domain *d)
{
	return profile_of(d)->name;
}

void domain_profile_adopt(struct domain *d)
{
	_cleanup_free_ char *path = str_printf(RECORD, d->uuid);
	struct domain_profile *p = profile_of(d);

	p->granted = json_load_file(path, 0, NULL);
	if (!p->granted)
		return;
	p->name = str_printf(PROFILE_PREFIX "%s", d->uuid);
	/* By then, what the previous agent has left in QEMU belongs to a job again. */
	p->check_ms = host_now_ms(d->host) + CHECK_EVERY_MS;
}

void domain_profile_unload(const struct domain *d)
{
	_cleanup_free_ char *name = str_printf(PROFILE_PREFIX "%s", d->uuid);
	bool may_exist = profile_of(d)->name || !find_apparmor_obstacle(d->host);
	_cleanup_close_ int fd = may_exist ? open(PATH_APPARMOR "/.remove", O_WRONLY | O_CLOEXEC) : -1;

	if (fd >= 0 && write(fd, name, strlen(name)) < 0 && errno != ENOENT)
		log_warning("domain %s: its AppArmor profile cannot be unloaded: %s", d->name, strerror(errno));
}

/* ---- granting and revoking while QEMU runs ---- */

bool domain_profile_must_hold(void *domain, const char *command, const json_t *args, int fd)
{
	struct domain *d = domain;
	struct domain_profile *p = profile_of(d);
	json_auto_t *needed = p->name ? json_object() : NULL;

	if (needed)
		grants_add_command(needed, command, args, fd);
	if (json_object_size(needed) == 0)
		return false;
	if (!p->requested)
		p->requested = json_object();
	json_object_update(p->requested, needed);
	host_schedule_reconcile(d->host);
	return true;
}

/* After a failure QEMU refuses the commands, and their jobs report that. */
static void on_granted(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0)
		log_error("domain %s: %s", d->name, err->text);
	if (!profile_of(d)->requested && domain_qmp(d))
		qmp_release_held(domain_qmp(d));
}

static void grant_requested(struct domain *d)
{
	json_auto_t *grants = TAKE_PTR(profile_of(d)->requested);

	json_object_update_missing(grants, profile_of(d)->granted);
	load_grants(d, grants, on_granted);
}

static void on_revoked(void *data, int rc, const struct err *err)
{
	struct domain *d = data;

	if (rc < 0 && !profile_of(d)->revoke_failed)
		log_error("domain %s: %s", d->name, err->text);
	profile_of(d)->revoke_failed = rc < 0;
}

/* Returns whether QEMU may be using more than its specification says. */
static bool has_job(const struct domain *d)
{
	const Gantry__DomainGoal *goal = d->life.goal;

	for (enum job_kind job = JOB_NONE + 1; job < JOB_KINDS; job++)
		if (domain_job_is_active(d, job))
			return true;
	return !goal || goal->change_task || goal->volume_move || goal->backup || d->mirrored_task ||
	       host_find_migration_goal(d->host, d->uuid);
}

/* ---- weak confinement ---- */

static bool accepts_weak_confinement(const struct host *h)
{
	return strcmp(h->conf.weak_confinement, "accept") == 0;
}

void domain_profile_check_host(struct host *h)
{
	if (host_now_ms(h) < h->confinement_check_ms)
		return;
	h->confinement_check_ms = host_now_ms(h) + CHECK_EVERY_MS;
	host_condition_set(h, CONDITION(HOST_CONFINEMENT_WEAK),
			   accepts_weak_confinement(h) ? NULL : find_apparmor_obstacle(h));
}

/* Asks the kernel, because aa-remove-unknown and aa-teardown unload profiles. */
static bool lacks_enforced_profile(const struct domain *d)
{
	_cleanup_free_ char *path = str_printf("/proc/%d/attr/apparmor/current", (int)qemu_process_pid(d->qemu)),
			    *expected = str_printf(PROFILE_PREFIX "%s (enforce)\n", d->uuid);
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	char label[LABEL_BYTES] = "";

	return fd >= 0 && read(fd, label, sizeof(label) - 1) > 0 && strcmp(label, expected) != 0;
}

/* Returns a weakness that the host's condition does not cover, or NULL. */
static const char *find_domain_weakness(const struct domain *d, json_t *needed)
{
	const char *key;
	json_t *grant;

	if (!find_apparmor_obstacle(d->host) && lacks_enforced_profile(d))
		return "its QEMU runs without its AppArmor profile, until it migrates or is started again";
	if (profile_of(d)->revoke_failed)
		return "its AppArmor profile cannot be replaced, and permits files that it no longer has";
	json_object_foreach (needed, key, grant) {
		if (grant_name(key, GRANT_NFS))
			return "its QEMU is an NFS client itself, and can reach all files of the export";
		if (grant_name(key, GRANT_CEPH))
			return "its QEMU has the key of a Ceph pool, and can reach all of its volumes";
	}
	return NULL;
}

static void revoke_and_observe(struct domain *d)
{
	json_auto_t *needed = json_object();
	json_auto_t *kept = add_lasting_grants(needed, d) ? grants_keep_needed(profile_of(d)->granted, needed) : NULL;

	domain_condition_set(d, CONDITION(DOMAIN_CONFINEMENT_WEAK),
			     accepts_weak_confinement(d->host) ? NULL : find_domain_weakness(d, needed));
	if (kept)
		load_grants(d, kept, on_revoked);
}

void domain_profile_reconcile(struct domain *d)
{
	struct domain_profile *p = profile_of(d);
	bool has_guest = d->life.actual == ACTUAL_RUNNING || d->life.actual == ACTUAL_PAUSED;

	if (p->loader && d->life.actual == ACTUAL_STOPPING)
		subprocess_cancel(TAKE_PTR(p->loader));
	if (p->call || !domain_qmp(d))
		return;
	if (p->requested) {
		grant_requested(d);
	} else if (domain_job_is_active(d, JOB_CHANGE) || domain_job_is_active(d, JOB_VOLUME_MOVE)) {
		p->check_ms = 0; /* another domain may get the volume next */
	} else if (host_now_ms(d->host) >= p->check_ms && has_guest && d->life.pending == 0 && !has_job(d)) {
		p->check_ms = host_now_ms(d->host) + CHECK_EVERY_MS;
		revoke_and_observe(d);
	}
}

static void forget_profile(struct domain *d)
{
	free(profile_of(d)->name);
	json_decref(profile_of(d)->granted);
	json_decref(profile_of(d)->requested);
}

const struct domain_part domain_profile_part = {.size = sizeof(struct domain_profile), .forget = forget_profile};
